/// One named step in the history of a state machine: a changed rule, or another type of record.
///
/// A group takes a step at one entry of its log, once all nodes run a program that knows the step.
/// Only append to a machine's `migrations`. A program that lacks a step that was taken is refused.
public struct Migration: Sendable {
    /// What `ApplyContext.hasMigrated(to:)` and messages call the step.
    public let name: String
    let conversion: RecordConversion?

    /// Creates a step that only changes what `apply` does.
    public init(_ name: String) { (self.name, conversion) = (name, nil) }

    /// Creates a step that converts the records of a `RecordStateMachine` to another type.
    ///
    /// The program sees only values of the later type. Until a group has taken the step, it stores
    /// the earlier type, so that the earlier program can still run. Both functions must be as
    /// deterministic as `apply`.
    ///
    /// - Parameter name: The step's name.
    /// - Parameter convert: Makes a value of the later type.
    /// - Parameter revert: Returns what the earlier program would have stored. Nil refuses the
    ///   command that has written the value.
    public init<Old: BinaryCodable, New: BinaryCodable>(
        _ name: String, convert: @escaping @Sendable (Old) -> New,
        revert: @escaping @Sendable (New) -> Old?
    ) {
        self.name = name
        conversion = RecordConversion(
            name: name, old: Old.self, new: New.self, convert: Migration.erase(convert),
            revert: Migration.erase(revert))
    }

    private static func erase<Input: BinaryCodable, Output: BinaryCodable>(
        _ function: @escaping @Sendable (Input) -> Output?
    ) -> RecordConversion.Function {
        // An optional is `BinaryCodable` too, so it must be unwrapped before it is erased.
        { value in
            guard let input = value as? Input, let output = function(input) else { return .none }
            return .some(output)
        }
    }
}

extension StateMachine {
    public static var migrations: [Migration] { [] }

    /// The steps after step 0 that this program knows.
    package static var declaredSteps: [MigrationStep] {
        if let relational = traits.relational { return relational.migrationSteps }
        var hash = StableHash()
        return migrations.map { migration in
            hash.combine(migration.name)
            hash.combine(migration.conversion != nil)
            return MigrationStep(name: migration.name, fingerprint: Int64(bitPattern: hash.value))
        }
    }

    /// What is wrong with `migrations`; nil if nothing is.
    package static func migrationFault(of make: () -> Self) -> String? {
        let all: [Migration] = migrations
        for (index, step) in all.enumerated()
        where all[..<index].contains(where: { $0.name == step.name }) {
            return "two migrations have the name '\(step.name)'"
        }
        let conversions: [RecordConversion] = all.compactMap(\.conversion)
        guard let first = conversions.first else { return nil }
        guard let machine = traits.records?.recast(make()), machine.storesRecordForms else {
            return "the migration '\(first.name)' converts records, which takes a "
                + "RecordStateMachine with the default snapshot and restore"
        }
        return machine.conversionFault
    }
}

/// How many of which machine's migrations a group has taken. It holds no reference, so that an
/// `ApplyContext` stays trivial to copy.
@usableFromInline
package struct MigrationStage: Hashable, Sendable {
    /// A class, because its type takes one word.
    @usableFromInline class List {
        class var migrations: [Migration] { [] }
    }

    private final class MachineList<Machine: StateMachine>: List {
        override class var migrations: [Migration] { Machine.migrations }
    }

    @usableFromInline var list: List.Type?
    @usableFromInline package var step: Int

    /// For a machine without migrations.
    @inlinable package init() { (list, step) = (nil, 0) }

    package init<Machine: StateMachine>(_ step: Int = 0, of _: Machine.Type) {
        (list, self.step) = (MachineList<Machine>.self, step)
    }

    func hasMigrated(to name: String) -> Bool {
        guard let list else { return false }
        guard let index = list.migrations.firstIndex(where: { $0.name == name }) else {
            preconditionFailure("the state machine has no migration '\(name)'")
        }
        return index < step
    }

    @usableFromInline package static func == (a: Self, b: Self) -> Bool { a.step == b.step }
    @usableFromInline package func hash(into hasher: inout Hasher) { hasher.combine(step) }
}

extension ApplyContext {
    /// Whether the group took the migration with this name before this entry. Traps if the machine's
    /// `migrations` lack the name.
    public func hasMigrated(to name: String) -> Bool { stage.hasMigrated(to: name) }

    /// The same context after all of a machine's migrations, to call `apply` in a test.
    public func migrated<Machine: StateMachine>(_ machine: Machine.Type) -> ApplyContext {
        at(MigrationStage(machine.migrations.count, of: machine))
    }

    @inlinable package func at(_ stage: MigrationStage) -> ApplyContext {
        var context: ApplyContext = self
        context.stage = stage
        return context
    }
}
