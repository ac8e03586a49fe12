import KraftRouting

/// The storage of a `RecordStateMachine`. Kraft sees each access to its `Records`, so this storage can judge
/// and undo a command, note changes for feeds, convert records in a migration, and let them expire.
///
/// This file has the queries, migrations and parts. The extensions have batches, deadlines and transactions.
///
/// `@unchecked Sendable`: nothing in it changes.
final class RecordKeyStorage<Machine: RecordStateMachine>: KeyStorage, @unchecked Sendable {
    /// How many records one entry converts. Part of the format.
    private static var conversionLimit: Int { 500 }

    let forms: RecordForms = Machine.recordForms
    /// Nil unless the machine is an `ExpiringStateMachine`.
    let expiry: RecordExpiry.Rule? = Machine.traits.expiring.map { RecordExpiry.rule(of: $0) }
    /// False for Kraft's own machines, which no audit judges.
    let queriesLeaveFootprints: Bool = Machine.traits.builtIn == nil
    /// Whether a program's own code encodes or decodes the records, so that decoding one may fail.
    let hasCustomValues: Bool

    init() { hasCustomValues = queriesLeaveFootprints && forms.hasCustomValues }

    /// The form in which a group at this step stores records; nil if the machine converts none.
    func target(at step: Int) -> (forms: RecordForms, form: Int)? {
        forms.newest > 0 ? (forms, Machine.recordForm(at: step)) : nil
    }

    /// Lends the machine's records, which no copy of the machine shares then.
    @inline(__always)
    func withOwnRecords(of machine: inout Machine, _ change: (RecordStorage) -> Void) {
        RecordStorage.makeUnique(&machine.records.storage)
        change(machine.records.storage)
    }

    // MARK: Queries

    func visitRecords(
        in interval: KeyInterval, of machine: Machine, _ visit: FollowableState.RecordVisitor
    ) {
        let tree: RecordTree = machine.records.table.copy()
        var value = ByteWriter()
        tree.visit(from: tree.location(of: interval.start)) { record in
            guard interval.contains(record.key) else { return false }
            value.removeAll()
            record.encodeValue(into: &value)
            return value.bytes.withUnsafeBytes { visit(record.key, $0, nil) }
        }
    }

    // MARK: Migrations

    func valueKind(at step: Int) -> String? {
        ValueKind.name(of: forms.type(of: Machine.recordForm(at: step)))
    }

    func migrationState(of machine: Machine, _ state: KeyedGroupState) -> MigrationState {
        state.program.migrationState
    }

    func rehearse(upTo step: Int, isInKeyspace: Bool, in machine: Machine, _ state: KeyedGroupState)
        -> MigrationOutcome
    {
        // The program sees converted values, so all other records have passed the conversions.
        var copy: Machine = machine
        recoverUnreadable(in: &copy)
        return MigrationOutcome(step: step, hasAdmitted: state.program.unconverted != nil)
    }

    func migrate(
        to step: Int, at time: GroupTime, in machine: inout Machine, _ state: inout KeyedGroupState
    ) {
        take(step, in: &machine, &state)
    }

    /// Takes a step unless it has been taken, and converts some of the records that wait.
    private func take(_ step: Int, in machine: inout Machine, _ state: inout KeyedGroupState) {
        state.migrationEntryCount += 1
        let earlierForm: Int? = target(at: state.program.step)?.form
        if state.program.advance(to: step, of: Machine.self) {
            recoverUnreadable(in: &machine)
            resetDeadlines(in: &machine, &state)
        }
        let step: Int = state.program.step
        state.program.recordKind = valueKind(at: step)
        // Another form begins the conversion again, at the first key.
        guard let start = target(at: step)?.form == earlierForm ? state.program.unconverted : []
        else { return }
        state.program.unconverted = convert(
            &machine, at: step, from: start, limit: Self.conversionLimit)
    }

    /// See `RecordForms.convert`.
    @discardableResult
    private func convert(
        _ machine: inout Machine, at step: Int, from start: [UInt8] = [], limit: Int = .max
    ) -> [UInt8]? {
        guard let form = target(at: step)?.form else { return nil }
        let next: [UInt8]? = forms.convert(
            &machine.records.table, to: form, from: start, limit: limit)
        // The program sees the same values as before, so feeds get no change.
        if let tracker = machine.records.storage.tracker { tracker.begin(&machine.records.storage) }
        return next
    }

    func unreadableKey(in machine: Machine) -> [UInt8]? {
        machine.records.storage.unreadable.all.first?.key
    }

    func setAside(_ keys: [[UInt8]], in machine: inout Machine, _ state: inout KeyedGroupState) {
        // Only footprints refuse the calls on such records.
        guard state.isInJudgedBatch else { return }
        state.program.checksWrites = true
        withOwnRecords(of: &machine) { $0.setAside(keys, forms) }
    }

    private func recoverUnreadable(in machine: inout Machine) {
        guard unreadableKey(in: machine) != nil else { return }
        withOwnRecords(of: &machine) { $0.recoverUnreadable(forms) }
    }

    // MARK: Parts

    func adopt(_ machine: inout Machine) { convert(&machine, at: 0) }

    func refresh(_ machine: inout Machine, _ state: inout KeyedGroupState) {
        watch(&machine)
        updateNextExpiry(in: &machine, &state)
    }

    /// Marks the machine's records as those that `Footprint`s are about.
    func watch(_ machine: inout Machine) {
        guard queriesLeaveFootprints, !machine.records.storage.isWatched else { return }
        withOwnRecords(of: &machine) { $0.isWatched = true }
    }

    func absorb(
        _ part: Machine, _ partState: KeyedGroupState, into machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        if partState.program.step > state.program.step {
            take(partState.program.step, in: &machine, &state)
        }
        if unreadableKey(in: part) != nil { state.program.checksWrites = true }
        var arriving: Machine = part
        convert(&arriving, at: state.program.step)
        machine.absorb(arriving)
        if partState.program.step < state.program.step { resetDeadlines(in: &machine, &state) }
    }

    func discard(_ interval: KeyInterval, _ part: KeyPart, limit: Int, in machine: inout Machine)
        -> Bool
    {
        let keys: [[UInt8]] = machine.records.storage.firstKeys(in: interval, limit: limit)
        // Only the whole part has the records that are set aside.
        _ = machine.split(off: keys.count < limit ? part : KeyPart(only: keys))
        return keys.count < limit
    }

    func postpone(
        by span: Duration, within owned: KeyPart?, in machine: inout Machine,
        _ state: inout KeyedGroupState
    ) {
        let step: Int = state.program.step
        postpone(&machine, by: span, within: owned, locks: state.admission.transactions, at: step)
        machine.postponeLocks(in: &state.admission.transactions, by: span) { key, copy in
            // The commit must write no key that it hasn't locked.
            let locked: KeyPart? = owned.map { _ in KeyPart(only: [key.bytes]) }
            postpone(&copy, by: span, within: locked, locks: nil, at: step)
        }
    }

    /// The program's `postpone` can neither wait nor be refused, so its writes outside `owned` are undone.
    private func postpone(
        _ machine: inout Machine, by span: Duration, within owned: KeyPart?,
        locks: TransactionTable?, at step: Int
    ) {
        withOwnRecords(of: &machine) { $0.mayHaveStaleHashes = true }
        guard let owned, owned.canLookUpKeys else {
            _ = machine.catchUp(by: span)
            return
        }
        let log = RecordUndoLog()
        defer { log.end() }
        log.target = target(at: step)
        log.begin(&machine.records.storage)
        _ = machine.catchUp(by: span)
        log.undoWrites(outside: owned, locks: locks, &machine.records.storage)
        log.settle(&machine.records.storage, as: .unjudged)
    }
}

extension RecordStorage {
    fileprivate func firstKeys(in interval: KeyInterval, limit: Int) -> [[UInt8]] {
        var keys: [[UInt8]] = []
        tree.visit(from: tree.location(of: interval.start)) { record in
            guard interval.contains(record.key) else { return false }
            keys.append(Array(record.key))
            return keys.count < limit
        }
        return keys
    }
}
