/// A wrapped state machine, as the `Migrator` sees it. Use it where `apply` runs.
package protocol MigratingState: StateMachine {
    /// The steps after step 0 that this program knows.
    static var migrationSteps: [MigrationStep] { get }

    var migrationState: MigrationState { get }

    /// How many entries have migrated this copy of the state since it was restored.
    var migrationEntryCount: Int { get }

    /// Whether the last entry has put its step off until transactions have released their keys.
    var awaitsLocks: Bool { get }

    /// Finds out what the entries up to this step would do, and changes nothing.
    func rehearse(upTo step: Int, isInKeyspace: Bool) -> MigrationOutcome
}

/// What nodes tell each other about a migration.
package struct MigrationStep: Hashable, Sendable, Codable {
    package var name: String
    /// A hash of all steps up to this one, and in SQL of the first schema.
    package var fingerprint: Int64
    /// True if the step stands in for an earlier one, and otherwise nil, which isn't encoded.
    fileprivate var isReplacement: Bool?

    package init(name: String, fingerprint: Int64, isReplacement: Bool = false) {
        (self.name, self.fingerprint) = (name, fingerprint)
        self.isReplacement = isReplacement ? true : nil
    }
}

extension [MigrationStep] {
    /// The step that a group takes next on its way to a later step. A group goes straight to the last
    /// replacement, so that it never runs a step that has been replaced.
    package func step(after step: Int, towards target: Int) -> Int {
        (self[step..<target].lastIndex { $0.isReplacement == true } ?? step) + 1
    }
}

/// How far a replica has migrated.
package struct MigrationState: Hashable, Sendable, Codable {
    package var step: Int
    /// Whether some keys may have rows or records of another step.
    package var hasWaitingRows: Bool

    package init(step: Int, hasWaitingRows: Bool) {
        (self.step, self.hasWaitingRows) = (step, hasWaitingRows)
    }

    /// Whether all rows have reached this step.
    package func hasReached(_ target: Int) -> Bool { step >= target && !hasWaitingRows }
}

/// What came of an attempt to migrate.
package struct MigrationOutcome: Sendable {
    /// The step that the group has reached.
    package var step: Int
    /// Whether rows or records that were waiting have caught up.
    package var hasAdmitted: Bool
    /// Why some rows keep their step.
    package var failure: String?

    package init(step: Int, hasAdmitted: Bool) {
        (self.step, self.hasAdmitted) = (step, hasAdmitted)
    }
}

/// The log entry that migrates a group: `TransactionMark`, the byte 64, the step's number (4 bytes)
/// and its fingerprint (8 bytes).
package enum MigrationCommand {
    private static let tag: UInt8 = 64

    package static func bytes(step: Int, of steps: [MigrationStep]) -> [UInt8] {
        var writer: ByteWriter = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(tag)
        writer.write(UInt32(step))
        writer.write(steps[step - 1].fingerprint)
        return writer.bytes
    }

    /// Nil for any other command, and for a step that the program doesn't know.
    static func step(in command: UnsafeRawBufferPointer, for machine: (some StateMachine).Type)
        -> Int?
    {
        var reader: ByteReader = ByteReader(command)
        guard reader.skipTransactionMark(), (try? reader.read(UInt8.self)) == tag,
            case let steps = machine.declaredSteps,
            let step = try? Int(reader.read(UInt32.self)), steps.indices.contains(step - 1)
        else { return nil }
        return command.elementsEqual(bytes(step: step, of: steps)) ? step : nil
    }
}
