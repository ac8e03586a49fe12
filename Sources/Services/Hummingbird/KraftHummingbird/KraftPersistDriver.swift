#if Hummingbird
    import Foundation
    import Hummingbird
    import KraftCache
    import KraftMultiRaft

    /// Stores Hummingbird's sessions and other persistent values in a replicated `Cache`, as JSON.
    ///
    /// A write is durable on a majority when it returns, and every node then reads it. Keys have 1 to
    /// 4,096 bytes, and values at most 1 MiB. All calls can throw the cache's `KraftError`.
    public struct KraftPersistDriver: PersistDriver {
        private let cache: Cache

        /// Creates a driver. Open the cache with `whenFull: .refuse`, unless values may be evicted.
        public init(_ cache: Cache) { self.cache = cache }

        /// Stores a value. Throws `PersistError.duplicate` if the key has one, on whichever node it was
        /// stored.
        public func create(key: String, value: some Codable & Sendable, expires: Duration?)
            async throws
        {
            let bytes: [UInt8] = try Array(JSONEncoder().encode(value))
            do {
                try await cache.put(key, bytes, ttl: expires.map(ttl), if: .absent)
            } catch {
                guard error.code == .conflict else { throw error }
                throw PersistError.duplicate
            }
        }

        /// Stores or replaces a value. If `expires` is nil, the key keeps the time to live that it has.
        public func set(key: String, value: some Codable & Sendable, expires: Duration?)
            async throws
        {
            let bytes: [UInt8] = try Array(JSONEncoder().encode(value))
            guard let expires else { return try await cache.putKeepingTTL(key, bytes) }
            try await cache.put(key, bytes, ttl: ttl(expires))
        }

        /// Returns a key's value. Throws `PersistError.invalidConversion` if it isn't of this type.
        public func get<Object: Codable & Sendable>(key: String, as type: Object.Type) async throws
            -> Object?
        {
            try await getWithTTL(key: key, as: type)?.object
        }

        /// Like `get`, with the time that the value has left. The time is nil if it doesn't expire.
        public func getWithTTL<Object: Codable & Sendable>(key: String, as type: Object.Type)
            async throws -> (object: Object, ttl: Duration?)?
        {
            guard let found = try await cache.getWithTTL(key) else { return nil }
            guard let object = try? JSONDecoder().decode(type, from: Data(found.value)) else {
                throw PersistError.invalidConversion
            }
            return (object, found.ttl)
        }

        /// Removes a key's value, if it has one.
        public func remove(key: String) async throws { try await cache.delete(key) }

        /// Callers compute the time from a date, which may have passed. Such a value expires at once.
        private func ttl(_ expires: Duration) -> Duration { max(expires, .milliseconds(1)) }
    }
#endif
