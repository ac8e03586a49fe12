import Testing

@testable import kraft_chaos

@Suite("The accounts of kraft-chaos")
struct BankBookTests {
    private let bank = Bank(0)
    private var transfer: Transfer {
        Transfer(
            from: bank.accounts[0], to: bank.accounts[1], other: bank.accounts[2], amount: 7)
    }

    /// The accounts' values after so many transfers.
    private func values(_ count: Int) -> [Int] {
        var values = Array(repeating: 0, count: bank.accounts.count)
        for _ in 0..<count {
            values[0] += transfer.changes[0].change
            values[1] += transfer.changes[1].change
        }
        return values
    }

    @Test func `one number is both a balance and a version`() {
        var number = 0
        for (version, amount) in [5, -20, 3].enumerated() {
            number += AccountValue.change(by: amount)
            #expect(AccountValue(number).version == version + 1)
        }
        #expect(AccountValue(number).balance == -12)
    }

    @Test func `lost and repeated transfers are noticed, but unknown ones may be there or not`() {
        var book = BankBook()
        let account = transfer.from
        book.acknowledge(transfer, by: 1, [0] + values(1).prefix(2), 0...1)
        #expect(book.problem(account, values(1)[0]) == nil)
        #expect(book.problem(account, values(0)[0]) != nil)
        #expect(book.problem(account, values(2)[0]) != nil)
        book.abandon(transfer)
        #expect(book.problem(account, values(1)[0]) == nil)
        #expect(book.problem(account, values(2)[0]) == nil)
        #expect(book.problem(account, values(0)[0]) != nil)
        #expect(book.problem(account, values(3)[0]) != nil)
        #expect(book.problem(account, values(2)[0] + 1) != nil)
    }

    @Test func `money that is on its way is noticed`() {
        var book = BankBook()
        #expect(book.read(bank, by: 1, values(3), 0...1) == nil)
        var half = values(3)
        half[0] += transfer.changes[0].change
        #expect(book.read(bank, by: 1, half, 2...3) != nil)
    }

    @Test func `transactions say which versions they have read and written`() {
        var book = BankBook()
        book.acknowledge(transfer, by: 1, [0] + values(5).prefix(2), 3...9)
        let made = book.committed[0]
        #expect(made.begun == 3 && made.ended == 9)
        #expect(made.reads.map(\.number) == [0, 4, 4] && made.writes.map(\.number) == [5, 5])
        #expect(made.writes.map(\.key) == [transfer.from, transfer.to])
    }
}
