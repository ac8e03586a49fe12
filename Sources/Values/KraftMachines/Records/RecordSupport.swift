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

    /// See `RecordForms.convert`.
    @discardableResult
    func convert(
        _ machine: inout Machine, at step: Int, from start: [UInt8] = [], limit: Int = .max
    )
        -> [UInt8]?
    { nil }

    /// Ends a command of a transaction. Returns why it is refused, if it has thrown or its record
    /// can't be stored yet.
    func settle(_ key: [UInt8], in machine: inout Machine, at step: Int) -> String? { nil }
}

private final class MachineRecordSupport<Machine: RecordStateMachine>: RecordSupport<Machine>,
    @unchecked Sendable
{
    private let forms: RecordForms = Machine.recordForms

    override func target(at step: Int) -> (forms: RecordForms, form: Int)? {
        forms.newest > 0 ? (forms, Machine.recordForm(at: step)) : nil
    }

    override func kind(at step: Int) -> String? {
        ValueKind.name(of: forms.type(of: Machine.recordForm(at: step)))
    }

    override func advance(_ machine: inout Machine, at context: ApplyContext) {
        let log: RecordUndoLog? = machine.records.storage.undoLog
        machine.advance(at: context)
        log?.settle(&machine.records.storage, isCommand: false)
    }

    override func convert(_ machine: inout Machine, at step: Int, from start: [UInt8], limit: Int)
        -> [UInt8]?
    {
        guard let form = target(at: step)?.form else { return nil }
        let next: [UInt8]? = forms.convert(
            &machine.records.table, to: form, from: start, limit: limit)
        // The program sees the same values as before, so feeds get no change.
        if let tracker = machine.records.tracker { tracker.begin(&machine.records) }
        return next
    }

    override func settle(_ key: [UInt8], in machine: inout Machine, at step: Int) -> String? {
        if let refusal = machine.records.watch?.refusal { return refusal }
        guard let form = target(at: step)?.form, let record = machine.records.table[key] else {
            return nil
        }
        guard let stored = forms.record(record, inForm: form) else {
            return forms.refusal(inForm: form)
        }
        machine.records.table.put(stored)
        return nil
    }
}
