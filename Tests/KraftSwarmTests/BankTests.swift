import KraftEngine
import KraftKeyValue
import KraftTestKit
import RaftCore
import Testing

@testable import KraftSwarm

/// Two transfers, one after the other, and a read.
@Suite struct BankTests {
    private var bank = Bank()
    /// What the accounts hold in the end.
    private var accounts = Bank.accounts.map { _ in [UInt64]() }

    init() {
        transfer(between: [0, 1], from: 0, to: 10)
        transfer(between: [1, 2], from: 20, to: 30)
    }

    private mutating func transfer(between pair: [Int], from begin: UInt64, to end: UInt64) {
        var random = SeededRandom(seed: begin)
        let number = bank.nextNumber
        let deal = Bank.transfer(number, between: pair, &random)
        bank.begin(deal, at: Nanoseconds(begin))
        var replies: [[UInt8]] = []
        for step in deal.steps {
            accounts[step.account] += [step.booking ?? 0]
            let count = accounts[step.account].count
            var writer = ByteWriter()
            KeyValueStore.Reply.appended(
                version: BankTests.version(count), length: UInt64(count * 8)
            ).encode(into: &writer)
            replies.append(writer.bytes)
        }
        let problem = bank.end(number, .committed(replies: replies), at: Nanoseconds(end))
        #expect(problem?.message == nil)
    }

    /// Of an account with so many bookings.
    private static func version(_ count: Int) -> LogIndex { LogIndex(UInt64(count * 10)) }

    /// What is wrong if a client has read the first bookings of the second account.
    private func findings(seeing count: Int, from begin: UInt64) -> [Violation.Invariant] {
        var bank = self.bank
        let number = bank.nextNumber
        bank.begin(Bank.Deal(steps: [.init(account: 1)]), at: Nanoseconds(begin))
        let bookings = Array(accounts[1].prefix(count))
        let problem = bank.read(number, [bookings], at: Nanoseconds(begin + 10))
        #expect(problem?.message == nil)
        return bank.findings(accounts).map { $0.invariant }
    }

    @Test func `a read sees all transfers that ended before it, and perhaps those under way`() {
        #expect(findings(seeing: 2, from: 40) == [])
        #expect(findings(seeing: 1, from: 25) == [])
        #expect(findings(seeing: 2, from: 25) == [])
        #expect(findings(seeing: 1, from: 40) == [.transactions])
        // It ended before the second transfer began.
        #expect(findings(seeing: 2, from: 5) == [.transactions])
    }

    @Test func `an audit that sees half of a transfer finds another total`() {
        var bank = self.bank
        let number = bank.nextNumber
        bank.begin(Bank.audit, at: Nanoseconds(40))
        var seen = accounts
        let problem = bank.read(number, seen, at: Nanoseconds(50))
        #expect(problem?.message == nil)
        seen[2] = []
        let half = bank.read(number, seen, at: Nanoseconds(50))
        #expect(half?.invariant == .transactions)
    }

    @Test func `a transfer that took effect in part, twice or not at all is found`() {
        var half = accounts
        half[2] = []
        #expect(bank.findings(half).contains { $0.invariant == .transactions })
        var double = accounts
        double[2] += double[2]
        #expect(bank.findings(double).contains { $0.invariant == .transactions })
        let none = accounts.map { _ in [UInt64]() }
        #expect(bank.findings(none).contains { $0.invariant == .acknowledgement })
    }

    @Test func `a transfer isn't refused because of a version that was replaced before`() {
        func findings(refusedAt count: Int) -> [Violation.Invariant] {
            var bank = self.bank
            let number = bank.nextNumber
            var deal = Bank.Deal(steps: [.init(account: 0, booking: 1)])
            deal.conditions = [.init(account: 1, count: 0, version: .zero)]
            bank.begin(deal, at: Nanoseconds(40))
            let refusal = Transaction.Refusal.condition(0, actual: BankTests.version(count))
            let problem = bank.end(number, .refused(refusal), at: Nanoseconds(50))
            #expect(problem?.message == nil)
            return bank.findings(accounts).map { $0.invariant }
        }
        #expect(findings(refusedAt: 2) == [])
        #expect(findings(refusedAt: 1) == [.transactions])
    }
}
