import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft
import Synchronization

/// A sharded, replicated cache inside the program's own process. Get one from
/// `KraftMultiRaft.cache(_:_:copies:whenFull:settings:)`.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// let pages = try await kraft.cache("pages", copies: 3)
/// try await pages.put("/about", "<h1>About</h1>", ttl: .seconds(60))
/// let page: String? = try await pages.get("/about")
/// ```
///
/// A cache is a keyspace whose groups each run the key-value store of `kraft-node`. So every write
/// is durable on a majority before it returns, and takes effect once however often it is retried.
/// Any node serves any key. Placement splits, merges and moves the groups as it does others.
///
/// Keys have 1 to 4,096 bytes, and values at most 1 MiB. `timeout` is the time for all attempts of
/// a call together, or of each key in a call with many; nil means the configuration's `requestTimeout`. Any error other than
/// `outcomeUnknown` guarantees that a write did not take effect.
public final class Cache: Sendable {
    /// What a cache does when a node reaches `KraftConfiguration.maxMemoryBytes`.
    public struct WhenFull: Hashable, Sendable {
        fileprivate let evicts: Bool

        /// The least used keys are removed to make room.
        public static let evict = WhenFull(evicts: true)
        /// No key is removed. Writes that add data throw `full`.
        public static let refuse = WhenFull(evicts: false)
    }

    /// A value with its version. The version changes with every write of the key.
    public struct Entry<Value: CacheValue>: Sendable {
        /// The key's value.
        public let value: Value
        /// Pass it to `Condition.version(_:)` to write only if the key hasn't changed.
        public let version: LogIndex
    }

    /// What must hold for a key, or else the write throws `conflict` and changes nothing.
    public struct Condition: Hashable, Sendable {
        let version: LogIndex

        /// The key has no value.
        public static let absent = Condition(version: .zero)
        /// The key still has this version.
        public static func version(_ version: LogIndex) -> Condition { Condition(version: version) }
    }

    /// What all handles of one cache on one node share.
    package final class Shared: Sendable {
        let whenFull: WhenFull
        package let counts = CacheCounts()
        let flights = SingleFlight()
        /// The evictor's timer keeps it alive. It refers to the keyspace, which holds this object.
        fileprivate let evictor = Mutex(WeakEvictor())

        fileprivate init(_ whenFull: WhenFull) { self.whenFull = whenFull }
    }

    fileprivate struct WeakEvictor { weak var value: Evictor? }

    /// Nil on a simulated node.
    package let kraft: KraftMultiRaft?
    package let keyspace: LoopKeyspace
    package let shared: Shared
    /// Nil unless the cache evicts.
    package let evictor: Evictor?

    /// The name with which the cache was opened. It is also the name of its keyspace.
    public var name: String { keyspace.table.name }

    fileprivate init(_ kraft: KraftMultiRaft?, _ keyspace: LoopKeyspace, _ shared: Shared) {
        (self.kraft, self.keyspace, self.shared) = (kraft, keyspace, shared)
        // Another node's limit counts too, so even a node without a limit evicts as a leader.
        evictor = shared.evictor.withLock { known in
            guard shared.whenFull.evicts, known.value == nil else { return known.value }
            let evictor = Evictor(keyspace) { [counts = shared.counts] in
                counts.evictions.add($0, ordering: .relaxed)
            }
            evictor.start()
            known.value = evictor
            return evictor
        }
    }

    /// Creates an empty store. Its hash table has a random seed, which keeps clients from choosing
    /// keys that collide.
    package static func makeStore() -> KeyValueStore {
        KeyValueStore(tableSeed: Environment.randomNumber())
    }

    /// Creates a store into which a backup is read. A backup's claims may have been revoked since.
    package static func makeStoreForBackup() -> KeyValueStore {
        var store: KeyValueStore = makeStore()
        store.dropsRestoredClaims = true
        return store
    }

    // MARK: Reading

    /// Returns a key's value; nil if it has none, or has expired or been evicted.
    ///
    /// - Throws: `badRequest` if the value isn't of this type.
    public func get<Value: CacheValue>(
        _ key: String, as type: Value.Type = Value.self,
        _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
    ) async throws(KraftError) -> Value? {
        try await entry(key, as: type, consistency, timeout: timeout)?.value
    }

    /// Returns a key's value with its version; nil if the key has no value.
    public func entry<Value: CacheValue>(
        _ key: String, as type: Value.Type = Value.self,
        _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
    ) async throws(KraftError) -> Entry<Value>? {
        let found: Entry<[UInt8]>? = try await read(key, consistency, timeout)
        shared.counts.note(hits: found == nil ? 0 : 1, misses: found == nil ? 1 : 0)
        guard let found else { return nil }
        return Entry(value: try Value(found.value, of: key), version: found.version)
    }

    func read(_ key: String, _ consistency: ReadConsistency, _ timeout: Duration?)
        async throws(KraftError) -> Entry<[UInt8]>?
    {
        let key = try KeyBytes(checking: key)
        let mayUseViews: Bool = ViewRoutes.allow(consistency)
        if mayUseViews, let answer = readFromView(key, consistency) {
            if keyspace.views.isYieldDue() { await Task.yield() }
            return Entry(answer)
        }
        let (call, timeout) = (AwaitedGroupCall(), span(timeout))
        var query = ByteWriter(capacity: 1 + key.bytes.count)
        Cache.write(queryFor: key, into: &query)
        (call.attempt.payload, call.keepsRetrying) = (query.bytes, true)
        (call.attempt.work, call.attempt.consistency) = (.read, consistency)
        if mayUseViews { call.attempt.views = keyspace.views }
        let reply: ReplyBytes = try await call.run(by: keyspace.caller) { [self] in
            guard call.isAwaited else { return }
            evictor?.note(readOf: key.bytes)
            keyspace.read(key.bytes, consistency, timeout: timeout, call)
        }
        return Entry(reply.withBytes(KeyValueStore.Answer.init(get:)))
    }

    static func write(queryFor key: KeyBytes, into writer: inout ByteWriter) {
        writer.write(StoreQuery.get.rawValue)
        writer.write(raw: key.bytes)
    }

    /// Answers on this thread. Nil if the read must go to the loop.
    func readFromView(_ key: KeyBytes, _ consistency: ReadConsistency) -> KeyValueStore.Answer? {
        var answer: KeyValueStore.Answer?
        keyspace.views.read(key.bytes, consistency) { access in
            answer = (access.machine as? MachineCopy<KeyValueStore>)?.machine
                .answer(.getPast(key, locksAfter: access.lastLock))
        }
        if case .locked = answer { return nil }
        if case .value = answer { evictor?.note(readOffLoop: key.bytes) }
        return answer
    }

    // MARK: Writing

    /// Sets a key's value, and returns its new version.
    ///
    /// A value of a few bytes that is put with `.absent` and a `ttl` counts as a lock, and is never
    /// evicted.
    ///
    /// - Parameter key: The key.
    /// - Parameter value: Its value.
    /// - Parameter ttl: How long the value lives, at least a millisecond; nil for no limit.
    /// - Parameter condition: What must hold for the key.
    /// - Parameter timeout: The time for all attempts together.
    /// - Throws: `conflict` if the condition doesn't hold, `tooLarge`, and `full`.
    @discardableResult
    public func put(
        _ key: String, _ value: some CacheValue, ttl: Duration? = nil,
        if condition: Condition? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> LogIndex {
        let command = KeyValueStore.Command.put(
            try KeyBytes(checking: key), value: value.cacheBytes, ifVersion: condition?.version,
            expiry: try .init(ttl))
        let reply = try await write(command, timeout, mayBeLock: condition == .absent)
        guard case .written(let version) = reply else { throw .unreadableReply(nil) }
        return version
    }

    /// Removes a key, and returns whether it had a value.
    ///
    /// - Throws: `conflict` if the condition doesn't hold.
    @discardableResult
    public func delete(_ key: String, if condition: Condition? = nil, timeout: Duration? = nil)
        async throws(KraftError) -> Bool
    {
        try await write(
            .delete(try KeyBytes(checking: key), ifVersion: condition?.version), timeout)
            == .deleted(existed: true)
    }

    /// Adds to the `Int` that a key holds, and returns the sum. A missing value counts as 0. The key
    /// keeps its time to live.
    ///
    /// - Throws: `conflict` if the value is no number, or the sum overflows.
    @discardableResult
    public func increment(_ key: String, by amount: Int = 1, timeout: Duration? = nil)
        async throws(KraftError) -> Int
    {
        let reply = try await write(
            .increment(try KeyBytes(checking: key), by: Int64(amount)), timeout)
        guard case .incremented(_, let sum) = reply else { throw .unreadableReply(nil) }
        return Int(sum)
    }

    /// Gives a key another time to live, counted from now; nil for no limit. Returns false if the
    /// key has no value.
    @discardableResult
    public func expire(_ key: String, after ttl: Duration?, timeout: Duration? = nil)
        async throws(KraftError) -> Bool
    {
        try await write(.expire(try KeyBytes(checking: key), try .init(ttl)), timeout)
            == .expirySet(true)
    }

    /// Proposes a command, and throws if the store refuses it.
    func write(
        _ command: KeyValueStore.Command, _ timeout: Duration?, mayBeLock: Bool = false
    ) async throws(KraftError) -> KeyValueStore.Reply {
        try command.checkSize()
        var writer = ByteWriter(capacity: 224)
        command.encode(into: &writer)
        var marked: [UInt8] = writer.bytes
        if mayBeLock { command.markLock(in: &marked) }
        let (bytes, timeout) = (marked, span(timeout))
        let call = AwaitedGroupCall()
        call.keepsRetrying = true
        let encoded: ReplyBytes = try await call.run(by: keyspace.caller) { [keyspace] in
            guard call.isAwaited else { return }
            keyspace.propose(bytes, on: command.key.bytes, timeout: timeout, call)
        }
        let reply: KeyValueStore.Reply = try encoded.withBytes { bytes throws(KraftError) in
            try KeyValueStore.Reply(reply: bytes, of: call.source)
        }
        if let refusal = reply.refusal(of: command.key) { throw refusal }
        return reply
    }

    func span(_ timeout: Duration?) -> Nanoseconds { keyspace.span(timeout) }
}

extension Cache.Entry<[UInt8]> {
    /// Nil if the key has no value.
    init?(_ answer: KeyValueStore.Answer) {
        guard case .value(let value, let version) = answer else { return nil }
        self.init(value: value, version: version)
    }
}

extension KraftClusterNode {
    /// Opens a cache, and creates it if it doesn't exist. Every node makes the same call, and again
    /// after each restart. A program may have several caches.
    ///
    /// - Parameter name: The cache's name, which no keyspace may have.
    /// - Parameter routing: How the keys are divided at first. A custom router isn't possible.
    /// - Parameter copies: How many replicas each group has; nil for that of `settings`, or else of
    ///   the cluster's policy.
    /// - Parameter whenFull: What the cache does at `KraftConfiguration.maxMemoryBytes`. All nodes
    ///   must say the same.
    /// - Parameter settings: The settings of the cache's keyspace, which apply when it is created.
    /// - Throws: The errors of `keyspace(_:_:copies:splitSizeBytes:settings:voters:options:_:)`. Also `conflict` if the cache is
    ///   open on this node with another `whenFull`.
    public func cache(
        _ name: String, _ routing: KeyspaceRouting = .hash(groups: 8), copies: Int? = nil,
        whenFull: Cache.WhenFull = .evict, settings: KeyspaceSettings = .init()
    ) async throws(KraftError) -> Cache {
        var settings: KeyspaceSettings = settings
        settings.copies = copies ?? settings.copies
        let keyspace: LoopKeyspace = try await keyspace(locking: name, routing, settings: settings)
        {
            Cache.makeStore()
        }
        let shared: Cache.Shared = keyspace.table.shared { Cache.Shared(whenFull) }
        guard shared.whenFull == whenFull else {
            throw KraftError(.conflict, "the cache \(name) is open with another whenFull")
        }
        if whenFull.evicts { await startEvicting(keyspace.table) }
        return Cache(cluster.kraft as? KraftMultiRaft, keyspace, shared)
    }
}

extension KraftMultiRaft {
    /// Opens a cache, and creates it if it doesn't exist: see `KraftClusterNode.cache`.
    public func cache(
        _ name: String, _ routing: KeyspaceRouting = .hash(groups: 8), copies: Int? = nil,
        whenFull: Cache.WhenFull = .evict, settings: KeyspaceSettings = .init()
    ) async throws(KraftError) -> Cache {
        try await (self as any KraftClusterNode).cache(
            name, routing, copies: copies, whenFull: whenFull, settings: settings)
    }
}
