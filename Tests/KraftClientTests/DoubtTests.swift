import Synchronization
import Testing

@testable import KraftKeyspaces

/// The group `sums.1` carries a transaction out, and the answer is lost. Before the retry arrives, the key goes to
/// a new group with a copy of the sessions.
private final class SplitAfterCommit: ScriptedCluster {
    private struct State {
        var sum = 0
        /// The replies, by session and number.
        var replies: [[UInt64]: [UInt8]] = [:]
        var hasRefused = false
    }

    var end: KraftError? { nil }
    var sum: Int { state.withLock { $0.sum } }

    private let state = Mutex(State())
    /// What the node answers to the first retry, without asking the group. Nil: what its table says.
    private let refusal: KraftError?
    /// The node's table. It knows of the new group, but not that the old one has changed.
    private let table: KeyspaceTable
    private let before: [Claim]
    private let after: [Claim]

    init(refusal: KraftError?) throws {
        self.refusal = refusal
        table = try KeyspaceTable("sums", SimulatedNodes.division)
        before = table.claims
        let moved = try #require(KeyPart(.key, from: [], to: Array("b".utf8)))
        let child = Claim(group: try #require(GroupName("sums.1.2")), epoch: Epoch(2), part: moved)
        let rest = before[0].part.subtracting(moved)
        after = [Claim(group: before[0].group, epoch: Epoch(2), part: rest), child]
        try table.learn([child])
    }

    var nodes: [NodeID] { [1] }

    func ask(_ node: NodeID, _ request: KeyspaceRequest) -> NodeAnswer {
        NodeAnswer(state.withLock { answer(request, &$0) })
    }

    private func answer(_ request: KeyspaceRequest, _ state: inout State) -> KeyspaceAnswer {
        switch request.work {
        case .claims, .track: return .done((state.sum == 0 ? before : after).bytes)
        case .transact(let bytes, let session, let sequence, let epoch):
            guard let command = ByteReader.value(TransactionCommand.self, of: bytes, as: .command),
                let group = GroupName(request.group)
            else { return KeyspaceAnswer(KraftError(.badRequest, "unreadable")) }
            if state.sum == 1, !state.hasRefused {
                state.hasRefused = true
                let route = Route(group: group, epoch: Epoch(epoch))
                if let error = refusal ?? table.objection(to: command, for: route) {
                    return KeyspaceAnswer(error)
                }
            }
            if let reply = state.replies[[session, sequence]] { return .done(reply) }
            state.sum += 1
            let done = TransactionReply.done([ByteWriter.bytes(of: state.sum) ?? []])
            let reply = ByteWriter.bytes(of: done) ?? []
            state.replies[[session, sequence]] = reply
            guard state.sum == 1 else { return .done(reply) }
            return KeyspaceAnswer(KraftError(.outcomeUnknown, "the answer was lost"))
        default: return .done([])
        }
    }
}

@Suite("After a lost answer, only a group's log says that nothing took effect")
struct DoubtTests {
    private func transact(_ nodes: SplitAfterCommit) async throws -> [Int] {
        let table = try KeyspaceTable("sums", SimulatedNodes.division)
        return try await Keyspace<Sums>(table, Caller(try TestNetwork(nodes)))
            .transaction([.init(key: "a")])
    }

    /// The second is what nodes of format 3 answer.
    @Test(arguments: [nil, KraftError(.staleRoute, "the keys aren't those of the group")])
    func `a node that knows only half of a split doesn't double a transaction`(
        refusal: KraftError?
    ) async throws {
        let nodes = try SplitAfterCommit(refusal: refusal)
        #expect(try await transact(nodes) == [1])
        #expect(nodes.sum == 1)
    }

    @Test func `a node that can't decode a retry leaves the outcome unknown`() async throws {
        let nodes = try SplitAfterCommit(refusal: KraftError(.badRequest, "can't be decoded"))
        let error = await #expect(throws: KraftError.self) { try await transact(nodes) }
        #expect(error?.code == .outcomeUnknown && nodes.sum == 1)
    }
}
