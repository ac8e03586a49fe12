/// The functions of a `Migration` that converts records, with their types erased.
struct RecordConversion: Sendable {
    typealias Function = @Sendable (any BinaryCodable) -> (any BinaryCodable)?

    let name: String
    let old: any BinaryCodable.Type
    let new: any BinaryCodable.Type
    let convert: Function
    let revert: Function
}

/// A record that is stored as an earlier type than the program sees. Its size and hash are those
/// that the earlier program calculates.
private final class EarlierRecord<Value: BinaryCodable>: TypedRecord<Value>, @unchecked Sendable {
    private let stored: any BinaryCodable
    private let form: Int

    init<Stored: BinaryCodable>(_ key: [UInt8], _ value: Value, stored: Stored, form: Int) {
        (self.stored, self.form) = (stored, form)
        super.init(key, value, encoded: TypedRecord<Stored>.bytes(of: stored))
    }

    override var earlierForm: Int? { form }
    override var storedValue: any BinaryCodable { stored }
}

/// The types that a machine's records have had. A record's *form* is the number of conversions that
/// its stored value has gone through.
struct RecordForms: Sendable {
    private let conversions: [RecordConversion]
    private let valueType: any BinaryCodable.Type

    init(of valueType: any BinaryCodable.Type, after migrations: [Migration] = []) {
        (self.valueType, conversions) = (valueType, migrations.compactMap(\.conversion))
    }

    /// The form of the type that the program sees.
    var newest: Int { conversions.count }

    func type(of form: Int) -> any BinaryCodable.Type {
        form < newest ? conversions[form].old : valueType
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

    func decode(_ key: [UInt8], form: Int, from reader: inout ByteReader) throws -> StoredRecord {
        guard form <= newest, let record = record(key, try type(of: form).init(from: &reader), form)
        else { throw ByteReader.Malformed() }
        return record
    }

    /// The same record in another form. Nil if it can't be reverted that far.
    func record(_ record: StoredRecord, inForm form: Int) -> StoredRecord? {
        let present: Int = record.earlierForm ?? newest
        guard present != form else { return record }
        return value(record.storedValue, from: present, to: form).flatMap {
            self.record(record.key, $0, form)
        }
    }

    private func value(_ value: any BinaryCodable, from: Int, to: Int) -> (any BinaryCodable)? {
        let functions: [RecordConversion.Function] =
            from < to
            ? conversions[from..<to].map(\.convert)
            : conversions[to..<from].reversed().map(\.revert)
        return functions.reduce(value) { value, function in value.flatMap(function) }
    }

    private func record(_ key: [UInt8], _ stored: any BinaryCodable, _ form: Int) -> StoredRecord? {
        func make<Value: BinaryCodable>(_: Value.Type) -> StoredRecord? {
            guard let seen = value(stored, from: form, to: newest), let seen = seen as? Value else {
                return nil
            }
            guard form < newest else { return TypedRecord(key, seen) }
            return EarlierRecord(key, seen, stored: stored, form: form)
        }
        return make(valueType)
    }

    /// Brings up to `limit` records from `start` on into a form. Returns the next key; nil at the end.
    func convert(_ pages: inout RecordPages, to form: Int, from start: [UInt8], limit: Int)
        -> [UInt8]?
    {
        var (location, count): (RecordLocation, Int) = (pages.location(of: start), 0)
        while location != pages.end, count < limit {
            if let converted = record(pages[location], inForm: form), converted !== pages[location]
            {
                pages.put(converted, at: location)
            }
            (location, count) = (pages.location(after: location), count + 1)
        }
        return pages.key(at: location)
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
        return forms.fault
            ?? records.table.pages.flatMap(\.records).first { forms.record($0, inForm: 0) == nil }
            .map {
                "the initial record \(KeyAudit.quoted($0.key)) can't be reverted to the first type"
            }
    }

    /// The form of the records of a group that has taken this many steps.
    static func recordForm(at step: Int) -> Int {
        migrations.prefix(step).count { $0.conversion != nil }
    }
}
