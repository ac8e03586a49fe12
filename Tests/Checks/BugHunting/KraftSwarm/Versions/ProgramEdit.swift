import KraftControl
import KraftTestKit

/// Two versions of a `Ledger`: a row of the table in docs/reference/program-edits.md.
package struct ProgramEdit: Sendable {
    package enum Kind: String, Sendable { case allowed, declared, mistaken }

    package let name: String
    package let kind: Kind
    let (old, new): (any LedgerSource.Type, any LedgerSource.Type)

    /// Whether the versions differ in `apply`, and haven't declared that.
    var hasSilentRule: Bool { new == SilentLimit.self || new == Storing<LargeFirst>.self }

    /// Whether the earlier version can read the records that the next one writes beside it. If not,
    /// a merge or a snapshot halts an older node until it is upgraded.
    var canShareRecords: Bool { new != Storing<WithFlag>.self }

    /// A version that reads the commands of both. A leader takes a command that only it can decode,
    /// so the logs may end up with commands that neither version can apply in full.
    var bridge: (any LedgerSource.Type)? { new == RequiredNote.self ? OptionalNote.self : nil }

    private init(
        _ name: String, _ kind: Kind, from old: any LedgerSource.Type = FirstLedger.self,
        to new: any LedgerSource.Type
    ) { (self.name, self.kind, self.old, self.new) = (name, kind, old, new) }

    package static let all: [ProgramEdit] = [
        .init("a command gets an optional field", .allowed, to: OptionalNote.self),
        .init("a command gets a required field", .mistaken, to: RequiredNote.self),
        .init("a record gets an optional field", .allowed, to: Storing<WithOwner>.self),
        .init("a record's fields change their order", .allowed, to: Storing<Reordered>.self),
        .init("a record gets a field with a default", .mistaken, to: Storing<WithBonus>.self),
        .init(
            "a record gets a field that its decoder defaults", .allowed, to: Storing<WithFlag>.self),
        .init(
            "`Records<Int>` becomes `Records<Double>`", .mistaken, from: Storing<Int>.self,
            to: Storing<Double>.self),
        .init(
            "a migration converts the records", .declared, from: Storing<Int>.self,
            to: Converting.self),
        .init(
            "a migration removes a field", .declared, from: Storing<WithFax>.self,
            to: RemovingFax.self),
        .init("a reply gets an optional field", .allowed, to: LongerReply.self),
        .init("`apply` gets a rule with a migration", .declared, to: DeclaredLimit.self),
        .init("`apply` gets a rule without one", .mistaken, to: SilentLimit.self),
        .init(
            "`apply` orders a list differently", .mistaken, from: Storing<InOrder>.self,
            to: Storing<LargeFirst>.self),
        .init(
            "records get their first deadlines with `expiryMigration`", .declared,
            from: NoDeadline.self, to: DeclaredDeadline.self),
        .init(
            "`deadline(of:at:)` adds further deadlines with a migration", .declared,
            from: OneDeadline.self, to: SecondDeadline.self),
        .init(
            "`expiryMigration` adds further deadlines", .mistaken, from: OneDeadline.self,
            to: PausedDeadline.self),
        .init(
            "the type is renamed, and keeps its `typeName`", .allowed,
            to: Storing<FirstLedger.Account>.self),
        .init("the `typeName` changes", .mistaken, to: Renamed.self),
    ]
}

// MARK: Commands and replies

private enum OptionalNote: LedgerSource {
    struct Command: Codable, LedgerCommand {
        var account: String, amount: Int, note: String?

        init(_ account: String, _ amount: Int, isEverywhere: Bool) {
            (self.account, self.amount, note) = (account, amount, isEverywhere ? "rent" : nil)
        }
    }
}

private enum RequiredNote: LedgerSource {
    struct Command: Codable, LedgerCommand {
        var account: String, amount: Int, note: String

        init(_ account: String, _ amount: Int, isEverywhere: Bool) {
            (self.account, self.amount, note) = (account, amount, "rent")
        }
    }
}

private enum LongerReply: LedgerSource {
    struct Reply: Codable, LedgerAmount {
        var cents: Int, fee: Int?

        init(cents: Int) { (self.cents, fee) = (cents, 0) }
    }
}

// MARK: Records

private enum Storing<Record: LedgerAmount>: LedgerSource {}

private struct WithOwner: Codable, LedgerAmount {
    var cents: Int, isOpen: Bool, owner: String?

    init(cents: Int) { (self.cents, isOpen) = (cents, true) }
}

private struct Reordered: Codable, LedgerAmount {
    var isOpen: Bool, cents: Int

    init(cents: Int) { (self.cents, isOpen) = (cents, true) }
}

private struct WithBonus: Codable, LedgerAmount {
    var cents: Int, isOpen: Bool
    var bonusPoints: Int = 0

    init(cents: Int) { (self.cents, isOpen) = (cents, true) }
}

private struct WithFlag: Codable, LedgerAmount {
    var cents: Int, isOpen: Bool, isVerified: Bool

    init(cents: Int) { (self.cents, isOpen, isVerified) = (cents, true, false) }

    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        cents = try fields.decode(Int.self, forKey: .cents)
        isOpen = try fields.decode(Bool.self, forKey: .isOpen)
        isVerified = try fields.decodeIfPresent(Bool.self, forKey: .isVerified) ?? false
    }
}

private struct WithFax: Codable, LedgerAmount {
    var cents: Int, isOpen: Bool, fax: String?

    init(cents: Int) { self.init(cents: cents, fax: "555") }
    init(cents: Int, fax: String?) { (self.cents, isOpen, self.fax) = (cents, true, fax) }
}

private enum RemovingFax: LedgerSource {
    static let migrations: [Migration] = [
        Migration(
            "no-fax", convert: { (old: WithFax) in FirstLedger.Account(cents: old.cents) },
            revert: { WithFax(cents: $0.cents, fax: nil) })
    ]
}

extension Int: LedgerAmount {
    init(cents: Int) { self = cents }
    var cents: Int { self }
}

extension Double: LedgerAmount {
    init(cents: Int) { self.init(cents) }
    var cents: Int { Int(exactly: self) ?? -1 }
}

private enum Converting: LedgerSource {
    static let migrations: [Migration] = [
        Migration(
            "accounts", convert: { (cents: Int) in FirstLedger.Account(cents: cents) },
            revert: { $0.cents })
    ]
}

// MARK: Deadlines

private enum NoDeadline: TimedSource {
    typealias Record = TimedAccount
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int { 0 }
}

private enum DeclaredDeadline: ExpiringSource {
    typealias Record = TimedAccount
    static let migrations: [Migration] = [Migration("first")]
    static let expiryMigration: String = "first"
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int { hasMigrated("first") ? 1 : 0 }
}

private enum OneDeadline: ExpiringSource {
    typealias Record = TimedAccount
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int { 1 }
}

private enum SecondDeadline: ExpiringSource {
    typealias Record = TimedAccount
    static let migrations: [Migration] = [Migration("second")]
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int { hasMigrated("second") ? 2 : 1 }
}

private enum PausedDeadline: ExpiringSource {
    typealias Record = TimedAccount
    static let migrations: [Migration] = [Migration("second")]
    static let expiryMigration: String = "second"
    static func kindCount(_ hasMigrated: (String) -> Bool) -> Int { hasMigrated("second") ? 2 : 0 }
}

// MARK: Rules and names

private enum DeclaredLimit: LedgerSource {
    static let migrations: [Migration] = [Migration("limit")]
    static func hasLimit(at context: ApplyContext) -> Bool { context.hasMigrated(to: "limit") }
}

private enum SilentLimit: LedgerSource {
    static func hasLimit(at context: ApplyContext) -> Bool { true }
}

private struct Credit: Codable { var cents: Int }

private struct InOrder: Codable, LedgerAmount {
    var credits: [Credit]
    var cents: Int { credits.reduce(0) { $0 + $1.cents } }

    init(cents: Int) { credits = [Credit(cents: cents)] }
    init(_ credits: [Credit]) { self.credits = credits }
    func adding(_ amount: Int) -> Self { Self(credits + [Credit(cents: amount)]) }
}

private struct LargeFirst: Codable, LedgerAmount {
    var credits: [Credit]
    var cents: Int { InOrder(credits).cents }

    init(cents: Int) { credits = [Credit(cents: cents)] }

    func adding(_ amount: Int) -> Self {
        var account = self
        let index: Int = amount < FirstLedger.largeAmount ? credits.count : 0
        account.credits.insert(Credit(cents: amount), at: index)
        return account
    }
}

private enum Renamed: LedgerSource {
    static let typeName: String = "Book"
}
