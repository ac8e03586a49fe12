import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// The calls on a key's value and its time to live together, which a store of sessions needs.
extension Cache {
    /// Sets a key's value. If the key has a time to live, it keeps it.
    package func putKeepingTTL(_ key: String, _ value: [UInt8]) async throws(KraftError) {
        _ = try await write(
            .put(try KeyBytes(checking: key), value: value, expiry: .unchanged), nil)
    }

    /// Returns a key's value and the time that it has left, from one linearizable read.
    package func getWithTTL(_ key: String) async throws(KraftError)
        -> (value: [UInt8], ttl: Duration?)?
    {
        let key: [UInt8] = try KeyBytes(checking: key).bytes
        let call = AwaitedGroupCall()
        call.attempt.payload =
            [StoreQuery.reads.rawValue] + StoreReads.payload(readingWithTimeLeft: key)
        (call.attempt.work, call.keepsRetrying) = (.read, true)
        let reply: ReplyBytes = try await call.run(by: keyspace.caller) { [self] in
            guard call.isAwaited else { return }
            evictor?.note(readOf: key)
            keyspace.read(key, .linearizable, timeout: span(nil), call)
        }
        let found: (value: [UInt8], ttl: Duration?)? = try reply.withBytes {
            bytes throws(KraftError) in
            var reader = ByteReader(bytes)
            switch (try? EditReply(from: &reader), try? EditReply(from: &reader)) {
            case (EditReply.none?, _): return nil
            case (.value(let value)?, .done?): return (Array(value), nil)
            case (.value(let value)?, .number(let left)?):
                return (Array(value), .milliseconds(left))
            default: throw .unreadableReply(nil)
            }
        }
        shared.counts.note(hits: found == nil ? 0 : 1, misses: found == nil ? 1 : 0)
        return found
    }
}
