import KraftBase
import RaftCore

/// Whether reads must wait for a transaction's locks.
extension StoreReads {
    /// The log index of the newest lock on any key that a payload reads, ignoring locks taken
    /// after `last`. Nil if there is no such lock.
    ///
    /// - Parameter stopsAtFirst: returns the first such lock instead, without checking further keys.
    package static func lock(
        of payload: UnsafeRawBufferPointer, in store: borrowing KeyValueStore, upTo last: LogIndex,
        stopsAtFirst: Bool = false
    ) -> LogIndex? {
        guard store.hasLocks else { return nil }
        var latest: LogIndex?
        var reader = ByteReader(payload)
        while let (part, key) = nextRead(&reader) {
            guard part != .census else { continue }
            let lock: LogIndex? = store.lock(blockingReadOf: part.isOfKey ? key : nil, upTo: last)
            if let lock, stopsAtFirst { return lock }
            if let lock { latest = max(latest ?? lock, lock) }
        }
        return latest
    }

    /// Whether a payload reads several keys that must form a consistent snapshot, as `MGET` does.
    package static func readsOneMoment(_ payload: UnsafeRawBufferPointer) -> Bool {
        var first: UnsafeRawBufferPointer?
        var reader = ByteReader(payload)
        while let (part, key) = nextRead(&reader) {
            // These reads are validated later, by comparing the keys' stamps or fingerprints.
            if part == .stamp || part == .fingerprint { return false }
            // A read of all keys, such as a count, needs no consistent snapshot.
            guard part.isOfKey else { continue }
            if let first, !first.elementsEqual(key) { return true }
            first = key
        }
        return false
    }
}
