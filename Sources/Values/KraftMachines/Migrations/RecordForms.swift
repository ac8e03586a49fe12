/// The functions of a `Migration` that converts records, with their types erased.
struct RecordConversion: Sendable {
    typealias Function = @Sendable (any BinaryCodable) -> (any BinaryCodable)?

    let name: String
    let old: any BinaryCodable.Type
    let new: any BinaryCodable.Type
    let convert: Function
    let revert: Function
}

/// The stored value of a record that has an earlier type than the program sees. The record's size and
/// hash are those that the earlier program calculates.
final class EarlierValue: Sendable {
    let value: any BinaryCodable
    let form: Int

    init(_ value: any BinaryCodable, form: Int) { (self.value, self.form) = (value, form) }
}

/// The types that a machine's records have had. A record's *form* is the number of conversions that
/// its stored value has gone through.
struct RecordForms: Sendable {
    private let conversions: [RecordConversion]
    private let valueType: any BinaryCodable.Type
    let values: PageValues.Type

    init<Value: BinaryCodable>(of valueType: Value.Type, after migrations: [Migration] = []) {
        values = RecordValues<Value>.self
        (self.valueType, conversions) = (valueType, migrations.compactMap(\.conversion))
    }

    /// The form of the type that the program sees.
    var newest: Int { conversions.count }

    func type(of form: Int) -> any BinaryCodable.Type {
        form < newest ? conversions[form].old : valueType
    }

    func form(of record: StoredRecord) -> Int { record.earlierForm ?? newest }

    /// Whether a program's own code encodes or decodes the records of some form.
    var hasCustomValues: Bool { !(0...newest).allSatisfy { ValueKind.isStandard(type(of: $0)) } }

    /// The stored value; nil if it can't be decoded.
    func value(_ bytes: [UInt8], inForm form: Int) -> (any BinaryCodable)? {
        guard form <= newest else { return nil }
        return type(of: form).restored(from: bytes)
    }

    func canDecode(_ record: StoredRecord) -> Bool {
        value(record.storedBytes, inForm: form(of: record)) != nil
    }

    /// Why the conversions don't lead to the program's type; nil if they do.
    var fault: String? {
        guard newest <= UInt8.max else { return "at most 255 migrations can convert records" }
        for (form, step) in conversions.enumerated() where step.new != type(of: form + 1) {
            return "the migration '\(step.name)' converts to \(step.new), but the records after it "
                + "are \(type(of: form + 1))"
        }
        return nil
    }

    /// Why a command is refused whose record can't be stored in this form.
    func refusal(inForm form: Int) -> String {
        "the command writes a record that can't be stored before the migration "
            + "'\(conversions[form].name)' has been taken"
    }

    /// Decodes a record, and lends it to `body`.
    func decode(
        _ key: UnsafeRawBufferPointer, form: Int, from reader: inout ByteReader,
        _ body: (StoredRecord) -> Void
    ) throws {
        guard form <= newest, withRecord(key, try type(of: form).init(from: &reader), form, body)
        else { throw ByteReader.Malformed() }
    }

    /// Lends the same record in another form to `body`, unless it has that form already. Returns false
    /// if it can't be reverted that far.
    ///
    /// - Parameter old: The key's record before the write, whose removed fields are kept.
    @discardableResult
    func convert(
        _ record: StoredRecord, to form: Int, replacing old: StoredRecord? = nil,
        _ body: (StoredRecord) -> Void
    ) -> Bool {
        let present: Int = record.earlierForm ?? newest
        guard present != form else { return true }
        guard var stored = value(record.storedValue, from: present, to: form) else { return false }
        if let old, old.earlierForm == form, let whole = addRemovedFields(of: old, to: stored) {
            stored = whole
        }
        // The key is copied, because `body` may change the page that has it.
        return Array(record.key).withUnsafeBytes { withRecord($0, stored, form, body) }
    }

    /// Brings a key's record, if it has one, into a form. Returns false if that isn't possible.
    func convert(
        _ key: UnsafeRawBufferPointer, in tree: inout RecordTree, to form: Int,
        replacing old: StoredRecord?
    ) -> Bool {
        guard case (let location, let record?) = tree.search(key) else { return true }
        return convert(record, to: form, replacing: old) { tree.replace(at: location, with: $0) }
    }

    /// `revert` can't know what `convert` has dropped, but the earlier program keeps it. So the stored
    /// value gets only the changes of the write. Nil if there is nothing to add, or if the program
    /// would see a difference.
    private func addRemovedFields(of old: StoredRecord, to reverted: any BinaryCodable)
        -> (any BinaryCodable)?
    {
        let (form, stored): (Int, [UInt8]) = (form(of: old), old.storedBytes)
        guard ContentHash.isCodable(stored),
            let base = value(old.type.load(old.value), from: newest, to: form)?.storedBytes,
            base != stored, let before = ValueTree(base),
            let after = ValueTree(reverted.storedBytes),
            let merged = ValueTree(stored)?.applyingChanges(from: before, to: after),
            let whole = value(merged.bytes, inForm: form),
            let seen = value(whole, from: form, to: newest),
            let meant = value(reverted, from: form, to: newest),
            seen.storedBytes == meant.storedBytes
                || StateOutline(of: seen).verdict(against: StateOutline(of: meant)) == .same
        else { return nil }
        return .some(whole)
    }

    func value(_ value: any BinaryCodable, from: Int, to: Int) -> (any BinaryCodable)? {
        let functions: [RecordConversion.Function] =
            from < to
            ? conversions[from..<to].map(\.convert)
            : conversions[to..<from].reversed().map(\.revert)
        return functions.reduce(value) { value, function in value.flatMap(function) }
    }

    private func withRecord(
        _ key: UnsafeRawBufferPointer, _ stored: any BinaryCodable, _ form: Int,
        _ body: (StoredRecord) -> Void
    ) -> Bool {
        func make<Value: BinaryCodable>(_: Value.Type) -> Bool {
            guard let seen = value(stored, from: form, to: newest), let seen = seen as? Value else {
                return false
            }
            let earlier: Unmanaged<EarlierValue>? =
                form < newest ? .passRetained(EarlierValue(stored, form: form)) : nil
            defer { earlier?.release() }
            var encoded = ByteWriter(capacity: 32)
            withUnsafePointer(to: seen) {
                body(.init(key: key, value: $0, type: values, earlier: earlier, encoded: &encoded))
            }
            return true
        }
        return make(valueType)
    }

    /// Brings up to `limit` records from `start` on into a form. Returns the next key; nil at the end.
    func convert(_ tree: inout RecordTree, to form: Int, from start: [UInt8], limit: Int)
        -> [UInt8]?
    {
        var (location, count): (RecordLocation, Int) = (tree.location(of: start), 0)
        while location != tree.end, count < limit {
            convert(tree[location], to: form) { tree.replace(at: location, with: $0) }
            (location, count) = (tree.location(after: location), count + 1)
        }
        return location == tree.end ? nil : Array(tree[location].key)
    }
}

extension RecordStateMachine {
    static var recordForms: RecordForms { RecordForms(of: RecordValue.self, after: migrations) }

    /// False if the machine has a `snapshot` or `restore` of its own, which know no forms.
    var storesRecordForms: Bool {
        var copy: Self = self
        return (snapshot() as Snapshot as? RecordsSnapshot)?.newestForm == Self.recordForms.newest
            && copy.unpack(RecordsSnapshot.packedWithForms)
    }

    /// Why the conversions don't fit this machine, which no command has changed; nil if they do.
    var conversionFault: String? {
        let forms: RecordForms = Self.recordForms
        var fault: String? = forms.fault
        guard fault == nil else { return fault }
        records.table.visit { record in
            if forms.convert(record, to: 0, { _ in }) { return true }
            fault =
                "the initial record \(KeyAudit.quoted(record.key)) can't be reverted to the first type"
            return false
        }
        return fault
    }

    /// The form of the records of a group that has taken this many steps.
    static func recordForm(at step: Int) -> Int {
        migrations.prefix(step).count { $0.conversion != nil }
    }
}
