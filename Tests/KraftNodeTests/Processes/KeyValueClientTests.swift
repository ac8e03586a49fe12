import KraftClient
import Synchronization
import Testing

extension ProcessTests {
    @Suite struct KeyValueClientTests {
        private final class Bank: Sendable {
            let balances: Mutex<[Int]>
            let isOver = Mutex(false)

            init(accounts: Int) { balances = Mutex([Int](repeating: 100, count: accounts)) }
        }

        /// Moves money once, however often it has to try.
        private func transfer(
            _ amount: Int, from giver: String, to receiver: String, id: String,
            _ keys: KeyValueClient
        ) async throws {
            while try await keys.get(id) == nil {
                do {
                    return try await keys.transact(
                        [
                            .set(id, to: "done"), .increment(giver, by: -amount),
                            .increment(receiver, by: amount),
                        ], if: [id: 0])
                } catch {
                    // Look whether it is done.
                    guard error.code == .conflict || error.code == .outcomeUnknown else {
                        throw error
                    }
                }
            }
        }

        private func client(of cluster: TestCluster) throws -> KeyValueClient {
            let nodes = try (1...3).map { try String(cluster.url($0).dropFirst(7)) }
            return try KeyValueClient(nodes: nodes, requestTimeout: .seconds(20))
        }

        @Test func `keys are written, changed, and read in order over all groups`() async throws {
            try await TestCluster.with(groups: 4) { cluster in
                let keys = try client(of: cluster)
                let names = (1_000..<2_200).map { "page/\($0)" }
                for half in [names[..<600], names[600...]] {
                    try await keys.transact(half.map { .set($0, to: "of \($0)") })
                }
                var found: [String] = []
                for try await item in keys.scan(prefix: "page/", from: "page/1001") {
                    #expect(item.value.text == "of \(item.key)")
                    found.append(item.key)
                }
                #expect(found == Array(names.dropFirst()))

                let version = try await keys.set("é/1", to: "4", ifVersion: 0)
                #expect(try await keys.get("é/1")?.version == version)
                #expect(try await keys.append("2", to: "é/1") == 2)
                #expect(try await keys.increment("é/1", by: -50) == -8)
                let late = await #expect(throws: KraftError.self) {
                    try await keys.set("é/1", to: "late", ifVersion: version)
                }
                #expect(late?.code == .conflict)
                #expect(try await keys.delete("é/1") == true)
                #expect(try await keys.delete("é/1") == false)
                try await keys.set("short", to: [0, 255], ttl: .milliseconds(1))
                _ = try await eventually("the key to expire") {
                    try await keys.get("short") == nil ? true : nil
                }
            }
        }

        @Test func `no increment is lost or doubled while nodes are killed`() async throws {
            try await TestCluster.with(groups: 4) { cluster in
                let keys = try client(of: cluster)
                let bank = Bank(accounts: 0)
                let done = WorkCounts(clients: 8)
                try await withThrowingTaskGroup(of: Void.self) { tasks in
                    for client in 0..<8 {
                        tasks.addTask {
                            var number = 0
                            while !bank.isOver.withLock({ $0 }) {
                                number += 1
                                let count = try await keys.increment("counter \(client)")
                                #expect(count == number)
                                done.add(client)
                            }
                        }
                    }
                    for node in [1, 2] {
                        try await done.waitForEach(10)
                        try cluster.kill9(node)
                        try await done.waitForEach(10)
                        try await cluster.start(node)
                        try await cluster.waitUntilReady()
                    }
                    bank.isOver.withLock { $0 = true }
                    try await tasks.waitForAll()
                }
            }
        }

        @Test func `each transfer takes effect once while a node is killed`() async throws {
            let accounts = (0..<6).map { "account \($0) \"é\"" }
            try await TestCluster.with(groups: 6) { cluster in
                let keys = try client(of: cluster)
                try await keys.transact(
                    accounts.map { .set($0, to: "100") }, if: [accounts[0]: 0])
                let bank = Bank(accounts: accounts.count)
                let done = WorkCounts(clients: 4)
                try await withThrowingTaskGroup(of: Void.self) { tasks in
                    for client in 0..<4 {
                        tasks.addTask {
                            var number = 0
                            while !bank.isOver.withLock({ $0 }) {
                                number += 1
                                let giver = (client + number) % accounts.count
                                let receiver = (giver + 1 + number % 4) % accounts.count
                                try await transfer(
                                    number, from: accounts[giver], to: accounts[receiver],
                                    id: "transfer \(client) \(number)", keys)
                                bank.balances.withLock { balances in
                                    balances[giver] -= number
                                    balances[receiver] += number
                                }
                                done.add(client)
                            }
                        }
                    }
                    try await done.waitForEach(10)
                    try cluster.kill9(2)
                    try await done.waitForEach(10)
                    bank.isOver.withLock { $0 = true }
                    try await tasks.waitForAll()
                }
                for (account, balance) in zip(accounts, bank.balances.withLock { $0 }) {
                    #expect(try await keys.get(account)?.text == "\(balance)")
                }
                let version = try #require(try await keys.get(accounts[0])).version
                let late = await #expect(throws: KraftError.self) {
                    try await keys.transact([.delete(accounts[0])], if: [accounts[0]: version - 1])
                }
                #expect(late?.code == .conflict)
            }
        }
    }
}
