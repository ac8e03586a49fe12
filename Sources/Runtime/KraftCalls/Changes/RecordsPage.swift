/// Asks a state machine for the next of its present records, for a scan or a reader that has begun
/// anew.
struct PageRequest: Sendable {
    var interval: KeyInterval
    var part: KeyPart
    /// The limits on the records in the page, and on those that are looked at for it.
    var limit: Int
    var visitLimit: Int
    var sizeLimitBytes: Int
    /// See `Attempt.stalledTime`. Only a scan has one.
    var stalledTime: GroupTime?

    /// Call it on the thread that owns the machine.
    func read(_ box: MachineBox) -> RecordsPage {
        var page: RecordsPage = RecordsPage()
        var visitCount: Int = 0
        var lastKey: [UInt8]?
        let isSorted: Bool = box.visitRecords(in: interval) { key, value, version in
            let record: ChangeRecord = ChangeRecord(
                position: 0, version: version ?? 0, key: key, value: value)
            visitCount += 1
            let isFull: Bool =
                page.count >= limit
                || page.count > 0 && page.records.count + record.sizeBytes > sizeLimitBytes
            guard !isFull, visitCount <= visitLimit else {
                page.next = [UInt8](key)
                return false
            }
            if part.contains(key) {
                record.append(to: &page.records)
                page.count += 1
                if page.count == limit { lastKey = [UInt8](key) }
            }
            return true
        }
        // A full page is never the last, so that the reader has room for its `synced`.
        if page.next == nil, let lastKey { page.next = lastKey + [0] }
        if !isSorted { page.next = interval.start }
        return page
    }

    /// Answers a scan, on the thread that owns the machine. A transaction that has locked a key of the
    /// page may be committed already, so the scan waits for it. Locks after `lastLock` don't count, nor
    /// do those of the attempt whose closure scans.
    func scan(
        _ box: MachineBox, of keyspace: HostedKeyspace, lastLock: LogIndex,
        under attempt: TransactionID?
    ) -> EncodedAnswer {
        let page: RecordsPage = read(box)
        var lock: LogIndex?
        keyspace.withTransactions(in: box) {
            let (table, end): (TransactionTable, [UInt8]?) = (
                $0.transactions.passingLocks(of: attempt), page.next ?? interval.end
            )
            let keys = KeyInterval(start: interval.start, end: end)
            if lastLock > .zero, $0.isOverdue(KeySet([keys])) {
                lock = lastLock
            }
            guard table.lock(from: interval.start, before: end, upTo: lastLock) != nil else {
                return
            }
            // The page may have other keys next time, so all present locks count then.
            lock = table.lock(from: [], before: nil, upTo: lastLock)
        }
        if let lock { return .locked(upTo: lock) }
        if box.traits.program.expiring != nil,
            let refusal = box.audited?.refusal(
                toScan: KeyInterval(start: interval.start, end: page.next ?? interval.end),
                stalledAt: stalledTime)
        {
            return .failed(refusal)
        }
        var changes = ChangeReply.Changes(version: 0)
        guard page.append(to: &changes) else {
            return .failed(
                KraftError(.tooLarge, "a record has over \(GroupJournal.entryLimitBytes) bytes"))
        }
        return .bytes(ByteWriter.bytes(of: ChangeReply.changes(changes)) ?? [])
    }
}

/// Present records in the order of their keys, as `ChangeRecord`s.
struct RecordsPage: Sendable {
    var records: [UInt8] = []
    var count: Int = 0
    /// The key with which the next page begins; nil after the last page.
    var next: [UInt8]?

    /// Ends a reply with this page. Records that have no version of their own get that of the reply.
    /// Returns false if a record is too large to be sent.
    func append(to changes: inout ChangeReply.Changes) -> Bool {
        guard records.count <= GroupJournal.entryLimitBytes else { return false }
        records.withUnsafeBytes { bytes in
            var reader: ByteReader = ByteReader(bytes)
            while reader.remaining > 0, var record = try? ChangeRecord(from: &reader) {
                record.position = changes.version
                if record.version == 0 { record.version = changes.version }
                record.append(to: &changes.records)
            }
        }
        (changes.count, changes.page) = (changes.count + count, ChangeReply.Page(next: next))
        return true
    }
}
