import KraftControl
import KraftTestKit

/// An account with two kinds of deadlines: a small deposit sets the first, and a large one the second.
struct TimedAccount: Codable, LedgerAmount {
    var cents: Int
    var ends: [GroupTime?] = [nil, nil]
    /// Makes replicas differ for good if their records expire differently.
    var expiryCount: Int = 0

    init(cents: Int) { self.cents = cents }

    func deadline(amongFirst kindCount: Int) -> GroupTime? {
        ends.prefix(kindCount).compactMap(\.self).min()
    }
}

/// A version of a `Ledger` whose accounts store times.
protocol TimedSource: LedgerSource where Record == TimedAccount {
    /// How many kinds of deadlines the version has, at a step of its migrations.
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int
}

extension TimedSource {
    /// An account that should have expired loses its money, which the clients notice.
    static func credit(_ amount: Int, to account: TimedAccount, at context: ApplyContext)
        -> TimedAccount
    {
        var account: TimedAccount = account
        let due: GroupTime? = account.deadline(amongFirst: kindCount(context.hasMigrated))
        account.cents = due ?? .never <= context.time ? -1 : account.cents + amount
        account.ends[amount < FirstLedger.largeAmount ? 0 : 1] = context.time + .milliseconds(300)
        return account
    }
}

protocol ExpiringSource: TimedSource {
    static var expiryMigration: String { get }
}

extension ExpiringSource {
    static var expiryMigration: String { "" }
}

extension Ledger: ExpiringStateMachine where Source: ExpiringSource {
    static var expiryMigration: String { Source.expiryMigration }

    static func deadline(of account: TimedAccount) -> GroupTime? { account.ends[0] }

    static func deadline(of account: TimedAccount, at context: DeadlineContext) -> GroupTime? {
        account.deadline(amongFirst: Source.kindCount(context.hasMigrated))
    }

    mutating func expire(_ key: String, at context: ApplyContext) {
        guard var account = records[key] else { return }
        for kind in 0..<Source.kindCount(context.hasMigrated)
        where account.ends[kind] ?? .never <= context.time {
            account.ends[kind] = nil
        }
        account.expiryCount += 1
        records[key] = account
    }
}
