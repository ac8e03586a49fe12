import KraftRouting

/// A state machine whose rows are in a database with a schema, such as `SQLiteMachine`.
///
/// Copying a key's rows may cost far more than a command. So a transaction tries its commands and
/// rolls them back, and runs them again at its commit. The schema changes in numbered *steps*, and
/// step 0 is the first schema. The rows of a locked key keep their step, so that the second run does
/// what the first did. Commands that use other keys don't run again: the commit applies a *patch*
/// with the rows that they have changed.
///
/// All methods run where `apply` does. An error of the disk sets the machine's `failure`.
package protocol RelationalStateMachine: AnyObject, KeyedStateMachine, CustomFingerprinting {
    /// The steps after step 0 that this program knows.
    static var migrationSteps: [MigrationStep] { get }

    /// The version of this process's SQLite, as `sqlite3_libversion_number` returns it.
    static var libraryVersionNumber: UInt32 { get }

    /// Throws if the schema or a step is wrong, or if one of these folders has a schema that this
    /// program doesn't know. It blocks, and changes no folder.
    @discardableResult
    static func check(folders: [String]) throws -> SchemaFindings

    /// Ends the queries that follow as soon as `isAbandoned` returns true. Nil lets them run on.
    func interruptQueries(when isAbandoned: (@Sendable () -> Bool)?)

    /// The keys by which the queries that follow are judged, so that their footprints can be narrowed to those.
    /// Nil leaves them as wide as the first limit of each key makes them.
    var queriedKeys: KeyPart? { get set }

    /// A closure that answers a query once, on any thread, from the present rows. Nil unless those are persisted.
    func detach(query: any Sendable, isAbandoned: @escaping @Sendable () -> Bool) -> (
        @Sendable () -> any Sendable
    )?

    /// Where temporary files go. A machine that is opened has its own folder, and hands it on to its parts.
    /// A node sets this for a machine that it never opens, such as one that reads a backup.
    var scratchFolder: String? { get set }

    // MARK: Jobs

    /// Sets the keys that the next job may write, because a statement could touch any row. Nil if the group
    /// belongs to no keyspace. The node's driver calls this before each job on the machine's worker.
    func confine(to ownership: KeyOwnership?)

    /// Returns and clears what the machine has noted. The driver calls this after each job.
    func takeFindings() -> ConfinementFindings

    // MARK: Migrations

    var migrationState: MigrationState { get }

    /// Takes this step if it is the next one, and brings waiting rows up to the machine's step.
    ///
    /// - Parameter locked: The keys whose rows keep their step.
    @discardableResult
    func migrate(to step: Int, sparing locked: [[UInt8]]) -> MigrationOutcome

    /// Why a step or its rehearsal could run out of room on this node; nil if there is enough.
    func lackOfRoom() -> String?

    /// See `MigratingState.rehearse`. Locked keys are tried too, unless they wait already.
    func rehearse(upTo step: Int, sparing locked: [[UInt8]], isInKeyspace: Bool) -> MigrationOutcome

    /// Whether a key's rows are at another step than the machine.
    func isWaiting(_ key: [UInt8]) -> Bool

    /// Brings the rows of keys that a transaction has released up to the machine's step.
    ///
    /// - Returns: Whether any of them had waited at an earlier step, and has now migrated.
    @discardableResult
    func release(_ keys: [[UInt8]], sparing locked: @autoclosure () -> [[UInt8]]) -> Bool

    /// Like `SplittableStateMachine.absorb`, with the locked keys of this machine and of the part.
    func absorb(_ part: Self, sparing own: [[UInt8]], and others: [[UInt8]])

    // MARK: Transactions

    /// Judges the commands of batches. Nil unless the machine's `KeyOwnership` asks for that.
    var audit: KeyAudit? { get }

    /// Executes all commands or none, and returns their replies.
    ///
    /// - Parameter isKept: Is asked once all have succeeded. False rolls them back.
    func execute(_ steps: [Transaction.Step], at context: ApplyContext, isKept: () -> Bool)
        -> Result<[[UInt8]], TransactionReply>

    /// See `KeyStorage.trial`.
    func trial(of commands: [[UInt8]], at context: ApplyContext, mayRepeat: () -> Bool)
        -> TrialFinding?

    /// The keys that commands of the last `execute` have written besides their own, in ascending order.
    /// Only a partition key allows any.
    var furtherWrites: [[UInt8]] { get }

    /// Executes a command again that `execute` has tried in the same context.
    func redo(_ command: UnsafeRawBufferPointer, at context: ApplyContext)

    /// Tries the commands, and returns a patch for each of these keys. It reads all their rows twice.
    /// A patch begins with `TransactionMark`.
    func patches(of keys: [[UInt8]], by steps: [Transaction.Step], at context: ApplyContext)
        -> Result<[[UInt8]], TransactionReply>

    /// The key's rows must not have changed since the patch was made.
    func apply(patch: UnsafeRawBufferPointer, to key: [UInt8])

    /// Deletes all rows of these keys.
    func discard(_ keys: [[UInt8]])

    // MARK: Feeds

    /// Notes the keys whose rows have changed since the last call. Their values are empty.
    func noteChanges(in log: ChangeLog)

    /// Visits the keys that have rows, in order, until `visit` returns false.
    func visitKeys(in interval: KeyInterval, _ visit: (UnsafeRawBufferPointer) -> Bool)
}

/// What a SQL machine has to tell its node.
package struct ConfinementFindings: Sendable {
    /// Messages for the node's log about rows that were in the wrong group.
    package var discarded: [String] = []
    /// Why commands of committed transactions have failed when they were run again.
    package var failedCommits: [String] = []
    /// Whether the machine would get faster, or give much disk space back, if it persisted.
    package var wantsCheckpoint: Bool = false

    package init() {}
}

/// A snapshot that can hash its state, so that a replica on disk is compared off its worker.
package protocol DigestibleSnapshot {
    /// Uses the snapshot up. Nil if it can't be read.
    func digest() -> UInt64?
}

/// What is wrong with a SQL schema that stored groups may have.
package struct SchemaFindings: Sendable {
    /// The parts that do harm without an error. No group is created with them.
    package var faults: [String]
    /// The parts that make the statements fail which use them.
    package var warnings: [String]

    package init(faults: [String], warnings: [String]) {
        (self.faults, self.warnings) = (faults, warnings)
    }
}
