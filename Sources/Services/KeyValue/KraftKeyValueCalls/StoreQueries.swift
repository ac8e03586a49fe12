import KraftCalls
import KraftKeyValue

// The encoded queries that a group of the key-value store answers. Encoding lets a node send a read
// to a replica on another node. Redis reads, HTTP reads, range scans and eviction all use them.

/// The first byte of an encoded query of the store. The numbers are part of the wire format.
package enum StoreQuery: UInt8 {
    /// `StoreReads` follow.
    case reads = 0
    /// A `KeyPageRequest` follows.
    case page = 3
    /// A key follows. The answer is empty if it has no value, and otherwise its version (8 bytes)
    /// and value.
    case get = 5
    /// Tells the leader which keys were read, for eviction. The payloads of those
    /// reads follow. The answer is empty.
    case used = 6
    /// One byte follows: the thousandths of the content to evict. The answer is the eviction
    /// command.
    case victims = 7
}

extension KeyValueStore: LockingStateMachine {
    /// Answers a `StoreQuery`, or reports that the query must wait for a transaction's lock. Locks
    /// that were taken after the log index `lastLock` are ignored.
    public mutating func answer(
        encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex
    ) -> EncodedAnswer {
        let payload = UnsafeRawBufferPointer(rebasing: query.dropFirst())
        switch query.first.flatMap({ StoreQuery(rawValue: $0) }) {
        case .reads:
            let isSnapshot: Bool = hasLocks && StoreReads.readsOneMoment(payload)
            if let lock = StoreReads.lock(
                of: payload, in: self, upTo: lastLock, stopsAtFirst: isSnapshot)
            {
                // A snapshot read of several keys must not ignore newer locks when it is retried.
                // Otherwise it could miss a transaction, and see a write that was made after it.
                return isSnapshot ? .bytes(KeyValueStore.lockedReply) : .locked(upTo: lock)
            }
            let replies = StoreReads.replies(
                to: payload, from: self, at: now, limit: StoreReads.passedReplyLimitBytes)
            return .bytes(replies.bytes)
        case .page:
            var reader = ByteReader(payload)
            guard let request = try? KeyPageRequest(from: &reader) else { break }
            let lock = lock(from: request.start, before: request.end, upTo: lastLock)
            return lock.map { .locked(upTo: $0) } ?? .bytes(page(request).bytes)
        case .get:
            guard (1...KeyValueStore.keySizeLimitBytes).contains(payload.count) else { break }
            if hasLocks, let lock = lock(blockingReadOf: payload, upTo: lastLock) {
                return .locked(upTo: lock)
            }
            return .bytes(versionAndValue(of: payload))
        case .used:
            StoreReads.noteUse(of: payload, in: &self)
            return .bytes([])
        case .victims: return .bytes(eviction(perMille: Int(payload.first ?? 0)))
        case nil: break
        }
        return .failed(KraftError(.badRequest, "the query can't be decoded"))
    }
}

extension KeyValueStore: BatchingStateMachine {
    package static func visitKeys(
        ofQuery query: UnsafeRawBufferPointer, _ visit: (UnsafeRawBufferPointer) -> Void
    ) {
        let payload = UnsafeRawBufferPointer(rebasing: query.dropFirst())
        if query.first == StoreQuery.get.rawValue { visit(payload) }
        guard query.first == StoreQuery.reads.rawValue else { return }
        var reader = ByteReader(payload)
        while let (part, key) = StoreReads.nextRead(&reader) { if part.isOfKey { visit(key) } }
    }
}

extension KeyValueStore.Answer {
    /// Reads the answer to `StoreQuery.get`.
    package init(get reply: UnsafeRawBufferPointer) {
        var reader = ByteReader(reply)
        self =
            (try? reader.read(UInt64.self)).map {
                .value(Array(UnsafeRawBufferPointer(rebasing: reply[8...])), version: LogIndex($0))
            } ?? .missing
    }
}
