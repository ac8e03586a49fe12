import KraftDirectory

/// A request to manage or inspect the cluster, from the node's own program or from another node.
///
/// Any node accepts any call. The node first tries to answer by itself. If it lacks the replica or
/// the role that the call needs, it forwards the call to the `Addressee`. `DirectoryCalls` and
/// `ReplicaCalls` answer most calls. The directory is the Raft group that places replicas, like PD
/// in TiKV. A holder is any node that has a replica of a given group. A plan is a change that takes
/// time.
///
/// Calls are encoded as `docs/value-format.md` describes, so the names of cases and labels must not
/// change.
enum ClusterCall: Codable, BinaryCodable {
    // For the directory's leader.
    case report([UInt8])
    case propose(Coded<DirectoryCommand>)
    case begin(Coded<Goal>)
    /// Fails if a plan with this goal would be refused.
    case check(Coded<Goal>)
    case drain(NodeID)
    case maintain(NodeID, Bool)
    /// - `part`: nil for all keys.
    case give(part: Coded<KeyPart>?, from: String, to: String)
    case create(String, keyspace: String, part: Coded<KeyPart>?, replicas: [NodeID])
    case delete(String, Deletion)
    case home(String, String)
    case cancelCopies(String)
    case migrations
    case cancelMigration(String)
    case policy
    /// The command of a `RebalanceLimits`.
    case rebalance(Coded<DirectoryCommand>)
    /// Begins or advances a keyspace's deletion, and asks for its plan.
    case deletion(Coded<DeletionCommand>)
    /// Asks which nodes keep a deleted keyspace's name from being used again.
    case holdouts(String)
    /// Asks for a keyspace's creation, and for the nodes that it waits for. The version is that of the
    /// sender's table, which lacks the keyspace.
    case admit(Coded<Goal>, version: UInt64)
    /// Asks to list a keyspace if it has groups, but never to found it. The answer is whether it may exist.
    case adopt(Coded<Goal>)

    // For any replica of the directory.
    case recordedPlans
    /// Asks for a keyspace's `SpanningCleanup.Listing`.
    case listing(String)

    // For a node that has the group.
    case order(Coded<Action.Order>)
    /// - `force`: true or nil.
    case split(String, key: [UInt8]?, into: String?, force: Bool? = nil)
    case move(part: Coded<KeyPart>?, from: String, to: String)
    /// - `setsCopies`: placement is to keep the resulting number of replicas.
    case change(Coded<Action.Order>, setsCopies: Bool)
    case currentChange(String)
    case keyCount(String)
    /// Whether the directory lists the group, or will.
    case isPlaced(String)
    /// Deletes some keys, and tells whether none is left.
    case discard(prefix: [UInt8], group: String, epoch: UInt64)
    /// Asks for the group's first key in an interval. Only for keyspaces with a partition key.
    case firstKey(Coded<KeyInterval>, group: String)
    /// Fails if giving these keys away could part keys that one call has used.
    /// Only nodes of the last release ask this.
    case checkLinks(Coded<KeyPart>, group: String)

    // For the node that the plan's id leads to.
    /// - `isFinal`: the node must not forward the call.
    case status(ClusterPlan.ID, isFinal: Bool)
    case cancel(ClusterPlan.ID)

    // For each node.
    case plans
    case depart(NodeID)
    /// Asks for a `SoleVoterMemory`.
    case soleVoter(NodeID, of: String, note: String)
    /// - `store`: the sender's data folder; nil if the group was removed.
    case noteSoleVoter(NodeID, of: String, store: UInt64?)
    case bulletin(NodeBulletin.Scope)
    case statistics
    /// Asks for a `KeyspaceReport`.
    case describe(String)
    /// Asks for an `ExistingGroup` for each name.
    case existing([String], adapter: String?)
    /// The sender has removed its replica of a second group of this name.
    case endDivision(String)
    /// Passes a cleaner's command to the groups that own these keys.
    case clean(Coded<TransactionCommand>, keys: [[UInt8]], keyspace: String, firstEpoch: UInt64)
    /// The alerts about the groups that a node leads.
    case alerts([GroupAlert], from: NodeID)
    /// Asks for a `ReusedName` for each name that has one.
    case reusedNames([String], adapter: String?)
    /// Asks for `RemovalConcerns`.
    case removal(String, id: UInt64)
    /// Asks whether each of these groups is open.
    case areOpen([String])
    /// Asks for a `DirectoryTrace`.
    case directoryTrace
    /// Asks for the node's copy of the directory's table: the next piece of its encoding, or none.
    case table(offset: Int)
    case rebuildDirectory(lost: [NodeID])
    /// Asks for a keyspace's `FirstUseReport`.
    case firstUse(String)

    enum Deletion: Codable {
        case ifEmpty
        /// Only finds out whether an empty group could be deleted.
        case trial
        /// What was written since the group was emptied goes to the neighbour. A placed group goes with its data.
        case emptied
    }

    /// Whether the call can safely be repeated when its answer is lost.
    var isRead: Bool {
        switch self {
        case .report, .check, .migrations, .policy, .currentChange, .keyCount, .status, .plans,
            .recordedPlans, .bulletin, .statistics, .describe, .existing, .listing, .isPlaced,
            .reusedNames, .removal, .directoryTrace, .table, .areOpen, .soleVoter, .holdouts,
            .firstKey, .checkLinks, .firstUse, .adopt:
            true
        default: false
        }
    }
}

/// Who answers a call.
enum Addressee: Equatable {
    /// Any node that has the group.
    case holder(GroupName)
    case node(NodeID)

    static let directory = holder(.directory)
}

/// What a node answers.
private enum ClusterAnswer: Codable, BinaryCodable {
    case done([UInt8])
    case failed(code: String, message: String, group: String?, leader: NodeID?, reason: String?)
}

/// Wraps a `BinaryCodable` value, so that a `Codable` type can contain it.
struct Coded<Value: BinaryCodable>: Codable {
    private var bytes: [UInt8]

    init(_ value: Value) { bytes = ByteWriter.bytes(of: value) ?? [] }

    func get() throws(KraftError) -> Value { try decode(bytes, as: .command) }
}

/// The reverse of `Coded`: lets any `Codable` answer be encoded as bytes.
private struct Carried<Value: Codable & Sendable>: Codable, BinaryCodable { var value: Value }

private func decode<Value: BinaryCodable>(
    _ bytes: [UInt8], as content: ByteReader.Content
) throws(KraftError) -> Value {
    guard let value = ByteReader.value(Value.self, of: bytes, as: content) else {
        throw KraftError(.badRequest, "a message about the cluster can't be decoded")
    }
    return value
}

extension KraftError.Code {
    /// The call had no effect here, and should be forwarded to another node. This code never leaves
    /// the module.
    static let misdirected = KraftError.Code(rawValue: "elsewhere")
}

extension KraftCluster {
    /// The time between two attempts.
    static let pause = Duration.milliseconds(100)
    static let backoff: Backoff = Backoff(every: pause)

    /// Makes a call, on this node or another. Retries while the directory is unavailable, just as
    /// requests about keys wait for a leader.
    @discardableResult
    func call<Answer: Codable & Sendable>(
        _ call: ClusterCall, _ addressee: Addressee, _ deadline: ContinuousClock.Instant,
        answer _: Answer.Type = Answer.self
    ) async throws(KraftError) -> Answer {
        try unwrap(try await encodedAnswerWithRetries(to: call, addressee, deadline))
    }

    /// Asks this node, then the others, each once.
    func attempt<Answer: Codable & Sendable>(
        _ call: ClusterCall, _ addressee: Addressee, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Answer {
        try unwrap(try await encodedAnswer(to: call, addressee, deadline))
    }

    // Only the decoding is generic, so that the rest is compiled once for all types of answers.
    private func unwrap<Answer: Codable & Sendable>(_ bytes: [UInt8]) throws(KraftError) -> Answer {
        (try decode(bytes, as: .reply) as Carried<Answer>).value
    }

    private func encodedAnswerWithRetries(
        to call: ClusterCall, _ addressee: Addressee, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        // The last attempt needs some time, too.
        try await KraftCluster.backoff.retry(until: deadline - KraftCluster.pause) {
            () async throws(KraftError) -> Backoff.Outcome<[UInt8]> in
            do throws(KraftError) {
                return .done(try await encodedAnswer(to: call, addressee, deadline))
            } catch {
                guard error.code == .unavailable, error.group == .directory, kraft.adapters != nil
                else { throw error }
                guard let delay = await kraft.foundingDelay else { return .retry(after: error) }
                return .retry(after: KraftError(.unavailable, delay, group: .directory))
            }
        }
    }

    private func encodedAnswer(
        to call: ClusterCall, _ addressee: Addressee, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        try await kraft.waitUntilStarted()
        var own = KraftError(.misdirected, "this node can't answer")
        if case .node(let node) = addressee, node != kraft.node {
            own = KraftError(.misdirected, "node \(node) can't be asked now")
        } else {
            do throws(KraftError) {
                return try await answer(call, deadline)
            } catch {
                guard error.isMisdirected(addressee) else { throw error }
                own = error
            }
        }
        let reply: [UInt8]
        do throws(KraftError) {
            let bytes = ByteWriter.bytes(of: call) ?? []
            switch addressee {
            case .holder(let group):
                reply = try await kraft.ask(holderOf: group, cluster: bytes, deadline: deadline)
            case .node(let node):
                reply = try await kraft.ask(node, cluster: bytes, timeout: deadline.timeLeft)
            }
        } catch {
            let error = call.isRead ? error.knownToHaveNoEffect : error
            // These two codes mean that no node has answered. All others are a node's own answer.
            guard error.code == .notFound || error.code == .unavailable else { throw error }
            throw unanswered(own, addressee)
        }
        switch try decode(reply, as: .reply) as ClusterAnswer {
        case .done(let bytes): return bytes
        case .failed(let code, let message, let group, let leader, let reason):
            throw KraftError(
                received: .init(rawValue: code), message, reason: reason,
                group: group.flatMap { GroupName($0) },
                leader: leader)
        }
    }

    /// The error if no node could answer.
    ///
    /// - `own`: why this node couldn't.
    private func unanswered(_ own: KraftError, _ addressee: Addressee) -> KraftError {
        guard case .holder(let addressed) = addressee else {
            return KraftError(.unavailable, own.message)
        }
        let group = own.group ?? addressed
        let isKnown = own.code == .misdirected || mustExist(group)
        return KraftError(isKnown ? .unavailable : .notFound, own.message, group: group)
    }

    /// Whether a group has keys or is in the directory, as far as this node knows.
    package func mustExist(_ group: GroupName) -> Bool {
        kraft.agent.table.group(group) != nil
            || kraft.keyspaces.table(of: group)?.router.part(of: group)?.isEmpty == false
    }

    /// False if no node has a group of this name.
    func exists(_ name: GroupName, _ deadline: ContinuousClock.Instant) async -> Bool {
        await search(for: name, deadline)?.code != .notFound
    }

    /// Looks for a node that has the group. Returns nil if a node has it, or else the error that
    /// ended the search.
    func search(for name: GroupName, _ deadline: ContinuousClock.Instant) async -> KraftError? {
        do throws(KraftError) {
            _ =
                try await attempt(.currentChange(name.string), .holder(name), deadline)
                as ClusterPlan.ID?
            return nil
        } catch { return error }
    }

    /// Waits up to two seconds until all nodes have deleted their replicas of a group that the
    /// directory has removed.
    package func awaitRemoval(of name: GroupName, until deadline: ContinuousClock.Instant) async {
        let end = min(deadline - KraftCluster.pause, Environment.now + kraft.extended(.seconds(2)))
        await KraftCluster.backoff.poll(until: end) { await !exists(name, end) }
    }

    /// Executes an order of the directory's leader. Throws `notFound` unless its groups are on this
    /// node.
    func perform(_ order: Action.Order, timeout: Duration) async throws(KraftError) {
        try await kraft.perform(
            order, firstPart: { kraft.keyspaces.table(of: $0)?.firstPart(of: $0) }, timeout: timeout
        )
        kraft.agent.noteStep()
    }

    /// Answers a forwarded call. Throws `notFound` if the sender should try the next node.
    ///
    /// - `group`: the group that the call is addressed to; nil if it is addressed to this node.
    func answer(
        _ bytes: [UInt8], about group: GroupName?, _ timeout: Duration
    ) async throws(KraftError) -> [UInt8] {
        let reply: ClusterAnswer
        do throws(KraftError) {
            reply = .done(
                try await answer(try decode(bytes, as: .command), Environment.now + timeout))
        } catch {
            // The sender knows that the cluster has a directory, even if this node doesn't know
            // yet.
            let isUninformed = group == .directory && error.code == .notImplemented
            if isUninformed || error.isMisdirected(group.map(Addressee.holder) ?? .node(kraft.node))
            {
                throw KraftError(.notFound, error.message)
            }
            reply = .failed(
                code: error.code.rawValue, message: error.message, group: error.group?.string,
                leader: error.leader, reason: error.sentReason)
        }
        return ByteWriter.bytes(of: reply) ?? []
    }

    private func answer(
        _ call: ClusterCall, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        func encode(_ value: some Codable & Sendable) -> [UInt8] {
            ByteWriter.bytes(of: Carried(value: value)) ?? []
        }
        let result = try await perform(call, deadline)
        if let plan = result as? ClusterPlan.Begun {
            kraft.ownPlans.times.begun([plan.id], in: self)
            kraft.agent.noteStep()
        }
        return encode(result)
    }

    /// Executes a call on this node. A call that has no result returns true.
    private func perform(
        _ call: ClusterCall, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> any Codable & Sendable {
        let directory = DirectoryCalls(cluster: self, deadline: deadline)
        let groups = ReplicaCalls(cluster: self, deadline: deadline)
        func name(_ text: String) throws(KraftError) -> GroupName { try GroupName(checking: text) }
        switch call {
        case .report(let report): return try await directory.answer(report)
        case .propose(let command): try await directory.propose(requested: try command.get())
        case .begin(let goal): return try await directory.begin(try goal.get())
        case .check(let goal): try await directory.check(try goal.get())
        case .admit(let goal, let version):
            return try await directory.admit(try goal.get(), missingAt: Epoch(version))
        case .drain(let node): return try await directory.drain(node)
        case .maintain(let node, let isOn): try await directory.setMaintenance(of: node, isOn)
        case .give(let part, let giver, let receiver):
            return try await directory.give(try part?.get(), try name(giver), try name(receiver))
        case .create(let group, let keyspace, let part, let replicas):
            return try await directory.create(
                try name(group), in: try name(keyspace), try part?.get(), replicas)
        case .delete(let group, let mode): return try await directory.delete(try name(group), mode)
        case .home(let group, let home): try await directory.setHome(of: try name(group), to: home)
        case .cancelCopies(let group): return try await directory.cancelCopies(try name(group))
        case .migrations: return try await directory.migrations()
        case .cancelMigration(let group):
            return try await directory.cancelMigration(try name(group))
        case .policy: return Coded(try await directory.read().table.policy.withoutRebalanceLimits)
        case .rebalance(let command):
            let version: Epoch = try await directory.propose(try command.get())
            return ClusterPlan.Begun(id: .init(.directory(PlanID(version.rawValue))))
        case .deletion(let command): return try await directory.advance(try command.get())
        case .holdouts(let keyspace): return try await directory.holdouts(of: try name(keyspace))
        case .adopt(let goal): return try await directory.adopt(try goal.get())
        case .order(let order): try await perform(try order.get(), timeout: deadline.timeLeft)
        case .split(let group, let key, let child, let force):
            return try await groups.split(
                try name(group), at: key, into: try child.map(name), isForced: force == true)
        case .move(let part, let giver, let receiver):
            return try await groups.move(try part?.get(), try name(giver), try name(receiver))
        case .change(let order, let setsCopies):
            guard case .change(let group, let change) = try order.get() else {
                throw KraftError(.badRequest, "not a change of members")
            }
            return try await groups.change(group, change, setsCopies: setsCopies)
        case .currentChange(let group):
            let status = try await kraft.status(of: group)
            return status.change.map { ClusterPlan.ID(ChangeID(group: status.name, position: $0)) }
        case .keyCount(let group): return try await groups.keyCount(of: try name(group))
        case .status(let id, let isFinal):
            return try await status(of: id, isFinal: isFinal, deadline).map(
                kraft.ownPlans.times.stamped)
        case .cancel(let id): try await cancelHere(id, deadline)
        case .recordedPlans: return try await directory.recordedPlans()
        case .plans: return await plansHere()
        case .statistics: return await statisticsHere()
        case .describe(let keyspace): return await kraft.report(on: try name(keyspace))
        case .firstUse(let keyspace): return try await kraft.firstUseReport(on: keyspace)
        case .existing(let names, let adapter):
            return await kraft.existingGroups(among: names, adapter: adapter)
        case .endDivision(let group): try await kraft.endDivision(of: try name(group))
        case .listing(let keyspace): return try await directory.listing(of: try name(keyspace))
        case .clean(let command, let keys, let keyspace, let firstEpoch):
            return Coded(
                try await kraft.clean(
                    by: try command.get(), about: keys.compactMap { KeyBytes($0) }, in: keyspace,
                    from: Epoch(firstEpoch)))
        case .alerts(let alerts, let node): kraft.control.alerts.receive(alerts, from: node)
        case .isPlaced(let group): return try await groups.isPlaced(try name(group))
        case .discard(let prefix, let group, let epoch):
            return try await groups.discard(
                prefix, at: Route(group: try name(group), epoch: Epoch(epoch)))
        case .firstKey(let interval, let group):
            return try await groups.firstKey(in: try interval.get(), of: try name(group))
        case .checkLinks(_, let group):
            try await groups.kraft.checkLinks(
                of: try name(group), timeout: groups.deadline.timeLeft)
        case .reusedNames(let names, let adapter):
            return await kraft.reusedNames(among: names, adapter: adapter)
        case .removal(let group, let id):
            return await kraft.concerns(about: try name(group), GroupID(id))
        case .directoryTrace: return await directoryTrace()
        case .areOpen(let groups): return groups.map { GroupName($0).flatMap(kraft.opened) != nil }
        case .table(let offset): return await tablePiece(from: offset)
        case .rebuildDirectory(let lost):
            return try await rebuildDirectoryHere(lost: lost, until: deadline)
        case .bulletin(let scope): return try await requestedBulletin(scope)
        case .depart(let node): return try await groups.depart(node)
        case .soleVoter(let voter, let group, let note):
            return await kraft.memory(ofSoleVoter: voter, of: try name(group), note: try name(note))
        case .noteSoleVoter(let voter, let note, let store):
            await kraft.takeNote(ofSoleVoter: voter, of: try name(note), store: store)
        }
        return true
    }
}

extension KraftError {
    /// Whether another node should be tried. A `notFound` from the directory is final. From any
    /// other group, `notFound` only means that this node has no replica.
    fileprivate func isMisdirected(_ addressee: Addressee) -> Bool {
        guard case .holder(let group) = addressee, group != .directory else {
            return code == .misdirected
        }
        return code == .misdirected || code == .notFound
    }
}
