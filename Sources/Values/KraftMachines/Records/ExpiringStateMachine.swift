/// A `RecordStateMachine` whose records can have deadlines. Kraft finds the next one without a scan, and
/// no fresh read or command sees a record after its deadline.
///
/// ```swift
/// struct Holds: ExpiringStateMachine {
///     var records = Records<GroupTime>()
///
///     static func key(of seat: String) -> String { seat }
///     mutating func apply(_ seat: String, at context: ApplyContext) -> Bool {
///         guard records[seat] == nil else { return false }
///         records[seat] = context.time + .seconds(30)
///         return true
///     }
///     func answer(_ seat: String) -> Bool { records[seat] != nil }
///
///     static func deadline(of end: GroupTime) -> GroupTime? { end }
///     mutating func expire(_ seat: String, at context: ApplyContext) { records[seat] = nil }
/// }
/// ```
public protocol ExpiringStateMachine: RecordStateMachine {
    /// When a record is due; nil for never. It must be cheap, and depend on the value alone.
    static func deadline(of value: RecordValue) -> GroupTime?

    /// When a record is due, for a program whose deadlines change with a migration. Kraft calls only this
    /// function, and by default it calls `deadline(of:)`. At the step, stored records get their deadlines anew.
    static func deadline(of value: RecordValue, at context: DeadlineContext) -> GroupTime?

    /// Runs like a command on a record that is due. It must delete the record, or give it a later deadline
    /// or none. If it doesn't, or if it throws, it is undone and retried, and health names the key.
    /// Meanwhile, calls that would read the record are refused.
    mutating func expire(_ key: CommandKey, at context: ApplyContext) throws

    /// The migration before which nothing expires, for a program whose earlier version has no deadlines
    /// at all. Empty by default, which means none.
    static var expiryMigration: String { get }
}

extension ExpiringStateMachine {
    // Not optional: `static let expiryMigration = "name"` would compile, and be ignored.
    public static var expiryMigration: String { "" }

    @inlinable
    public static func deadline(of value: RecordValue, at context: DeadlineContext) -> GroupTime? {
        deadline(of: value)
    }

    /// Why records can't expire; nil if they can.
    package static var expiryFault: String? {
        let name: String = expiryMigration
        if !name.isEmpty, !migrations.contains(where: { $0.name == name }) {
            return "expiryMigration is '\(name)', but no migration has that name"
        }
        let hasPlainKeys: Bool = CommandKey.self == String.self || CommandKey.self == [UInt8].self
        return hasPlainKeys ? nil : "records expire only if their keys are String or [UInt8]"
    }

    /// Why this program can't follow one that has let records expire; nil if it can.
    ///
    /// Only a migration that was appended since is a fault. Groups may be long past one that the earlier
    /// program knew, and then it doesn't matter whether `expiryMigration` names it.
    ///
    /// - Parameter earlier: That program's `MachineTraits.expiryMark`.
    package static func expiryFault(after earlier: Int64) -> String? {
        let marks: [Int64] = [0] + declaredSteps.map(\.fingerprint)
        guard marks.prefix(RecordExpiry.rule(of: self).firstStep).contains(earlier) else {
            return nil
        }
        return "the earlier program lets records expire, and expiryMigration would stop that until "
            + "'\(expiryMigration)' is taken: leave expiryMigration as it was, and ask "
            + "context.hasMigrated(to: \"\(expiryMigration)\") in deadline(of:at:)"
    }
}

/// What a record's deadline may depend on, besides the record's value.
public struct DeadlineContext: Sendable {
    let stage: MigrationStage

    /// Whether the group has taken the migration with this name. Traps if the machine's `migrations` lack
    /// the name.
    public func hasMigrated(to name: String) -> Bool { stage.hasMigrated(to: name) }
}

/// Gives the deadlines that records have at one step of the migrations.
struct DeadlineRule {
    let type: RecordExpiry.Type
    let stage: MigrationStage

    @inline(__always)
    func deadline(of value: UnsafeRawPointer) -> GroupTime { type.deadline(of: value, at: stage) }
}

/// Calls an `ExpiringStateMachine` from code that doesn't know its type. Like `PageValues`, it has no
/// instances, and each raw pointer must point to the subclass's type.
class RecordExpiry {
    typealias Rule = (type: RecordExpiry.Type, firstStep: Int)

    static func rule<Machine: ExpiringStateMachine>(of _: Machine.Type) -> Rule {
        let index: Int? = Machine.migrations.firstIndex { $0.name == Machine.expiryMigration }
        return (MachineExpiry<Machine>.self, index.map { $0 + 1 } ?? 0)
    }

    class func deadline(of value: UnsafeRawPointer, at stage: MigrationStage) -> GroupTime {
        preconditionFailure("abstract")
    }

    class func expire(_ key: [UInt8], in machine: UnsafeMutableRawPointer, at context: ApplyContext)
        throws
    {
        preconditionFailure("abstract")
    }
}

private final class MachineExpiry<Machine: ExpiringStateMachine>: RecordExpiry {
    override class func deadline(of value: UnsafeRawPointer, at stage: MigrationStage) -> GroupTime
    {
        Machine.deadline(
            of: value.assumingMemoryBound(to: Machine.RecordValue.self).pointee,
            at: DeadlineContext(stage: stage)) ?? .never
    }

    override class func expire(
        _ key: [UInt8], in machine: UnsafeMutableRawPointer, at context: ApplyContext
    ) throws {
        let isText: Bool = Machine.CommandKey.self == String.self
        guard
            let typed = isText
                ? String(validating: key, as: UTF8.self) as? Machine.CommandKey
                : key as? Machine.CommandKey
        else { throw KraftError(.badRequest, "the key is no \(Machine.CommandKey.self)") }
        try machine.assumingMemoryBound(to: Machine.self).pointee.expire(typed, at: context)
    }
}
