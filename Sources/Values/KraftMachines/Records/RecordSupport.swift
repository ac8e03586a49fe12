import KraftRouting

/// What `TransactionalMachine` does only for a `RecordStateMachine`. This class stands for all other
/// machines.
///
/// `@unchecked Sendable`: nothing in it changes.
class RecordSupport<Machine: StateMachine>: @unchecked Sendable {
    static func make() -> RecordSupport {
        func make<Records: RecordStateMachine>(_: Records.Type) -> RecordSupport? {
            MachineRecordSupport<Records>() as AnyObject as? RecordSupport
        }
        return (Machine.self as? any RecordStateMachine.Type).flatMap { make($0) }
            ?? RecordSupport()
    }

    /// The form in which a group at this step stores records; nil if the machine converts none.
    func target(at step: Int) -> (forms: RecordForms, form: Int)? { nil }

    /// The `ValueKind` of the records at this step.
    func kind(at step: Int) -> String? { nil }

    /// Advances the machine, and stores what it has written in the group's form.
    func advance(_ machine: inout Machine, at context: ApplyContext) {
        machine.advance(at: context)
    }

    /// Whether `target` gives a form.
    var converts: Bool { false }

    /// Whether the machine's queries leave a `Footprint`.
    var isWatched: Bool { false }

    /// See `RecordForms.hasCustomValues`. False for Kraft's own machines.
    var hasCustomValues: Bool { false }

    func storage(of machine: Machine) -> RecordStorage? { nil }
    func withStorage(of machine: inout Machine, _ change: (RecordStorage, RecordForms) -> Void) {}

    /// Marks the machine's records as those that `Footprint`s are about.
    func watch(_ machine: inout Machine) {}

    /// Runs code that can neither wait nor be refused, and undoes its writes outside `owned`.
    func confine(
        _ machine: inout Machine, to owned: KeyPart?, locks: TransactionTable?, at step: Int,
        _ body: (inout Machine) -> Void
    ) { body(&machine) }

    /// See `RecordForms.convert`.
    @discardableResult
    func convert(
        _ machine: inout Machine, at step: Int, from start: [UInt8] = [], limit: Int = .max
    )
        -> [UInt8]?
    { nil }

    /// Ends a command of a transaction. Returns why it is refused, if it has thrown or its record
    /// can't be stored.
    ///
    /// - Parameter original: The group's records; nil before format 7.
    func settle(_ key: [UInt8], in machine: inout Machine, at step: Int, original: RecordStorage?)
        -> CommandRefusal?
    { nil }

    /// Whether the machine has the default `split(off:)` for keys, `absorb`, `snapshot` and `restore` of
    /// `RecordStateMachine`. Only then may a transaction use the three methods below in their place.
    func hasDefaultParts(_ machine: inout Machine) -> Bool { false }

    /// A machine with a copy of the records of these ascending keys.
    func copy(of keys: [KeyBytes], in machine: inout Machine) -> Machine {
        preconditionFailure("abstract")
    }

    /// What a lock holds for a key.
    func packed(_ key: KeyBytes, in machine: Machine) -> [UInt8] { preconditionFailure("abstract") }

    func perform(_ changes: [TransactionResult.Change], in machine: inout Machine) {
        preconditionFailure("abstract")
    }
}

private final class MachineRecordSupport<Machine: RecordStateMachine>: RecordSupport<Machine>,
    @unchecked Sendable
{
    private let forms: RecordForms = Machine.recordForms
    private let isAudited: Bool = TransactionalMachine<Machine>.isAudited
    private let isCustom: Bool = Machine.recordForms.hasCustomValues

    override var converts: Bool { forms.newest > 0 }
    override var isWatched: Bool { isAudited }
    override var hasCustomValues: Bool { isAudited && isCustom }

    override func storage(of machine: Machine) -> RecordStorage? { machine.records.storage }

    override func withStorage(
        of machine: inout Machine, _ change: (RecordStorage, RecordForms) -> Void
    ) {
        RecordStorage.makeUnique(&machine.records.storage)
        change(machine.records.storage, forms)
    }

    override func watch(_ machine: inout Machine) {
        guard isAudited, !machine.records.storage.isWatched else { return }
        RecordStorage.makeUnique(&machine.records.storage)
        machine.records.storage.isWatched = true
    }

    override func confine(
        _ machine: inout Machine, to owned: KeyPart?, locks: TransactionTable?, at step: Int,
        _ body: (inout Machine) -> Void
    ) {
        withStorage(of: &machine) { storage, _ in storage.mayHaveStaleHashes = true }
        guard let owned, owned.canLookUpKeys else { return body(&machine) }
        let log = RecordUndoLog()
        defer { log.end() }
        log.target = target(at: step)
        log.begin(&machine.records.storage)
        body(&machine)
        log.undoWrites(outside: owned, locks: locks, &machine.records.storage)
        log.settle(&machine.records.storage, as: .unjudged)
    }

    override func target(at step: Int) -> (forms: RecordForms, form: Int)? {
        forms.newest > 0 ? (forms, Machine.recordForm(at: step)) : nil
    }

    override func kind(at step: Int) -> String? {
        ValueKind.name(of: forms.type(of: Machine.recordForm(at: step)))
    }

    override func advance(_ machine: inout Machine, at context: ApplyContext) {
        let log: RecordUndoLog? = machine.records.storage.undoLog
        machine.advance(at: context)
        log?.settle(&machine.records.storage, as: .unjudged)
    }

    override func convert(_ machine: inout Machine, at step: Int, from start: [UInt8], limit: Int)
        -> [UInt8]?
    {
        guard let form = target(at: step)?.form else { return nil }
        let next: [UInt8]? = forms.convert(
            &machine.records.table, to: form, from: start, limit: limit)
        // The program sees the same values as before, so feeds get no change.
        if let tracker = machine.records.storage.tracker { tracker.begin(&machine.records.storage) }
        return next
    }

    override func settle(
        _ key: [UInt8], in machine: inout Machine, at step: Int, original: RecordStorage?
    ) -> CommandRefusal? {
        if let refusal = machine.records.watch?.refusal {
            return original == nil ? refusal.withoutValue : refusal
        }
        defer { extendLifetime(original) }
        if let form = target(at: step)?.form {
            let old: StoredRecord? = original?.tree[key]
            if original != nil, machine.records.storage.tree[key]?.summary.hasObjects == true {
                // A change in place hasn't reached the earlier form.
                let changed: Machine.RecordValue? = machine.records[key]
                machine.records[key] = changed
            }
            let isStored: Bool = key.withUnsafeBytes {
                forms.convert($0, in: &machine.records.table, to: form, replacing: old)
            }
            guard isStored else { return CommandRefusal(forms.refusal(inForm: form)) }
        }
        // The commit decodes the record, and must not fail.
        guard hasCustomValues, original != nil, let record = machine.records.storage.tree[key]
        else { return nil }
        return forms.canDecode(record)
            ? nil : CommandRefusal(UnreadableRecords.refusal(toWrite: key))
    }

    override func hasDefaultParts(_ machine: inout Machine) -> Bool {
        Machine.Snapshot.self == RecordsSnapshot.self
            && machine.reachesDefaults { $0.records.watch = $1 }
    }

    override func copy(of keys: [KeyBytes], in machine: inout Machine) -> Machine {
        let storage: RecordStorage = machine.records.storage.copy(of: keys, forms)
        var copy: Machine = machine
        copy.records = Records(storage)
        return copy
    }

    override func packed(_ key: KeyBytes, in machine: Machine) -> [UInt8] {
        RecordsSnapshot.packed(key.bytes, in: machine.records.storage, newestForm: forms.newest)
    }

    override func perform(_ changes: [TransactionResult.Change], in machine: inout Machine) {
        func perform(in storage: inout RecordStorage) {
            RecordStorage.makeUnique(&storage)
            storage.perform(changes, forms)
        }
        perform(in: &machine.records.storage)
    }
}

extension KeyedStateMachine {
    /// Calls the methods that a transaction needs on an empty part, and sees which implementations run.
    fileprivate mutating func reachesDefaults(attach: (inout Self, RecordWatch) -> Void) -> Bool {
        let watch = RecordWatch(allowing: [])
        func hasReached(_ method: RecordWatch.Method) -> Bool {
            watch.lastDefault.map { $0.machine == Self.self && $0.method == method } ?? false
        }
        var part: Self = split(off: [])
        attach(&part, watch)
        let empty: Self = part.split(off: [])
        guard hasReached(.split) else { return false }
        part.absorb(empty)
        guard hasReached(.absorb) else { return false }
        let state: [UInt8] = part.packed()
        return hasReached(.snapshot) && part.unpack(state) && hasReached(.restore)
    }
}
