/// Tracks how far one replica has migrated, so that the `Migrator` knows when its leader must rehearse again.
struct MigrationTracker {
    /// What a machine tells about itself: see `MigratingState`.
    struct Reading: Sendable {
        let state: MigrationState
        let entryCount: Int
        let awaitsLocks: Bool
        /// A step that runs out of room stops its replica, and the next leader would follow.
        let lackOfRoom: String?

        init(_ machine: any MigratingState, stepCount: Int) {
            (state, entryCount) = (machine.migrationState, machine.migrationEntryCount)
            awaitsLocks = machine.awaitsLocks
            lackOfRoom =
                state.hasReached(stepCount)
                ? nil : machine.tables?.lackOfRoom()
        }
    }

    /// What a rehearsal is about. Its result doesn't count for other steps or keys.
    struct Scope: Equatable {
        var target: Int
        var part: KeyPart?
    }

    /// What changes when a look at the group isn't in vain.
    struct Progress: Equatable {
        let step: Int
        let rehearsedStep: Int
        let hasFailed: Bool
        let isFinished: Bool
    }

    /// A step that has failed is tried again after this time, or after `retryFactor` times as long as
    /// the attempt has held its group up.
    private static let (retryPause, retryFactor): (Nanoseconds, UInt64) = (.seconds(2), 20)
    /// A step that has passed is tried again after this time if it still waits for other groups.
    private static let rehearsalLifetime: Nanoseconds = .seconds(60)

    let name: GroupName
    /// The applied index at which `state` was read.
    var index: LogIndex = .zero
    private(set) var state: MigrationState
    /// A snapshot from this index on has all the steps that the replica has taken.
    private(set) var migratedIndex: LogIndex = .zero
    /// Whether the replica has taken all steps, and has such a snapshot.
    var isFinished: Bool = false
    /// Whether the replica has nothing to do until it applies an entry, or leads.
    var awaitsLeader: Bool = false
    private(set) var failure: String?

    /// See `MigratingState.migrationEntryCount`.
    private var entryCount: Int = 0
    /// When the last entry of a migration was seen, if it has left `state` as it was.
    private var idleEntryTime: Instant?
    private var rehearsal: (scope: Scope, step: Int, expiry: Instant)?
    private var nextAttempt: Instant = .zero

    init(name: GroupName, state: MigrationState) { (self.name, self.state) = (name, state) }

    var target: Int? { rehearsal?.scope.target }
    /// Whether the last entry of a migration has left the state as it was.
    var endsInIdleEntry: Bool { idleEntryTime != nil }
    var progress: Progress {
        Progress(
            step: state.step, rehearsedStep: rehearsal?.step ?? state.step,
            hasFailed: failure != nil, isFinished: isFinished)
    }

    mutating func update(_ found: Reading, at applied: LogIndex, now: Instant) {
        guard found.state != state || found.entryCount != entryCount else { return }
        let isOnItsWay: Bool = found.awaitsLocks || found.state.step > state.step
        if !isOnItsWay || found.state.step >= rehearsal?.step ?? 0 { rehearsal = nil }
        idleEntryTime = found.state == state ? now : nil
        if found.state != state { (failure, nextAttempt) = (nil, .zero) }
        (state, entryCount) = (found.state, found.entryCount)
        migratedIndex = entryCount > 0 ? applied : .zero
    }

    /// Whether the last entry of a migration has failed or was put off, and no other has followed.
    func hasIdleEntry(now: Instant) -> Bool {
        idleEntryTime.map { now - $0 > .seconds(1) } ?? false
    }

    mutating func forgetRehearsal() { (failure, rehearsal, nextAttempt) = (nil, nil, .zero) }

    func isRehearsalDue(for scope: Scope, now: Instant) -> Bool {
        guard let rehearsal else { return now >= nextAttempt }
        return rehearsal.scope.target < scope.target
            || now >= nextAttempt && (rehearsal.scope != scope || now >= rehearsal.expiry)
    }

    /// The last step that the rows of these keys have taken, or are known to pass.
    func rehearsedStep(for part: KeyPart?) -> Int {
        rehearsal.flatMap { $0.scope.part == part ? $0.step : nil } ?? state.step
    }

    /// - Parameter duration: How long the rehearsal has held its group up.
    mutating func rehearsed(
        _ scope: Scope, _ outcome: MigrationOutcome, duration: Nanoseconds, now: Instant
    ) {
        let pause = Nanoseconds(duration.rawValue * MigrationTracker.retryFactor)
        failure = outcome.failure
        nextAttempt = now + (failure == nil ? pause : max(pause, MigrationTracker.retryPause))
        let hasPassed: Bool = failure == nil && outcome.step > state.step
        rehearsal = (
            scope, outcome.step, hasPassed ? now + MigrationTracker.rehearsalLifetime : now
        )
    }

    mutating func refused(because reason: String, now: Instant) {
        (failure, rehearsal, nextAttempt) = (reason, nil, now + MigrationTracker.retryPause)
    }
}
