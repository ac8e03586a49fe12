import KraftKeyspaces
import Synchronization

/// Sums by key, without the state machine.
enum Sums: KeyspaceSchema {
    struct Add: Codable, BinaryCodable {
        var key: String
        var number = 1
    }

    enum Query: Codable, BinaryCodable {
        case sum(String)
        case total
    }

    typealias Command = Add
    typealias Reply = Int
    typealias Answer = Int

    static func key(of command: Add) -> [UInt8] { Array(command.key.utf8) }
    static func key(of query: Query) -> [UInt8]? {
        if case .sum(let key) = query { Array(key.utf8) } else { nil }
    }
}

/// Three nodes with the groups of the keyspace `sums`, as a client sees them. All have all groups, and ask the leader.
final class SimulatedNodes: ScriptedCluster {
    struct Group {
        var part: KeyPart
        var epoch = Epoch.first
        var leader: NodeID = 1
        var sums: [String: Int] = [:]
        /// What commands were answered, by session and number.
        var replies: [String: Int] = [:]
    }

    struct State {
        var groups: [GroupName: Group] = [:]
        var down: Set<NodeID> = []
        /// They have lost the others, and would keep requests until the time is up.
        var isolated: Set<NodeID> = []
        /// How long they would have kept them.
        var waits: [UInt64] = []
        /// How many commands will be carried out without an answer.
        var lostAnswers = 0
        var isClosed = false
        var closesAfterCommand = false
        /// Who was asked to carry out commands and queries.
        var asked: [NodeID] = []
    }

    static let division = KeyDivision.range(borders: ["m"])

    let state = Mutex(State())

    init() throws {
        let router = try SimulatedNodes.division.router(of: "sums")
        state.withLock { state in
            for (name, part) in router.parts { state.groups[name] = Group(part: part) }
        }
    }

    func open() throws -> Keyspace<Sums> {
        Keyspace(try KeyspaceTable("sums", SimulatedNodes.division), Caller(try TestNetwork(self)))
    }

    /// Moves keys with their sums and what is known of sessions, as groups do.
    func move(_ part: KeyPart, from giver: GroupName, to receiver: GroupName) {
        state.withLock { state in
            guard var from = state.groups[giver], var to = state.groups[receiver] else { return }
            for (key, sum) in from.sums where part.contains(Array(key.utf8)) {
                to.sums[key] = sum
                from.sums[key] = nil
            }
            to.replies.merge(from.replies) { mine, _ in mine }
            (from.part, to.part) = (from.part.subtracting(part), to.part.union(part))
            (from.epoch, to.epoch) = (from.epoch.next, to.epoch.next)
            state.groups[giver] = from
            state.groups[receiver] = to
        }
    }

    // MARK: ScriptedCluster

    var end: KraftError? {
        state.withLock { $0.isClosed } ? KraftError(.unavailable, "closed") : nil
    }

    var nodes: [NodeID] { [1, 2, 3] }

    func ask(
        _ node: NodeID, _ request: KeyspaceRequest
    ) throws(KraftError) -> NodeAnswer {
        let result = state.withLock { state -> Result<NodeAnswer, KraftError> in
            guard !state.down.contains(node) else {
                return .failure(KraftError(.notFound, "node \(node) is down"))
            }
            guard let name = GroupName(request.group), var group = state.groups[name] else {
                return .success(NodeAnswer(KeyspaceAnswer(KraftError(.notFound, "no group"))))
            }
            guard !state.isolated.contains(node) else {
                state.waits.append(request.timeoutMilliseconds)
                return .success(NodeAnswer(KeyspaceAnswer(KraftError(.unavailable, "no leader"))))
            }
            guard !state.down.contains(group.leader) else {
                return .success(NodeAnswer(KeyspaceAnswer(KraftError(.unavailable, "no leader"))))
            }
            let content: KeyspaceAnswer
            switch request.work {
            case .claims, .track:
                content = .done(
                    state.groups.map { Claim(group: $0, epoch: $1.epoch, part: $1.part) }.bytes)
            case .propose(let bytes, let session, let sequence, _):
                state.asked.append(node)
                guard let command = ByteReader.value(Sums.Add.self, of: bytes, as: .command),
                    group.part.contains(Sums.key(of: command))
                else { return .success(NodeAnswer(SimulatedNodes.refusal)) }
                let number = "\(session)/\(sequence)"
                let sum =
                    group.replies[number]
                    ?? group.sums[command.key, default: 0] + command.number
                if group.replies[number] == nil { group.sums[command.key] = sum }
                group.replies[number] = sum
                state.groups[name] = group
                if state.closesAfterCommand { state.isClosed = true }
                guard state.lostAnswers == 0 else {
                    state.lostAnswers -= 1
                    return .failure(KraftError(.outcomeUnknown, "the answer was lost"))
                }
                content = .done(ByteWriter.bytes(of: sum) ?? [])
            case .read(let bytes, _, let epoch):
                state.asked.append(node)
                guard let query = ByteReader.value(Sums.Query.self, of: bytes, as: .command),
                    Epoch(epoch) == group.epoch
                else { return .success(NodeAnswer(SimulatedNodes.refusal)) }
                let sum =
                    switch query {
                    case .sum(let key): group.sums[key, default: 0]
                    case .total: group.sums.values.reduce(0, +)
                    }
                content = .done(ByteWriter.bytes(of: sum) ?? [])
            default: content = .done([])
            }
            return .success(NodeAnswer(content, leader: group.leader))
        }
        return try result.get()
    }

    private static let refusal = KeyspaceAnswer(KraftError(.staleRoute, "not here"))
}
