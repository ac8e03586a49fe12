import KraftCalls
import KraftKeyValue
import KraftRedis

/// The first byte of an encoded query of the store. Nodes of format 3 know the first two by these numbers.
package enum StoreQuery: UInt8 {
    /// The payload of a `RedisRun.Call` follows.
    case reads = 0
    /// A `KeyPageRequest` follows.
    case page = 3
    /// A key follows. The answer is empty if it has no value, and otherwise its version (8 bytes) and value.
    case get = 5
    /// From format 4 on. The payloads of calls whose keys were read follow. The answer is empty.
    case used = 6
    /// How many thousandths of the content are to be evicted follows (1 byte). The answer is the command for that.
    case victims = 7
}

extension KeyValueStore: LockingStateMachine {
    public mutating func answer(
        encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex
    ) -> EncodedAnswer {
        let payload = UnsafeRawBufferPointer(rebasing: query.dropFirst())
        switch query.first.flatMap({ StoreQuery(rawValue: $0) }) {
        case .reads:
            if let lock = RedisRun.Call.lock(of: payload, in: self, upTo: lastLock) {
                // A read of several keys at one moment must not pass newer locks. It could miss a transaction, and see
                // a write that was made after it.
                return RedisRun.Call.readsOneMoment(payload)
                    ? .bytes(KeyValueStore.lockedReply) : .locked(upTo: lock)
            }
            let replies = RedisRun.Call.replies(
                to: payload, from: self, at: now, limit: RedisRun.passedReplyLimitBytes)
            return .bytes(replies.bytes)
        case .page:
            var reader = ByteReader(payload)
            guard let request = try? KeyPageRequest(from: &reader) else { break }
            let lock = lock(from: request.start, before: request.end, upTo: lastLock)
            return lock.map { .locked(upTo: $0) } ?? .bytes(page(request).bytes)
        case .get:
            guard let key = Key(payload) else { break }
            switch answer(.getPast(key, locksAfter: lastLock), at: now) {
            case .locked(let lock): return .locked(upTo: lock)
            case .value(let value, let version):
                var writer = ByteWriter(capacity: 8 + value.count)
                writer.write(version.rawValue)
                writer.write(raw: value)
                return .bytes(writer.bytes)
            default: return .bytes([])
            }
        case .used:
            RedisRun.Call.noteUse(of: payload, in: &self)
            return .bytes([])
        case .victims: return .bytes(eviction(perMille: Int(payload.first ?? 0)))
        case nil: break
        }
        return .failed(KraftError(.badRequest, "the query can't be decoded"))
    }
}

extension KeyValueStore.Answer {
    /// Reads the answer to `StoreQuery.get`.
    package init(get reply: UnsafeRawBufferPointer) {
        var reader = ByteReader(reply)
        self =
            (try? reader.read(UInt64.self)).map {
                .value(Array(reply.dropFirst(8)), version: LogIndex($0))
            } ?? .missing
    }
}
