import KraftRouting

/// The records whose bytes their own type can't decode. They are kept beside the tree, which holds
/// only values. A call that reads one is refused. See docs/decisions/0078-unreadable-records.md.
struct UnreadableRecords: Sendable {
    struct Record: Sendable {
        var key: [UInt8]
        var form: Int
        var bytes: [UInt8]
    }

    /// Ascending by key.
    private(set) var all: [Record] = []

    var isEmpty: Bool { all.isEmpty }

    private func index(of key: [UInt8]) -> Int {
        countOfLeading(all.count) { precedes(all[$0].key, key) }
    }

    subscript(key: [UInt8]) -> Record? {
        get { all[index(of: key)...].first.flatMap { $0.key == key ? $0 : nil } }
        set {
            if self[key] != nil { all.remove(at: index(of: key)) }
            if let newValue { all.insert(newValue, at: index(of: key)) }
        }
    }

    func firstKey(in range: KeyInterval) -> [UInt8]? {
        all[index(of: range.start)...].first.flatMap {
            $0.key.withUnsafeBytes(range.contains) ? $0.key : nil
        }
    }

    mutating func split(where isTaken: ([UInt8]) -> Bool) -> UnreadableRecords {
        defer { all.removeAll { isTaken($0.key) } }
        return UnreadableRecords(all: all.filter { isTaken($0.key) })
    }

    static func refusal(toRead key: [UInt8]) -> String {
        "the record \(KeyAudit.quoted(key)) can't be decoded by its own type: overwrite or delete "
            + "it without reading it. See docs/runbook.md#a-record-is-unreadable"
    }

    static func refusal(toWrite key: some Collection<UInt8>) -> String {
        "the command gives the record \(KeyAudit.quoted(key)) a value that its own type can't decode"
    }
}

extension UnreadableRecords.Record {
    init(_ record: StoredRecord, _ forms: RecordForms) {
        self.init(key: Array(record.key), form: forms.form(of: record), bytes: record.storedBytes)
    }
}

extension RecordStorage {
    /// Tells the observers that the program has asked for an unreadable record.
    func noteUnreadable(_ key: [UInt8]) {
        watch?.refusal = CommandRefusal(UnreadableRecords.refusal(toRead: key))
        if let undoLog, !undoLog.isJudged { undoLog.unreadableKey = key }
        // The lowest key, so that the order of the lookups doesn't matter.
        recorder?.pointee.update {
            if $0.unreadableKey.map({ precedes(key, $0) }) ?? true { $0.unreadableKey = key }
        }
    }

    /// A key is overwritten or deleted.
    @inline(never)
    func dropUnreadable(_ key: UnsafeRawBufferPointer) {
        guard unreadable[Array(key)].take() != nil else { return }
        // With a footprint, the command is settled, and a later undo doesn't bring the record back.
        recorder?.pointee.update { _ in }
    }

    func putUnreadable(_ record: UnreadableRecords.Record) {
        record.key.withUnsafeBytes { remove($0) }
        unreadable[record.key] = record
    }

    /// Takes those of these records out of the tree that can't be decoded.
    func setAside(_ keys: [[UInt8]], _ forms: RecordForms) {
        for key in keys {
            if let record = tree[key], !forms.canDecode(record) {
                putUnreadable(.init(record, forms))
            }
        }
    }

    /// Brings back the unreadable records that this version of the program can decode.
    func recoverUnreadable(_ forms: RecordForms) {
        for record in unreadable.all where forms.value(record.bytes, inForm: record.form) != nil {
            var reader = RecordsReader(forms)
            reader.append(record)
            absorb(reader.finish())
        }
    }
}

extension RecordStateMachine {
    /// Names a record that its own type can't decode, and says why. It decodes all records.
    package var decodingFault: String? {
        let forms: RecordForms = Self.recordForms
        var found: UnreadableRecords.Record? = records.storage.unreadable.all.first
        records.table.visit { record in
            if !forms.canDecode(record) { found = .init(record, forms) }
            return found == nil
        }
        guard let found else { return nil }
        let fault: String =
            "the record \(KeyAudit.quoted(found.key)) can't be read from its own bytes"
        return found.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            reader.content = .snapshot
            do { _ = try forms.type(of: found.form).init(from: &reader) } catch {
                return "\(fault): \(error)"
            }
            return fault
        }
    }
}
