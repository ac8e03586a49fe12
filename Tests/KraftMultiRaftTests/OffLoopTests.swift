import Foundation
import KraftMultiRaft
import Testing

/// `Accounts` on a worker. A deposit to `gate` blocks until the gate is opened.
private struct SlowAccounts: KeyedStateMachine, Codable, BinaryCodable {
    static let isEntered = Flag(), isOpen = Flag()
    static var appliesOffLoop: Bool { true }
    var accounts = Accounts()

    static func key(of deposit: Accounts.Deposit) -> [UInt8] { Accounts.key(of: deposit) }
    static func key(of query: Accounts.Query) -> [UInt8]? { Accounts.key(of: query) }
    static func isRefusal(_ balance: Int) -> Bool { balance < 0 }

    mutating func apply(_ deposit: Accounts.Deposit, at context: ApplyContext) -> Int {
        if deposit.account == "gate" {
            SlowAccounts.isEntered.set()
            while !SlowAccounts.isOpen.isSet { usleep(1_000) }
        }
        return accounts.apply(deposit, at: context)
    }

    func answer(_ query: Accounts.Query) -> Int { accounts.answer(query) }
    mutating func split(off part: KeyPart) -> Self { Self(accounts: accounts.split(off: part)) }
    mutating func absorb(_ part: Self) { accounts.absorb(part.accounts) }
}

@Suite("Machines off the loop", .hangLimit)
struct OffLoopTests {
    @Test func `a machine that blocks holds up only its own group`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            defer { SlowAccounts.isOpen.set() }
            let kraft = try await cluster.start(1)
            let slow = try await kraft.createGroup("slow") { SlowAccounts() }
            let quick = try await kraft.createGroup("quick") { Counter() }
            async let blocked = slow.propose(.init(account: "gate", amount: 7))
            try await eventually("it blocks") { SlowAccounts.isEntered.isSet }
            async let seen = slow.read(.total)
            for sum in 1...20 { #expect(try await quick.propose(1) == sum) }
            let late = await #expect(throws: KraftError.self) {
                try await slow.read(.total, .local, timeout: .milliseconds(50))
            }
            #expect(late?.message.contains("waited too long") == true)
            let digest = Task { try await kraft.digest(of: "slow") }
            digest.cancel()
            await #expect(throws: KraftError.self) { try await digest.value }
            SlowAccounts.isOpen.set()
            #expect(try await blocked == 7)
            #expect(try await seen == 7)
        }
    }

    @Test func `in memory it takes part in transactions, splits and snapshots`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            func open(_ kraft: KraftMultiRaft) async throws -> Keyspace<SlowAccounts> {
                try await kraft.keyspace("bank", .range(borders: ["m"])) { SlowAccounts() }
            }
            let kraft = try await cluster.start(1)
            var bank = try await open(kraft)
            _ = try await bank.propose(.init(account: "a", amount: 10))
            try await kraft.beginSplit("bank.1", at: "c").finished()
            let balances = try await bank.transaction([
                .init(account: "a", amount: -4), .init(account: "d", amount: 1),
                .init(account: "x", amount: 3),
            ])
            #expect(balances == [6, 1, 3])
            _ = try await kraft.snapshot(of: "bank.2")
            await cluster.stop(1)
            bank = try await open(try await cluster.start(1))
            #expect(try await bank.readAll(.total).sorted() == [1, 3, 6])
        }
    }
}
