import Foundation
import KraftDirectory
import KraftKeyValue
import KraftMultiRaft
import Synchronization

/// Answers requests about the cluster, its groups and its health.
final class ClusterHandler: Sendable {
    private let manager: KraftMultiRaft
    private let directory: RoutingDirectory
    private let keeper: DirectoryKeeper
    private let book: AddressBook
    /// Not the directory's: how often clients ask must not change what placement measures.
    private let rates = Mutex(RateMeter())
    private let startingLogs = Mutex(StartingLogs())

    init(
        manager: KraftMultiRaft, directory: RoutingDirectory, keeper: DirectoryKeeper,
        book: AddressBook
    ) {
        self.manager = manager
        self.directory = directory
        self.keeper = keeper
        self.book = book
    }

    /// To be called when the node's groups are open, before anybody asks whether it is ready.
    func begin() async {
        // Nobody has to wait for the directory.
        let groups = await manager.status().groups.filter { !$0.name.isInternal }
        startingLogs.withLock { $0 = StartingLogs(groups) }
        // The first request for rates needs an earlier reading.
        _ = await readRates()
    }

    /// How many commands the groups here have applied per second since the last reading.
    private func readRates() async -> [GroupName: Double] {
        let counters = await manager.metrics().mapValues(\.commandsApplied)
        return rates.withLock { $0.look(counters, now: .now) }
    }

    func info(http: String) async -> HTTPAnswer { .json(await view(http).info) }

    func members(http: String) async -> HTTPAnswer { .json(await view(http).members) }

    private func view(_ http: String) async -> ClusterView {
        ClusterView(
            status: await manager.status(), http: http, epoch: directory.current?.version,
            table: await keeper.newestTable(), directoryLeader: directory.leader(of: .directory),
            nowUnixMilliseconds: Int64(Date().timeIntervalSince1970 * 1_000))
    }

    /// Which group owns which keys, and how large those are that are on this node.
    func sharding() async throws(HTTPFault) -> ShardingView {
        directory.learn(await manager.claims())
        guard let router = directory.current else {
            var fault = HTTPFault(
                .unavailable, "this node has not learned the cluster's routing yet")
            fault.elsewhere = .anyHolder
            throw fault
        }
        let status = await manager.status()
        let rates = await readRates()
        var shards: [GroupName: ShardingView.Shard] = [:]
        for group in status.groups {
            shards[group.name] = ShardingView.Shard(
                leader: group.leader, replicas: group.voters, size: await size(of: group.name),
                writesPerSecond: rates[group.name] ?? 0)
        }
        return ShardingView(router: router, groups: shards, leader: directory.leader)
    }

    /// The size of this node's replica; nil if it has none of the group's data.
    private func size(of name: GroupName) async -> GroupMeters.Size? {
        guard let group = try? manager.group(name.string, of: KeyValueStore.self),
            case .size(let keyCount, let bytes) = try? await group.read(.size, .local)
        else { return nil }
        return GroupMeters.Size(keyCount: keyCount, byteCount: bytes)
    }

    func groups() async -> HTTPAnswer {
        let parts = directory.current?.partsByGroup ?? [:]
        var groups: [JSON] = []
        for group in await manager.status().groups where !group.name.isInternal {
            groups.append(await view(group, routed: parts[group.name]).json)
        }
        return .json(.array(groups))
    }

    func group(_ name: GroupName) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let status = try await manager.status(of: name.string)
            let part = directory.owns(name) ? directory.current?.part(of: name) : nil
            var shown = await view(status, routed: part)
            shown.isDetailed = true
            return .json(shown.json)
        } catch {
            throw await .ofGroup(error, name, isRouted: directory.owns(name), book)
        }
    }

    /// - `routed`: the group's keys according to the routing, for groups that don't track them.
    private func view(_ status: GroupStatus, routed: KeyPart?) async -> GroupView {
        GroupView(
            status: status, digest: try? await manager.digest(of: status.name.string),
            owned: status.owned ?? routed)
    }

    func transfer(
        _ name: GroupName, _ body: TransferBody, timeout: Duration
    ) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            try await manager.transferLeadership(of: name.string, to: body.to, timeout: timeout)
        } catch {
            if let group = try? await manager.status(of: name.string),
                !group.members.contains(where: { $0.node == body.to })
            {
                throw .inGroup(name, .notFound, "to: node \(body.to) is not a member")
            }
            throw await .ofGroup(error, name, isRouted: directory.owns(name), book)
        }
        return .json(["group": .string(name.string), "leader": .node(body.to)])
    }

    /// Takes a snapshot of this node's replica.
    func snapshot(_ name: GroupName, timeout: Duration) async throws(HTTPFault) -> HTTPAnswer {
        do throws(KraftError) {
            let taken = try await manager.snapshot(of: name.string, timeout: timeout)
            return .json([
                "index": .unsigned(taken.index.rawValue), "bytes": .unsigned(taken.byteCount),
            ])
        } catch {
            throw await .ofGroup(error, name, isRouted: directory.owns(name), book)
        }
    }

    /// Begins the cluster, and waits until this node is ready or the deadline is near.
    func initialize(deadline: ContinuousClock.Instant) async throws(HTTPFault) -> HTTPAnswer {
        let isNew: Bool
        do throws(KraftError) { isNew = try await manager.initializeCluster() } catch {
            throw HTTPFault(error.code, error.message)
        }
        var isReady = false
        repeat {
            try? await Task.sleep(for: .milliseconds(50))
            let held = await manager.status().groups.count { !$0.name.isInternal }
            guard !isNew || held >= directory.current?.holders.count ?? 1 else { continue }
            isReady = (try? await readiness()) != nil
        } while !isReady && deadline - .now > .milliseconds(200) && !Task.isCancelled
        return .json(["founded": .bool(isNew), "ready": .bool(isReady)])
    }

    func health() async -> HTTPAnswer {
        .json(HealthView(await manager.status(), shortages: keeper.shortages).json)
    }

    /// Succeeds if this node answers and its disk can be trusted.
    func liveness() throws(HTTPFault) -> HTTPAnswer {
        guard !manager.isFenced else {
            throw HTTPFault(.unavailable, "the node's disk failed; it is fenced")
        }
        return .json(["status": "ok"])
    }

    func readiness() async throws(HTTPFault) -> HTTPAnswer {
        let status = await manager.status()
        let health = HealthView(status)
        guard health.isReady else {
            throw HTTPFault(.unavailable, health.reasons.first ?? "not ready")
        }
        if let obstacle = startingLogs.withLock({ $0.obstacle(status.groups) }) {
            throw HTTPFault(.unavailable, obstacle)
        }
        // The first requests find the groups that own their keys now.
        directory.learn(await manager.claims())
        guard let router = directory.current else {
            throw HTTPFault(.unavailable, "this node has not joined the cluster yet")
        }
        let held = Set(status.groups.map(\.name))
        let isWhole = router.holders.allSatisfy { held.contains(router.owners[$0].group) }
        guard isWhole || PassingOn.canPass(to: status.peers) else {
            throw HTTPFault(
                .unavailable, "no other node is reachable that may hold the other groups")
        }
        return .json(["status": "ready"])
    }

    func metrics() async -> HTTPAnswer {
        let text = MetricsText(
            await manager.status(), groups: await manager.metrics(), shortages: keeper.shortages
        ).text
        return .text(text, contentType: MetricsText.contentType)
    }
}
