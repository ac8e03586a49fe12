import KraftRouting
import KraftTransactions
import Testing

@Suite struct FenceTests {
    /// Each key has a group of its name.
    private struct Owners: KeyOwners {
        func route(_ key: [UInt8]) -> Route {
            guard let group = GroupName(String(decoding: key, as: UTF8.self)) else {
                preconditionFailure("each key is a legal name")
            }
            return Route(group: group, epoch: Epoch(1))
        }
    }

    /// The rounds of a transaction that writes "m" and "x" behind the fence "a".
    private func rounds(isInSession: Bool, fence: TransactionReply) throws -> [String] {
        var transaction = Transaction()
        for key in ["a", "m", "x"] {
            transaction.add([], on: try #require(KeyBytes(key)), isFence: key == "a")
        }
        var coordinator = TransactionCoordinator(transaction, isInSession: isInSession)
        var orders = coordinator.begin(.init(process: 1, number: 1), at: .zero, Owners())
        var rounds: [String] = []
        while !coordinator.isOver, rounds.count < 9 {
            var (words, next) = ([String](), [TransactionCoordinator.Order]())
            for case .send(let number, let route, let command) in orders {
                let (word, reply): (String, TransactionReply) =
                    switch command {
                    case .prepare: ("lock", .done([[]]))
                    case .atomic: ("check", fence)
                    case .finish(_, let isCommitted, _): (isCommitted ? "write" : "undo", .finished)
                    case .conclude(_, _, let reply): ("decide", reply)
                    default: ("decide", .done([]))
                    }
                words.append("\(word) \(route.group)")
                next += coordinator.take(.reply(reply), for: number, Owners(), hasTime: true)
            }
            rounds.append(words.joined(separator: ", "))
            orders = next
        }
        return rounds
    }

    @Test(arguments: [false, true])
    func `a fence is checked when all other keys are locked`(isInSession: Bool) throws {
        let passed = try rounds(isInSession: isInSession, fence: .done([[]]))
        #expect(passed == ["lock m, lock x", "check a", "decide m", "write m, write x"])
        let refused = try rounds(isInSession: isInSession, fence: .refused(.step(0, reply: [])))
        #expect(refused.last == "undo m, undo x" && refused.count == (isInSession ? 4 : 3))
    }
}
