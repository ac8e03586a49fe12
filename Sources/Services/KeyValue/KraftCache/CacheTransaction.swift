import KraftKeyValue
import KraftMultiRaft

/// The conditions and writes of `Cache.transaction(timeout:_:)`. The writes take effect in order.
public struct CacheTransaction: Sendable {
    fileprivate var own = Transaction()
    fileprivate var others: SpanningTransaction
    /// The first argument that was refused. It is thrown at the commit.
    fileprivate var fault: KraftError?

    /// Adds a condition. The transaction needn't write the key.
    public mutating func require(_ key: String, _ condition: Cache.Condition) {
        do throws(KraftError) {
            own.require(try KeyBytes(checking: key), version: condition.version)
        } catch { fault = fault ?? error }
    }

    /// Lets the transaction take effect only while this grant has the lock.
    public mutating func require(_ lock: HeldLock) { others.require(lock) }

    /// Sets a key's value, with a time to live or without.
    public mutating func put(_ key: String, _ value: some CacheValue, ttl: Duration? = nil) {
        add(key) { key throws(KraftError) in
            .put(key, value: value.cacheBytes, expiry: try .init(ttl))
        }
    }

    /// Removes a key.
    public mutating func delete(_ key: String) { add(key) { .delete($0) } }

    /// Adds to the `Int` that a key holds. A missing value counts as 0.
    public mutating func increment(_ key: String, by amount: Int = 1) {
        add(key) { .increment($0, by: Int64(amount)) }
    }

    /// Adds a command for another keyspace of the same node. It executes after the cache's writes.
    public mutating func add<Schema>(_ command: Schema.Command, to keyspace: Keyspace<Schema>) {
        others.add(command, to: keyspace)
    }

    private mutating func add(
        _ key: String, _ make: (KeyBytes) throws(KraftError) -> KeyValueStore.Command
    ) {
        do throws(KraftError) {
            let command: KeyValueStore.Command = try make(try KeyBytes(checking: key))
            try command.checkSize()
            own.add(command)
        } catch { fault = fault ?? error }
    }
}

extension Cache {
    /// Executes writes on any keys atomically: either all take effect, or none does. It may have
    /// 1,024 conditions and writes, of 4 MiB together.
    ///
    /// <!-- snippet: let stock: Cache -->
    /// ```swift
    /// try await stock.transaction {
    ///     $0.require("order/17", .absent)
    ///     $0.put("order/17", "2 pears")
    ///     $0.increment("pears", by: -2)
    /// }
    /// ```
    ///
    /// - Parameter timeout: The time for all attempts together.
    /// - Parameter build: Adds the conditions and writes. It is called once.
    /// - Throws: `conflict`, with the key, if a condition doesn't hold or a write is refused.
    public func transaction(timeout: Duration? = nil, _ build: (inout CacheTransaction) -> Void)
        async throws(KraftError)
    {
        var all = CacheTransaction(others: SpanningTransaction(beside: keyspace))
        build(&all)
        if let fault = all.fault { throw fault }
        let own: Transaction = all.own
        switch await all.others.commit(after: own, in: nil, timeout: Duration(span(timeout))) {
        case .committed: return
        case .failed(let error): throw error
        case .refused(.condition(let index, let actual)):
            let reply = KeyValueStore.Reply.conflict(.version(actual: actual))
            throw reply.refusal(of: own.conditions[index].key) ?? .unreadableReply(nil)
        case .refused(.step(let index, let reply)):
            guard own.steps.indices.contains(index),
                let refusal = KeyValueStore.Reply(bytes: reply)?.refusal(of: own.steps[index].key)
            else {
                let number: Int = index - own.steps.count
                let reason: String = all.others.reason(forRefusing: number, reply)
                throw KraftError(
                    .conflict, "commands[\(number)] for other keyspaces was refused\(reason)")
            }
            throw refusal
        }
    }
}
