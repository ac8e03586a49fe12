import KraftCalls
import KraftTestKit
import Testing

@testable import KraftKeyspaces

@Suite("How the steps of transactions travel")
struct StepScenarios {
    /// The moments at which steps were proposed.
    private final class Proposals: @unchecked Sendable {
        var all: [(time: Duration, tag: TransactionCommand.Tag, group: GroupName)] = []

        init(on cluster: SimulatedCluster) {
            cluster.observer = { [self, unowned cluster] _, group, bytes in
                var reader = ByteReader(bytes)
                if reader.skipTransactionMark(),
                    let tag = (try? reader.read(UInt8.self)).flatMap(TransactionCommand.Tag.init)
                {
                    all.append((cluster.now, tag, group))
                }
                return nil
            }
        }

        func times(of tag: TransactionCommand.Tag) -> [Duration] {
            all.filter { $0.tag == tag }.map(\.time)
        }
    }

    private static func transfer(_ amount: Int, from: String, to: String) -> [CallAccounts.Deposit]
    {
        [.init(account: from, amount: -amount), .init(account: to, amount: amount)]
    }

    @Test func `a finish leaves with the next step for its leader, or soon alone`() throws {
        try CallStage.run { stage in
            for group in ["accounts.2", "accounts.3"] { await stage.lead(group, by: 2) }
            // The trial of an early command would delay its step.
            for _ in 0..<16 { _ = try await stage.accounts(on: 1).propose(.init(account: "b")) }
            let (accounts, proposals) = (stage.accounts(on: 1), Proposals(on: stage.cluster))
            for (count, key) in ["x", "i", "y"].enumerated() {
                try await accounts.transaction([.init(account: "a"), .init(account: key)])
                #expect(proposals.times(of: .finish).count == count)
            }
            // A simulated round may begin so late that the wait for company is over.
            let pairs = zip(proposals.times(of: .finish), proposals.times(of: .prepare).dropFirst())
            #expect(pairs.allSatisfy { $0 <= $1 } && pairs.contains { $0 == $1 })
            await stage.cluster.sleep(for: .milliseconds(5))
            #expect(proposals.times(of: .finish).count == 3)
        }
    }

    @Test func `no call overtakes the finish that frees its key`() throws {
        try CallStage.run { stage in
            let (accounts, proposals) = (stage.accounts(on: 1), Proposals(on: stage.cluster))
            let deposits: [CallAccounts.Deposit] = [.init(account: "a"), .init(account: "x")]
            // Only a group's first local read goes through the loop.
            for (key, read, count) in [("x", "x", 1), ("i", "j", 1)] {
                try await accounts.transaction([deposits[0], .init(account: key)])
                _ = try await accounts.read(.balance(read), .local)
                #expect(proposals.times(of: .finish).count == count)
            }

            for count in [1, 2] {
                try await accounts.transaction(deposits)
                let before = try stage.entryCount(of: "accounts.3")
                _ = await accounts.propose(Array(repeating: deposits[1], count: count))
                #expect(try stage.entryCount(of: "accounts.3") - before == 1 + UInt64(count))
            }
        }
    }

    @Test func `each step of a run has its own verdict, also while leaders change`() throws {
        try CallStage.run { stage in
            let accounts = stage.accounts(on: 1)
            for number in stride(from: 0, to: 200, by: 2) {
                _ = try await accounts.propose(.init(account: "x\(number)", amount: 3))
            }
            for leader in [2, 3, 1] as [NodeID] {
                for group in ["accounts.1", "accounts.3"] {
                    stage.simulation.transfer(group, to: leader, on: leader)
                }
                let codes = await Array(0..<200).mapAtOnce { number in
                    await stage.error {
                        try await accounts.transaction(
                            Self.transfer(1, from: "x\(number)", to: "a\(number)"))
                    }?.code
                }
                #expect(codes == (0..<200).map { $0.isMultiple(of: 2) ? nil : .conflict })
            }
            #expect(try await accounts.readAll(.total) == [300, 0, 0])
        }
    }

    @Test func `more transactions than a line takes all get their turns`() throws {
        try CallStage.run { stage in
            let keys = ["a", "i", "x", "b"]
            let proposals = Proposals(on: stage.cluster)
            let codes = await Array(0..<600).mapAtOnce { (task: Int) -> KraftError.Code? in
                let first: Int = task / 3 % 3
                let accounts = stage.accounts(on: NodeID(UInt32(task % 3 + 1)))
                let deposits = keys[first...first + 1].map { CallAccounts.Deposit(account: $0) }
                return await stage.error {
                    try await accounts.transaction(deposits, timeout: .seconds(20))
                }?.code
            }
            #expect(codes.allSatisfy { $0 == nil })
            // Each has a first attempt, and one in line. An attempt that insists has two of these.
            #expect(proposals.times(of: .prepare).count < 600 * 5 / 2)
        }
    }

    /// With `isRefused`, each third transfer is refused at its larger key, although its smaller key comes first.
    @Test(arguments: [false, true]) func `the lines of hot keys keep moving`(isRefused: Bool) throws
    {
        try CallStage.run { stage in
            let keys = ["a", "i", "x"]
            _ = await stage.accounts(on: 1).propose(
                keys.map { .init(account: $0, amount: 999) })
            let proposals = Proposals(on: stage.cluster)
            _ = await Array(0..<12).mapAtOnce { task in
                for round in 0..<20 {
                    let first = (task + round) % 2
                    let amount = isRefused && round.isMultiple(of: 3) ? -9_999 : 1
                    let error = await stage.error {
                        try await stage.accounts(on: NodeID(UInt32(task % 3 + 1))).transaction(
                            Self.transfer(amount, from: keys[first], to: keys[first + 1]))
                    }
                    #expect(error?.code == (amount < 0 ? .conflict : nil))
                }
            }
            // A deadlock, or a turn that is left behind, would last until a wait ends.
            let times = proposals.times(of: .prepare)
            #expect(zip(times, times.dropFirst()).allSatisfy { $1 - $0 < .milliseconds(200) })
            // That group is the primary of 120 transfers. Only those that insist lock their keys there.
            let locks = proposals.all.count {
                $0.tag == .prepare && $0.group.string == "accounts.1"
            }
            #expect(isRefused || locks < 30)
            let totals = try await stage.accounts(on: 1).readAll(.total)
            #expect(totals.reduce(0, +) == 2_997)
        }
    }
}
