import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// Computes missing values. Each caller that misses claims the key in its group, and gets a token
/// that is valid until the key's next write. Only callers with the same token share a computation,
/// and the group stores the result only if the token is still valid.
extension Cache {
    /// How often a call tries to claim a key that others keep writing. It then computes its value
    /// without storing it.
    private static let claimAttemptLimit: Int = 3

    /// Returns a key's value, or computes and stores the value if the key has none of this type.
    ///
    /// On each node, the tasks that ask for a missing key at the same time share one computation,
    /// and its result or error. It is cancelled when all of them are. If several nodes compute a
    /// value, all return the one that was stored first.
    ///
    /// If any node deletes or writes the key during a computation, the result isn't stored, and
    /// later calls don't share it. The computed value is also
    /// returned without being stored if it is too large, or if the cache is full.
    ///
    /// - Parameter key: The key.
    /// - Parameter ttl: How long a computed value lives; nil for no limit.
    /// - Parameter consistency: How fresh a value that is found at once must be.
    /// - Parameter compute: Makes the value. It must not ask this call for the same key.
    public func getOrPut<Value: CacheValue>(
        _ key: String, ttl: Duration? = nil, _ consistency: ReadConsistency = .linearizable,
        compute: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let expiry = try KeyValueStore.Expiry(ttl)
        var found: Entry<[UInt8]>? = try await read(key, consistency, nil)
        if let found, let value = Value(cacheBytes: found.value) {
            shared.counts.note(hits: 1, misses: 0)
            return value
        }
        shared.counts.note(hits: 0, misses: 1)
        for _ in 0..<Cache.claimAttemptLimit {
            let token: LogIndex
            do throws(KraftError) {
                token = try await claim(key, replacing: found?.version ?? .zero)
            } catch {
                if Task.isCancelled { throw KraftError.cancelled() }
                if error.code == .full { break }
                guard error.code == .conflict else { throw error }
                found = try await read(key, .linearizable, nil)
                if let found, let value = Value(cacheBytes: found.value) { return value }
                continue
            }
            let flight = SingleFlight.Key(
                bytes: Array(key.utf8), token: token, type: ObjectIdentifier(Value.self))
            let bytes: [UInt8] = try await shared.flights.result(for: flight) { [self] in
                try await fill(key, token: token, expiry: expiry, compute)
            }
            return try Value(bytes, of: key)
        }
        return try await compute()
    }

    /// Returns the token of the key's claim.
    private func claim(_ name: String, replacing version: LogIndex) async throws(KraftError)
        -> LogIndex
    {
        let key = try KeyBytes(checking: name)
        return try await propose(claim: ClaimCommand.claim(key, replacing: version), on: key)
    }

    /// Computes a value and tries to store it. Returns the bytes for all callers that share the token.
    private func fill<Value: CacheValue>(
        _ name: String, token: LogIndex, expiry: KeyValueStore.Expiry,
        _ compute: @Sendable () async throws -> Value
    ) async throws -> [UInt8] {
        // An earlier computation may have ended since the claim.
        let old: Entry<[UInt8]>? = try await read(name, .linearizable, nil)
        if let old, Value(cacheBytes: old.value) != nil { return old.value }
        let value: [UInt8] = try await compute().cacheBytes
        guard value.count <= KeyValueStore.valueSizeLimitBytes else { return value }
        do throws(KraftError) {
            let key = try KeyBytes(checking: name)
            let put: KeyValueStore.Command = .put(key, value: value, expiry: expiry)
            _ = try await propose(claim: ClaimCommand.fill(put, token: token), on: key)
        } catch {
            if error.code == .full || error.code == .tooLarge { return value }
            guard error.code == .conflict else { throw error }
            let other: Entry<[UInt8]>? = try await read(name, .linearizable, nil)
            if let other, Value(cacheBytes: other.value) != nil { return other.value }
        }
        return value
    }

    /// Proposes a `ClaimCommand`, and returns the token or version of its reply.
    private func propose(claim command: [UInt8], on key: KeyBytes) async throws(KraftError)
        -> LogIndex
    {
        let call = AwaitedGroupCall()
        call.keepsRetrying = true
        let encoded: ReplyBytes = try await call.run(by: keyspace.caller) { [self] in
            guard call.isAwaited else { return }
            keyspace.propose(command, on: key.bytes, timeout: span(nil), call)
        }
        let reply: KeyValueStore.Reply = try encoded.withBytes { bytes throws(KraftError) in
            try KeyValueStore.Reply(reply: bytes, of: call.source)
        }
        guard case .written(let number) = reply else {
            throw reply.refusal(of: key) ?? .unreadableReply(nil)
        }
        return number
    }
}
