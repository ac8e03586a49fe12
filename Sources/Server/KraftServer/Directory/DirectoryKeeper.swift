import Foundation
import KraftDirectory
import KraftLoop
import KraftMultiRaft
import Logging
import Synchronization

/// Connects this node with the directory. It tells the directory's leader about the groups here, and gets
/// the changes of the table in return. On the leader, it also carries out what the steward says.
///
/// Nothing else depends on the directory: while it has no leader, only plans and placement wait.
final class DirectoryKeeper: Sendable {
    typealias Ask = RosterHandler.Ask

    private let manager: KraftMultiRaft
    private let relay: Relay
    private let logger: Logger
    private let state = Mutex(State())

    private struct State {
        /// As far as this node knows.
        var table = DirectoryTable()
        var shortages = Shortages()
        var rates = RateMeter()
        /// Only on the directory's leader.
        var office: Office?
        /// Whether somebody may be waiting for this node's reports, as the directory's leader has said.
        var isInHaste = false
        /// The policy's limit, once this node has applied it. Until then the engine has a default of its own.
        var migrationBytesPerSecond: UInt64?
    }

    /// What the directory's leader knows. A new leader begins with nothing.
    struct Office {
        var term: Term
        var directory: Directory
        var steward: Steward
    }

    /// The time between two reports of a node with few groups, while nothing is being arranged.
    private static let pause = Duration.seconds(1)
    /// A node with this many groups more waits another second, since it has to look at all of them.
    private static let groupsPerSecond = 1_000
    /// How long the directory, another node or a group may take to answer.
    private static let patience = Duration.seconds(2)
    /// How many orders are carried out at the same time.
    private static let ordersAtOnce = 64

    init(manager: KraftMultiRaft, relay: Relay) {
        (self.manager, self.relay, logger) = (manager, relay, manager.logger)
    }

    // MARK: Looking

    /// The directory's table, as far as this node knows. Empty if the cluster has no directory.
    var table: DirectoryTable { state.withLock { $0.table } }

    /// Newer than `table` if this node has a replica of the directory.
    func newestTable() async -> DirectoryTable {
        let table = table
        guard let directory = try? await group?.read((), .local),
            directory.table.version > table.version
        else { return table }
        return directory.table
    }

    /// The groups led here that have too few replicas.
    var shortages: Shortages { state.withLock { $0.shortages } }

    /// What the directory's leader knows; nil on other nodes.
    var office: Office? { state.withLock { $0.office } }

    /// Placement leaves a group's replicas where they are for a while.
    func spare(_ group: GroupName) {
        state.withLock { $0.office?.steward.spare(group, at: .loopClock) }
    }

    /// This node's handle to the directory; nil if it has no replica of it.
    var group: Group<Directory>? { try? manager.group(GroupName.directory.string) }

    /// Whether the cluster has a directory, as far as this node knows.
    func isInUse() async -> Bool {
        if group != nil || table.version > Epoch(0) { return true }
        return await manager.peers().contains { !$0.hasLeft && NodeInfo($0.info).hasDirectory }
    }

    // MARK: Running

    /// Reports and, where the directory is led, arranges the cluster, until the task is cancelled.
    func run(_ ask: @escaping Ask) async {
        while !Task.isCancelled {
            var pause = DirectoryKeeper.pause
            if await isInUse() {
                let status = await manager.status()
                if !status.hasLeft { await report(status, ask) }
                pause += .seconds(status.groups.count / DirectoryKeeper.groupsPerSecond)
            }
            await rest(pause)
        }
    }

    /// Waits for the next report. A quarter of the time is enough while there is news or plans get on: somebody may
    /// be waiting for them, and each of their steps takes a few reports.
    private func rest(_ pause: Duration) async {
        for _ in 0..<4 {
            try? await Task.sleep(for: pause / 4)
            if await mustHurry() { return }
        }
    }

    private func mustHurry() async -> Bool {
        let (known, isInHaste) = state.withLock { ($0.table.version, $0.isInHaste) }
        if isInHaste { return true }
        return await newestTable().version > known
    }

    private func report(_ status: NodeStatus, _ ask: @escaping Ask) async {
        let news = NodeNews(status, await meters(status))
        let directory = status.groups.first { $0.name == .directory }
        if let directory, directory.role == .leader {
            await lead(news, status, directory.term, ask)
        } else {
            state.withLock { $0.office = nil }
            await tell(news)
        }
        let table = state.withLock { state in
            state.shortages.look(status, state.table, at: .now)
            return state.table
        }
        for group in status.groups where table.isRemoved(group.id) { await delete(group.name) }
        if table.version > Epoch(0) {
            await limitMigrations(
                max(
                    table.policy.migrationBytesPerSecond,
                    PlacementPolicy.leastMigrationBytesPerSecond))
        }
    }

    private func limitMigrations(_ bytesPerSecond: UInt64) async {
        let isNew = state.withLock { state in
            defer { state.migrationBytesPerSecond = bytesPerSecond }
            return state.migrationBytesPerSecond != bytesPerSecond
        }
        guard isNew else { return }
        // Fails only if the node is stopping.
        try? await manager.limitMigrations(bytesPerSecond: Int(clamping: bytesPerSecond))
    }

    /// The group was merged into another one.
    private func delete(_ group: GroupName) async {
        do throws(KraftError) {
            try await manager.removeGroup(group.string)
            logger.info("a group without keys is deleted here", metadata: ["group": "\(group)"])
        } catch {
            // The next round tries again.
            logger.debug(
                "a group without keys can't be deleted yet",
                metadata: ["group": "\(group)", "reason": "\(error.message)"])
        }
    }

    private func meters(_ status: NodeStatus) async -> GroupMeters {
        let counters = await manager.metrics().mapValues(\.commandsApplied)
        var meters = GroupMeters()
        meters.splitSizeBytes = table.policy.splitSizeBytes
        meters.requestsPerSecond = state.withLock { $0.rates.look(counters, now: .now) }
        let led = status.groups.filter { $0.role == .leader }.map(\.name)
        meters.sizes = await manager.sizes(of: led)
        return meters
    }

    // MARK: Reporting

    /// Tells the directory's leader about this node, and takes over what is new in the table.
    private func tell(_ news: NodeNews) async {
        var writer = ByteWriter()
        writer.write(table.version.rawValue)
        news.encode(into: &writer)
        let request = ServerRequest(
            method: "POST", path: "/v1/cluster/reports", parameters: QueryParameters(),
            body: writer.bytes)
        let answer = try? await relay.pass(
            request, group: .directory, instead: DirectoryKeeper.notLeading,
            deadline: .now + DirectoryKeeper.patience)
        guard let answer, answer.status == 200 else {
            return state.withLock { $0.isInHaste = false }
        }
        let told = answer.body.withUnsafeBytes { bytes -> (DirectoryChanges, LeaderHints?, Bool)? in
            var reader = ByteReader(bytes)
            guard let changes = try? DirectoryChanges(from: &reader) else { return nil }
            // Earlier versions don't tell who leads, or whether there is haste.
            let leaders = try? LeaderHints(from: &reader)
            return (changes, leaders, (try? reader.read(UInt8.self)) == 1)
        }
        guard let (changes, leaders, isInHaste) = told else { return }
        if let leaders {
            manager.keyspaces.learn(leaders: leaders.hints.map { ($0.group, $0.leader) })
        }
        let news = state.withLock { state -> DirectoryTable? in
            state.isInHaste = isInHaste
            let old = state.table.version
            // If the changes don't fit, the whole table comes next time.
            if !state.table.take(changes) { state.table = DirectoryTable() }
            return state.table.version == old ? nil : state.table
        }
        // Groups that aren't on this node may have been split.
        if let news { learn(news) }
    }

    private func learn(_ table: DirectoryTable) {
        manager.learn(table.claims(of: DirectoryEntries.keyspace))
        manager.keyspaces.forgetLeaders { table.group($0) == nil }
    }

    private static var notLeading: HTTPFault {
        var fault = HTTPFault(.unavailable, "this node doesn't lead the directory")
        fault.elsewhere = .anyHolder
        return fault
    }

    /// Takes what another node tells. Answers with the changes of the table that it doesn't have yet.
    func take(_ body: [UInt8]) throws(HTTPFault) -> HTTPAnswer {
        let report = body.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? (version: Epoch(reader.read(UInt64.self)), news: NodeNews(from: &reader))
        }
        guard let (version, news) = report else { throw .badRequest("body: not a node's report") }
        let told = state.withLock { state -> (DirectoryChanges, LeaderHints, Bool)? in
            state.office?.steward.take(news.node, news.groups, at: .loopClock)
            return state.office.map {
                (
                    $0.directory.table.changes(since: version), $0.steward.leaders,
                    $0.steward.isInHaste
                )
            }
        }
        guard let (changes, leaders, isInHaste) = told else { throw DirectoryKeeper.notLeading }
        var writer = ByteWriter()
        changes.encode(into: &writer)
        leaders.encode(into: &writer)
        writer.write(UInt8(isInHaste ? 1 : 0))
        return HTTPAnswer(body: writer.bytes)
    }

    // MARK: Leading

    private func lead(
        _ news: NodeNews, _ status: NodeStatus, _ term: Term, _ ask: @escaping Ask
    ) async {
        guard let group,
            let directory = try? await group.read((), timeout: DirectoryKeeper.patience)
        else { return }
        let nodes = nodes(status)
        await manager.learnClaims()
        let router = manager.keyspaces.table(named: "kv")?.router
        let errands = state.withLock { state -> Steward.Errands in
            let now = Instant.loopClock
            var office =
                state.office
                ?? Office(
                    term: term, directory: directory, steward: Steward(now: now))
            if office.term != term { office.steward = Steward(now: now) }
            // No copy of what it knows.
            state.office = nil
            if state.table.version != directory.table.version {
                learn(directory.table)
            }
            (office.term, office.directory, state.table) = (term, directory, directory.table)
            office.steward.take(news.node, news.groups, at: now)
            for peer in status.peers where peer.isAlive && !peer.hasLeft {
                office.steward.hear(peer.node, at: now)
            }
            var errands = Steward.Errands()
            errands.commands = DirectoryEntries.missing(
                in: directory, nodes, office.steward.reports, router)
            // What the steward decides depends on these.
            if errands.commands.isEmpty {
                errands = office.steward.next(
                    directory, at: now, keepsPins: status.format >= FormatVersion(4))
            }
            manager.keyspaces.learn(
                leaders: office.steward.leaders.hints.map { ($0.group, $0.leader) })
            state.isInHaste = office.steward.isInHaste
            state.office = office
            return errands
        }
        for reason in errands.reasons {
            logger.info("the cluster is rearranged", metadata: ["action": "\(reason)"])
        }
        for command in errands.commands { await carryOut(command, directory, group) }
        for stranger in errands.readmissions { await readmit(stranger) }
        await carryOut(errands.orders, ask)
    }

    private func nodes(_ status: NodeStatus) -> [DirectoryEntries.Node] {
        let reports = office?.steward.reports
        // Others learn this node's HTTP port when they connect.
        let own = DirectoryEntries.Node(
            id: status.node, address: manager.address ?? "", http: "",
            datacenter: NodeInfo(status.info).datacenter)
        return [own]
            + status.peers.map { peer in
                let info = NodeInfo(peer.info)
                return DirectoryEntries.Node(
                    id: peer.node, address: peer.address, http: info.http ?? "",
                    datacenter: info.datacenter, hasLeft: peer.hasLeft,
                    hasReported: reports?.node(peer.node) != nil)
            }
    }

    private func carryOut(
        _ command: DirectoryCommand, _ directory: Directory, _ group: Group<Directory>
    ) async {
        do throws(KraftError) {
            if case .end(let id, .done) = command, case .leave(let node)? = directory.plan(id)?.goal
            {
                // It has no replicas any more. Nobody talks to it from now on.
                try await expel(node)
            }
            let reply = try await group.propose(command, timeout: DirectoryKeeper.patience)
            if case .refused(let refusal) = reply {
                logger.debug("the directory refuses", metadata: ["reason": "\(refusal)"])
            }
        } catch {
            // The next round tries again.
            logger.debug("the directory doesn't change", metadata: ["reason": "\(error.message)"])
        }
    }

    private func expel(_ node: NodeID) async throws(KraftError) {
        do throws(KraftError) { try await manager.leave(node) } catch {
            guard error.code == .notFound else { throw error }
        }
    }

    private func readmit(_ stranger: NodeReport.Stranger) async {
        do throws(KraftError) {
            try await manager.readmit(
                stranger.node, Stranger(store: stranger.store, address: stranger.address))
        } catch {
            // It is connected again, or the next round tries again.
            logger.debug(
                "a node isn't let in again",
                metadata: ["peer": "\(stranger.node)", "reason": "\(error.message)"])
        }
    }

    /// Orders may come too late, or twice. The groups refuse what doesn't fit any more.
    private func carryOut(_ orders: [Action.Order], _ ask: @escaping Ask) async {
        await withTaskGroup(of: Void.self) { tasks in
            for (place, order) in orders.enumerated() {
                if place >= DirectoryKeeper.ordersAtOnce { await tasks.next() }
                tasks.addTask { await self.carryOut(order, ask) }
            }
        }
    }

    private func carryOut(_ order: Action.Order, _ ask: Ask) async {
        guard let request = order.request else { return }
        var trouble: String?
        do throws(HTTPFault) {
            let answer = try await ask(
                "POST", request.path, request.body, .now + DirectoryKeeper.patience)
            if answer.status >= 300 { trouble = HTTPFault(passedOn: answer).message }
        } catch {
            trouble = error.message
        }
        guard let trouble else { return }
        logger.debug(
            "an order wasn't carried out",
            metadata: ["group": "\(order.group)", "order": "\(order)", "reason": "\(trouble)"])
    }
}

extension Instant {
    /// Now, on the clock of the event loops.
    fileprivate static var loopClock: Instant { Instant(nanoseconds: EventLoop.clock) }
}

extension Action.Order {
    /// The request that carries the order out. Nil for those that nobody gives: where people want a border,
    /// they tell the groups themselves.
    var request: (path: String, body: JSON)? {
        func path(_ name: GroupName, _ action: String) -> String {
            "\(DirectoryHandler.path(name))/\(action)"
        }
        switch self {
        case .change(let group, let change):
            let additions = change.add.map { addition -> JSON in
                ["node": .node(addition.node), "kind": .string("\(addition.kind)")]
            }
            return (
                path(group, "members"),
                ["add": .array(additions), "remove": .array(change.remove.map(JSON.node))]
            )
        case .transfer(let group, _, let to): return (path(group, "transfer"), ["to": .node(to)])
        case .split(let group, at: nil, into: let new?):
            return (path(group, "split"), ["name": .string(new.string)])
        case .merge(let giver, let receiver):
            return (path(giver, "give"), GiveBody.json(nil, to: receiver))
        case .move(let part, let giver, let receiver):
            return (path(giver, "give"), GiveBody.json(part, to: receiver))
        case .split, .remove, .own, .carve: return nil
        }
    }
}
