import KraftRouting

/// Does for `TransactionalMachine` all that depends on how a keyed machine stores its keys.
///
/// Locks and the commit protocol are the same for all machines. But a transaction's commands must be tried
/// without an effect, and committed later, and each kind of storage has its own cheap way to do that:
///
/// | storage | for | a lock has |
/// | --- | --- | --- |
/// | `RecordKeyStorage` | a `RecordStateMachine` | the key's next record |
/// | `SQLKeyStorage` | a `RelationalStateMachine` | the commands to run again, or a patch of the rows |
/// | `PlainKeyStorage` | any other `KeyedStateMachine` | a snapshot of the key's next state |
///
/// A storage has only constants, because the copies of a wrapper share it. Each call passes the group's
/// machine and its `KeyedGroupState`.
protocol KeyStorage<Machine>: AnyObject, Sendable {
    associatedtype Machine: KeyedStateMachine

    // MARK: Commands and deadlines

    /// See `FollowableState`. It passes the entries that need checks to the group's `apply`.
    func apply(
        _ batch: CommittedBatch, after advance: ApplyContext?, auditing ownership: KeyOwnership?,
        to group: inout TransactionalMachine<Machine>, replies: inout ReplyBuffer,
        noting log: ChangeLog)

    /// The audit to which the machine reports by itself, if it does.
    func audit(of machine: Machine) -> KeyAudit?

    /// Calls the machine's `advance`, and doesn't judge the run.
    func advance(_ machine: inout Machine, at context: ApplyContext)

    /// The keys that must expire before a call at this time may touch them; nil if none can.
    func dueKeys(at time: GroupTime, in machine: Machine, _ state: KeyedGroupState) -> DueKeys?

    /// The first of these records in a range of keys.
    func first(of overdue: OverdueRecords, in range: KeyInterval, of machine: Machine)
        -> OverdueRecords.Found?

    /// Runs an encoded command without an effect, and returns the keys that it has used besides its own.
    /// Nil if the storage can't tell.
    func rehearse(
        _ command: [UInt8], at context: ApplyContext, in machine: Machine, _ state: KeyedGroupState
    ) -> KeySet?

    /// Runs encoded commands twice without an effect. Nil if the results agree, or the storage can't do that.
    ///
    /// - Parameter mayRepeat: Is asked before a second run. False ends the trial.
    func trial(
        of commands: [[UInt8]], at context: ApplyContext, in machine: Machine,
        _ state: KeyedGroupState, mayRepeat: () -> Bool
    ) -> TrialFinding?

    // MARK: Queries

    /// Whether a `FootprintRecorder` sees which keys a query without a key uses.
    var queriesLeaveFootprints: Bool { get }

    /// Is called before a query whose footprint is judged by these keys.
    func willAnswerQuery(in machine: Machine, owning owned: KeyPart?)

    /// See `FollowableState`.
    func visitRecords(
        in interval: KeyInterval, of machine: Machine, _ visit: FollowableState.RecordVisitor)

    // MARK: Transactions

    /// Whether an audit sees what a transaction's commands write. If not, each counts as writing its key.
    func auditsTransactions(under partitionKey: PartitionKey) -> Bool

    /// See `TransactionalState`.
    func attempt(
        _ share: Transaction, at context: ApplyContext, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) -> Result<TransactionResult, TransactionReply>

    /// See `TransactionalState`.
    func performIfCertain(
        _ share: Transaction, at context: ApplyContext, in machine: Machine,
        _ state: inout KeyedGroupState
    ) -> [[UInt8]]?

    /// Writes what `attempt` has computed. There is at least one change, and each has an effect.
    func commit(
        _ changes: [TransactionResult.Change], in machine: inout Machine,
        _ state: inout KeyedGroupState)

    /// Is called after each step of the commit protocol that was admitted.
    func didApply(
        _ step: TransactionCommand, _ reply: TransactionReply, at context: ApplyContext,
        in machine: inout Machine, _ state: inout KeyedGroupState)

    /// Whether `commit` can read these effects of restored locks. It would trap otherwise.
    func canCommit(_ effects: [TransactionTable.Effect], in machine: inout Machine) -> Bool

    // MARK: Migrations

    /// The `ValueKind` of the values at this step; nil if the storage doesn't know their type.
    func valueKind(at step: Int) -> String?

    func migrationState(of machine: Machine, _ state: KeyedGroupState) -> MigrationState

    /// See `MigratingState`.
    func rehearse(upTo step: Int, isInKeyspace: Bool, in machine: Machine, _ state: KeyedGroupState)
        -> MigrationOutcome

    /// Applies a migration's entry, which may take the step, go on with it, or put it off.
    func migrate(
        to step: Int, at time: GroupTime, in machine: inout Machine, _ state: inout KeyedGroupState)

    /// Migrates those of an attempt's former keys that had kept an earlier step. Returns whether there were any.
    func migrate(unlocked keys: [KeyBytes], in machine: Machine, _ state: KeyedGroupState) -> Bool

    /// The first key that was set aside because its value can't be decoded.
    func unreadableKey(in machine: Machine) -> [UInt8]?

    /// Applies `KeyRuleEntry.setAside`.
    func setAside(_ keys: [[UInt8]], in machine: inout Machine, _ state: inout KeyedGroupState)

    // MARK: Parts

    /// Takes over a machine that the program has made, and may have filled.
    func adopt(_ machine: inout Machine)

    /// Brings `StorageCache` up to date. Call it after keys or locks have changed in another way than by
    /// a command.
    func refresh(_ machine: inout Machine, _ state: inout KeyedGroupState)

    /// Adds the keys of another group's machine. The side with the earlier step migrates first.
    func absorb(
        _ part: Machine, _ partState: KeyedGroupState, into machine: inout Machine,
        _ state: inout KeyedGroupState)

    /// Deletes the first `limit` keys of a range, or more if they can't be listed.
    ///
    /// - Parameter part: The same keys as `interval`.
    /// - Returns: Whether no key is left.
    func discard(_ interval: KeyInterval, _ part: KeyPart, limit: Int, in machine: inout Machine)
        -> Bool

    /// Shifts the times in the machine, and in what its locks will write. See `MachineWrapper`.
    func postpone(
        by span: Duration, within owned: KeyPart?, in machine: inout Machine,
        _ state: inout KeyedGroupState)
}

/// Each of these is for an ability that only one storage has.
extension KeyStorage {
    // Only SQL.
    func audit(of machine: Machine) -> KeyAudit? { nil }
    func willAnswerQuery(in machine: Machine, owning owned: KeyPart?) {}
    func performIfCertain(
        _ share: Transaction, at context: ApplyContext, in machine: Machine,
        _ state: inout KeyedGroupState
    ) -> [[UInt8]]? { nil }
    func migrate(unlocked keys: [KeyBytes], in machine: Machine, _ state: KeyedGroupState) -> Bool {
        false
    }

    // Only records.
    func dueKeys(at time: GroupTime, in machine: Machine, _ state: KeyedGroupState) -> DueKeys? {
        nil
    }
    func first(of overdue: OverdueRecords, in range: KeyInterval, of machine: Machine)
        -> OverdueRecords.Found?
    { nil }
    func rehearse(
        _ command: [UInt8], at context: ApplyContext, in machine: Machine, _ state: KeyedGroupState
    ) -> KeySet? { nil }
    var queriesLeaveFootprints: Bool { false }
    func valueKind(at step: Int) -> String? { nil }
    func unreadableKey(in machine: Machine) -> [UInt8]? { nil }
    func setAside(_ keys: [[UInt8]], in machine: inout Machine, _ state: inout KeyedGroupState) {}
    func adopt(_ machine: inout Machine) {}
    func refresh(_ machine: inout Machine, _ state: inout KeyedGroupState) {}
}

/// What a storage remembers about one group, to save work. It isn't replicated.
struct StorageCache {
    /// When the next record expires.
    var nextExpiry: GroupTime?
    /// Set once the machine was seen to apply batches as `RecordStateMachine` does by default.
    var hasDefaultBatch: Bool = false
    /// Set once a machine with a partition key was seen to have a batch of its own.
    var avoidsOwnBatch: Bool = false
    /// Whether it also splits, absorbs and saves its records in the default way. Nil until the first transaction.
    var hasDefaultParts: Bool?
    /// What the commands of the current step have used. Set only during a step in partitions.
    var attemptAudit: KeyAudit?
}

extension KeyedStateMachine {
    static func makeStorage() -> any KeyStorage<Self> {
        func ofRecords<Machine: RecordStateMachine>(_: Machine.Type) -> AnyObject {
            RecordKeyStorage<Machine>()
        }
        func ofTables<Machine: RelationalStateMachine>(_: Machine.Type) -> AnyObject {
            SQLKeyStorage<Machine>()
        }
        let made: AnyObject? =
            traits.records.map { ofRecords($0) } ?? traits.relational.map { ofTables($0) }
        guard let made else { return PlainKeyStorage<Self>() }
        guard let storage = made as? any KeyStorage<Self> else {
            preconditionFailure("these are the traits of another machine")
        }
        return storage
    }
}
