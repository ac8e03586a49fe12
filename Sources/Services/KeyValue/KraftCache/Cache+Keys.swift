import KraftKeyValue
import KraftKeyValueCalls
import KraftMultiRaft

/// The calls of a cache that concern many keys, or all of them.
extension Cache {
    /// One page of a scan.
    public struct Page<Value: CacheValue>: Sendable {
        /// The keys with their values, in the order of the keys' bytes.
        public let items: [(key: String, value: Value)]
        /// Where the scan continues; nil after the last page.
        public let next: Cursor?
    }

    /// A position in a scan. It stays valid through splits and merges, and on any node.
    public struct Cursor: Hashable, Sendable, Codable {
        fileprivate let key: [UInt8]
    }

    /// What one node has seen of a cache since it opened it.
    public struct Counts: Hashable, Sendable {
        /// The reads that have found a value.
        public let hits: Int
        /// The reads that have found none.
        public let misses: Int
        /// The keys that this node has evicted from the groups that it led.
        public let evictions: Int
    }

    private static let pageLimit: Int = 10_000

    /// This node's hits, misses and evictions.
    public var counts: Counts {
        let counts: CacheCounts = shared.counts
        return Counts(
            hits: counts.hits.load(ordering: .relaxed),
            misses: counts.misses.load(ordering: .relaxed),
            evictions: counts.evictions.load(ordering: .relaxed))
    }

    /// Reads many keys at the same time. The result lacks the keys that have no value. It isn't one
    /// snapshot: of two writes, it may show only the later one.
    public func get<Value: CacheValue>(
        _ keys: [String], as type: Value.Type = Value.self,
        _ consistency: ReadConsistency = .linearizable, timeout: Duration? = nil
    ) async throws(KraftError) -> [String: Value] {
        var found: [String: Value] = [:]
        func add(_ answer: KeyValueStore.Answer, for key: String) throws(KraftError) {
            guard let entry = Entry(answer) else { return shared.counts.note(hits: 0, misses: 1) }
            shared.counts.note(hits: 1, misses: 0)
            found[key] = try Value(entry.value, of: key)
        }
        var (queries, asked): (EncodedRequests, [String]) = (.init(capacity: keys.count), [])
        for name in keys {
            let key = try KeyBytes(checking: name)
            if ViewRoutes.allow(consistency), let answer = readFromView(key, consistency) {
                try add(answer, for: name)
                if keyspace.views.isYieldDue() { await Task.yield() }
            } else {
                queries.append(on: key.bytes) { Cache.write(queryFor: key, into: &$0) }
                asked.append(name)
            }
        }
        let batch = AwaitedBatch(queries, consistency, in: keyspace, timeout: span(timeout))
        if let evictor { batch.willStart = { evictor.note(readOf: Array($0)) } }
        await batch.run()
        for (index, name) in asked.enumerated() {
            try add(try batch.withReply(at: index) { KeyValueStore.Answer(get: $0) }, for: name)
        }
        return found
    }

    /// Puts many values at the same time, each on its own. After an error, some may be stored and
    /// others not. `transaction(timeout:_:)` stores all or none.
    public func put<Value: CacheValue>(
        _ values: [String: Value], ttl: Duration? = nil, timeout: Duration? = nil
    ) async throws(KraftError) {
        _ = try await write(each: values, timeout) { pair throws(KraftError) in
            .put(
                try KeyBytes(checking: pair.key), value: pair.value.cacheBytes,
                expiry: try .init(ttl))
        }
    }

    /// Deletes many keys at the same time, each on its own, and returns how many had a value.
    @discardableResult
    public func delete(_ keys: [String], timeout: Duration? = nil) async throws(KraftError) -> Int {
        try await write(each: keys, timeout) { key throws(KraftError) in
            .delete(try KeyBytes(checking: key))
        }.count { $0 == .deleted(existed: true) }
    }

    /// Proposes all commands that are legal, and then throws the first error.
    private func write<Items: Collection>(
        each items: Items, _ timeout: Duration?,
        _ makeCommand: (Items.Element) throws(KraftError) -> KeyValueStore.Command
    ) async throws(KraftError) -> [KeyValueStore.Reply] {
        var rest: Items.SubSequence = items[...]
        var (replies, failure): ([KeyValueStore.Reply], KraftError?) = ([], nil)
        var isInDoubt: Bool = false
        while !rest.isEmpty {
            var (requests, keys): (EncodedRequests, [KeyBytes]) = (.init(capacity: items.count), [])
            while !requests.isFull, let item = rest.popFirst() {
                do throws(KraftError) {
                    let command: KeyValueStore.Command = try makeCommand(item)
                    try command.checkSize()
                    requests.append(on: command.key.bytes) { command.encode(into: &$0) }
                    keys.append(command.key)
                } catch { failure = failure ?? error }
            }
            let batch = AwaitedBatch(requests, in: keyspace, timeout: span(timeout))
            await batch.run()
            for (index, key) in keys.enumerated() {
                do throws(KraftError) {
                    let reply = try batch.withReply(at: index) { bytes throws(KraftError) in
                        try KeyValueStore.Reply(reply: bytes, of: batch.group(at: index))
                    }
                    if let refusal = reply.refusal(of: key) { throw refusal }
                    replies.append(reply)
                } catch {
                    failure = failure ?? error
                    isInDoubt = isInDoubt || error.code == .outcomeUnknown
                }
            }
        }
        if let failure {
            throw replies.isEmpty && !isInDoubt ? failure : failure.afterPartialEffect
        }
        return replies
    }

    /// Returns one page of the keys with a prefix, from all groups. A page ends early at 4 MiB. The
    /// pages aren't one snapshot, but a key that exists throughout appears once.
    ///
    /// - Parameter prefix: What the keys begin with; empty for all keys.
    /// - Parameter cursor: The `next` of the previous page; nil for the first page.
    /// - Parameter limit: The most keys on the page, 1 to 10,000.
    /// - Parameter type: The type of the values.
    /// - Parameter consistency: How fresh each group's keys must be.
    /// - Parameter timeout: The time for the whole page.
    public func scan<Value: CacheValue>(
        prefix: String = "", from cursor: Cursor? = nil, limit: Int = 1_000,
        as type: Value.Type = Value.self, _ consistency: ReadConsistency = .linearizable,
        timeout: Duration? = nil
    ) async throws(KraftError) -> Page<Value> {
        guard (1...Cache.pageLimit).contains(limit) else {
            throw KraftError(.badRequest, "limit: 1 to \(Cache.pageLimit), not \(limit)")
        }
        let first: [UInt8] = prefix.isEmpty ? [] : try KeyBytes(checking: prefix).bytes
        let start: [UInt8] =
            cursor.flatMap { first.lexicographicallyPrecedes($0.key) ? $0.key : nil } ?? first
        let found: KeyScan = try await keyspace.scan(
            ScanRange(start: start, end: KeyScan.end(ofPrefix: first), limit: limit), consistency,
            until: .now + Duration(span(timeout)))
        return Page(
            items: try found.items.map { item throws(KraftError) in
                let key = String(decoding: item.key, as: UTF8.self)
                return (key, try Value(item.value, of: key))
            }, next: found.next.map(Cursor.init))
    }

    /// Writes a backup of the cache into a new or empty folder, as `KraftMultiRaft.backup` does for
    /// a keyspace.
    public func backup(to folder: String, timeout: Duration = .seconds(30)) async throws(KraftError)
    {
        try await nodeWithFiles().backup(keyspace: name, to: folder, timeout: timeout)
    }

    /// Restores a backup into this cache, which must be empty, as `KraftMultiRaft.restore` does for
    /// a keyspace.
    @discardableResult
    public func restore(from folder: String, timeout: Duration = .seconds(30))
        async throws(KraftError) -> RestoreReport
    {
        try await nodeWithFiles().restore(keyspace: name, from: folder, timeout: timeout) {
            Cache.makeStoreForBackup()
        }
    }

    private func nodeWithFiles() throws(KraftError) -> KraftMultiRaft {
        guard let kraft else { throw KraftError(.notImplemented, "a simulated node has no files") }
        return kraft
    }
}
