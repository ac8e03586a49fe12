import Testing

@testable import KraftMultiRaft

@Suite("A keyspace's sessions don't run out", .timeLimit(.minutes(2)))
struct SessionRoomTests {
    private let patience = Duration.seconds(20)

    private func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<Accounts> {
        try await kraft.keyspace("accounts", .range(borders: ["m"])) { Accounts() }
    }

    @Test func `writes take effect once although a group has no room for another session`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.startAll()[0]
            let accounts = try await open(kraft)
            let group = try kraft.group("accounts.1", of: Accounts.self)
            for _ in 0..<16 {
                try await withThrowingTaskGroup(of: Void.self) { tasks in
                    for _ in 0..<256 {
                        tasks.addTask {
                            try await group.openSession(
                                .random(), ttl: .seconds(3_600), timeout: patience)
                        }
                    }
                    try await tasks.waitForAll()
                }
            }
            let full = await #expect(throws: KraftError.self) { try await group.openSession() }
            #expect(full?.code == .overloaded)

            let deposit = Accounts.Deposit(account: "a", amount: 1)
            #expect(try await accounts.propose(deposit, timeout: patience) == 1)
            #expect(try await accounts.transaction([deposit], timeout: patience) == [2])
            let session = try await accounts.openSession(timeout: patience)
            let both = [deposit, Accounts.Deposit(account: "x", amount: 1)]
            for _ in 0..<2 {
                #expect(
                    try await session.transaction(both, number: 1, timeout: patience) == [3, 1])
            }
            // Each of these begins a session of its own, as a program does that has just started.
            for sum in 4..<24 {
                #expect(try await open(kraft).propose(deposit, timeout: patience) == sum)
            }
        }
    }
}
