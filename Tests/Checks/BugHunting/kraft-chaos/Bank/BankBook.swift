import KraftTestKit

/// A few accounts between which money moves. Each begins empty and may be overdrawn, so together they always
/// contain nothing.
struct Bank: Sendable {
    private static let accountCount = 12

    let accounts: [String]

    init(_ number: Int) {
        accounts = (0..<Bank.accountCount).map { SpreadKey.name($0, of: "bank\(number)") }
    }
}

/// The number under an account's key: the balance, and in the upper half how often it was changed. So one
/// increment changes both, and its reply says which version of the account it has made.
struct AccountValue: Sendable {
    private static let unit = 1 << 32

    let number: Int

    init(_ number: Int) { self.number = number }

    var version: Int { (number + AccountValue.unit / 2) >> 32 }
    var balance: Int { number - version * AccountValue.unit }

    /// What to add for one change of the balance.
    static func change(by amount: Int) -> Int { unit + amount }
}

/// Moves money between two accounts, and looks at a third one.
struct Transfer: Sendable {
    var from: String
    var to: String
    var other: String
    var amount: Int

    var changes: [(account: String, change: Int)] {
        [(from, AccountValue.change(by: -amount)), (to, AccountValue.change(by: amount))]
    }

    /// Redis commands, to be carried out together.
    var commands: [[String]] {
        [["GET", other]] + changes.map { ["INCRBY", $0.account, "\($0.change)"] }
    }
}

/// What clients know about the accounts.
struct BankBook: Sendable {
    /// All transactions that took effect, for the search for an order.
    private(set) var committed: [CommittedTransaction] = []
    /// What each account contained when it was last read together with the others of its bank.
    private(set) var seen: [String: Int] = [:]
    /// The acknowledged changes of each account, added up.
    private var sums: [String: Int] = [:]
    /// The changes whose outcome is unknown. Each may have taken effect once.
    private var open: [String: [Int]] = [:]

    /// - `values`: the replies to the transfer's commands.
    /// - `times`: of the request and of its answer.
    mutating func acknowledge(
        _ transfer: Transfer, by client: Int, _ values: [Int], _ times: ClosedRange<UInt64>
    ) {
        var reads = [BankBook.version(transfer.other, values[0])]
        var writes: [CommittedTransaction.Version] = []
        for ((account, change), value) in zip(transfer.changes, values.dropFirst()) {
            sums[account, default: 0] += change
            reads.append(BankBook.version(account, value - change))
            writes.append(BankBook.version(account, value))
        }
        add("transfer", client, times, reads, writes)
    }

    mutating func abandon(_ transfer: Transfer) {
        for (account, change) in transfer.changes { open[account, default: []].append(change) }
    }

    /// Returns what is wrong with the values of all accounts at one moment; nil if they are right.
    mutating func read(
        _ bank: Bank, by client: Int, _ values: [Int], _ times: ClosedRange<UInt64>
    ) -> String? {
        let found = Array(zip(bank.accounts, values))
        seen.merge(found) { $1 }
        add("read", client, times, found.map { BankBook.version($0.0, $0.1) }, [])
        let total = values.reduce(0) { $0 + AccountValue($1).balance }
        return total == 0 ? nil : "all accounts together contain \(total), not 0: \(found)"
    }

    private static func version(_ account: String, _ value: Int) -> CommittedTransaction.Version {
        .init(account, UInt64(max(0, AccountValue(value).version)))
    }

    private mutating func add(
        _ what: String, _ client: Int, _ times: ClosedRange<UInt64>,
        _ reads: [CommittedTransaction.Version], _ writes: [CommittedTransaction.Version]
    ) {
        committed.append(
            CommittedTransaction(
                "\(what) \(client).\(committed.count)", times.lowerBound, times.upperBound,
                reads: reads, writes: writes))
    }

    /// Adds what another client knows.
    mutating func add(_ other: BankBook) {
        committed += other.committed
        seen.merge(other.seen) { $1 }
        sums.merge(other.sums, uniquingKeysWith: +)
        open.merge(other.open, uniquingKeysWith: +)
    }

    /// What is wrong with an account's value at the end; nil if it is right. It must contain each acknowledged
    /// change once, and some of the others.
    func problem(_ account: String, _ value: Int) -> String? {
        var possible: Set = [sums[account, default: 0]]
        for change in open[account, default: []] {
            possible.formUnion(possible.map { $0 + change })
        }
        guard !possible.contains(value) else { return nil }
        let (found, told) = (AccountValue(value), AccountValue(sums[account, default: 0]))
        return "\(account): \(found.balance) after \(found.version) changes, but clients were told "
            + "of \(told.balance) after \(told.version), and don't know about "
            + "\(open[account, default: []].count)"
    }
}
