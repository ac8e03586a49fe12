import KraftRouting

/// The records that are past their deadlines, and for whose expiry a call can't wait. A call that reads one
/// is refused. It may still overwrite or delete one.
///
/// The thread's `FootprintRecorder` has this value while a call runs. `expire` and `advance` run without it.
final class OverdueRecords: Sendable {
    /// Such a record.
    struct Found: Sendable {
        let key: [UInt8]
        /// False if its `expire` hasn't run.
        let hasFailed: Bool

        var refusal: String {
            "the record \(KeyAudit.quoted(key)) is past its deadline, and "
                + (hasFailed
                    ? "its expire has failed: correct expire, or overwrite or delete the record without "
                        + "reading it. See docs/runbook.md#an-advance-is-undone"
                    : "can't expire while the disk of the group's leader is full: free some space")
        }
    }

    private let deferred: DeferredExpiries
    private let stalledTime: GroupTime?

    /// Nil if there can be no such record.
    ///
    /// - Parameter stalledTime: The time of a query, if the leader may have been unable to log the expiries
    ///   up to then. Commands come with their own entries.
    init?(in admission: KeyAdmission, stalledAt stalledTime: GroupTime? = nil) {
        guard admission.hasFailedExpiries || stalledTime != nil else { return nil }
        deferred = admission.deferredExpiries ?? DeferredExpiries()
        self.stalledTime = stalledTime
    }

    /// The first of these keys that has such a record.
    func first(in range: KeyInterval, of tree: borrowing RecordTree) -> Found? {
        guard let rule = tree.expiry else { return nil }
        var found: Found?
        func isSound(_ key: UnsafeRawBufferPointer, _ deadline: GroupTime) -> Bool {
            let hasFailed: Bool = deferred.contains(key, dueAt: deadline, ifRefused: true)
            guard hasFailed || stalledTime.map({ deadline <= $0 }) == true else { return true }
            found = Found(key: Array(key), hasFailed: hasFailed)
            return false
        }
        if deferred.skipped == nil {
            let latest: GroupTime = max(deferred.latestDeadline, stalledTime ?? .zero)
            _ = tree.firstKey(in: KeySet([range]), dueAt: latest, except: isSound)
        } else {
            // The pages' bounds leave out the skipped records.
            tree.visit(from: tree.location(of: range.start)) {
                range.contains($0.key) && isSound($0.key, rule.deadline(of: $0.value))
            }
        }
        return found
    }
}

extension KeyAdmission {
    /// Whether some record's `expire` has failed, and hasn't been retried since.
    var hasFailedExpiries: Bool { deferredExpiries?.hasRefusals == true }
}

extension KeyedGroupState {
    /// The records that the commands of the running batch may not read.
    var overdueForCommands: OverdueRecords? {
        level.refusesOverdueReads ? OverdueRecords(in: admission) : nil
    }
}

extension RecordStorage {
    /// Notes that the running call learns of the records with these keys.
    @inline(__always)
    func willRead(_ range: @autoclosure () -> KeyInterval) {
        if tree.expiry != nil, recorder?.pointee.overdue != nil { noteOverdue(in: range()) }
    }

    /// Like `willRead`, for all records that the call sees.
    @inline(__always)
    func willReadAll() { willRead(recorder?.pointee.partition?.interval ?? .all) }

    @inline(never)
    private func noteOverdue(in range: KeyInterval) {
        guard let recorder, let found = recorder.pointee.overdue?.first(in: range, of: tree) else {
            return
        }
        watch?.refusal = CommandRefusal(found.refusal)
        // The lowest key, so that the order of the lookups doesn't matter.
        recorder.pointee.update {
            if $0.overdue.map({ precedes(found.key, $0.key) }) ?? true { $0.overdue = found }
        }
    }
}
