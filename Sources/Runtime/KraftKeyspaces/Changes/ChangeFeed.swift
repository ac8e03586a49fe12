/// The keys that a feed follows, or a scan reads.
public struct KeySelection: Hashable, Sendable {
    package let interval: KeyInterval

    /// The keys that begin with this text; all keys if it is empty.
    public static func prefix(_ prefix: String) -> KeySelection {
        KeySelection(interval: KeyInterval(prefix: Array(prefix.utf8)))
    }

    /// One key.
    public static func key(_ key: String) -> KeySelection {
        KeySelection(interval: KeyInterval(key: Array(key.utf8)))
    }

    /// The keys from `start` (inclusive) to `end` (exclusive), in the order of their bytes.
    public static func range(from start: String, before end: String? = nil) -> KeySelection {
        KeySelection(
            interval: KeyInterval(start: Array(start.utf8), end: end.map { Array($0.utf8) }))
    }
}

/// The key of a change, or of a scanned record. Keys are equal only if their bytes are.
public struct ChangedKey: Hashable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    /// The key as the keyspace stores it.
    public let bytes: [UInt8]

    package init(bytes: [UInt8]) { self.bytes = bytes }
    public init(stringLiteral text: String) { bytes = Array(text.utf8) }

    /// The key as text. Use `bytes` for keys that aren't UTF-8.
    public var description: String { String(decoding: bytes, as: UTF8.self) }
}

/// One event of a feed.
public enum ChangeEvent<Value: Sendable>: Sendable {
    /// Forget what you hold of these keys. A `put` for each present key follows, and then `synced`.
    case reset
    /// The keys that followed a `reset` are complete.
    case synced
    /// The key has this value.
    case put(ChangedKey, Value, version: UInt64)
    /// The key was deleted, has expired or was evicted.
    case delete(ChangedKey, version: UInt64)
}

extension ChangeEvent: Equatable where Value: Equatable {}

/// Events that a feed delivers together. A transaction's changes in one group are in one batch.
public struct ChangeBatch<Value: Sendable>: Sendable {
    /// Empty if only the cursor has moved.
    public let events: [ChangeEvent<Value>]
    /// The position after these events.
    public let cursor: ChangeCursor

    package init(events: [ChangeEvent<Value>], cursor: ChangeCursor) {
        (self.events, self.cursor) = (events, cursor)
    }

    /// Decodes a reader's batch. Throws `badRequest` with the key of a value that `decode` refuses.
    package init(_ changes: EncodedChanges, _ decode: (UnsafeRawBufferPointer) -> Value?)
        throws(KraftError)
    {
        var events: [ChangeEvent<Value>] = []
        for segment in changes.segments {
            switch segment {
            case .reset: events.append(.reset)
            case .synced: events.append(.synced)
            case .records(let bytes):
                try EncodedChanges.forEachRecord(in: bytes) { record throws(KraftError) in
                    events.append(try ChangeBatch.event(of: record, decode))
                }
            }
        }
        self.init(events: events, cursor: changes.cursor)
    }

    private static func event(
        of record: ChangeRecord, _ decode: (UnsafeRawBufferPointer) -> Value?
    ) throws(KraftError) -> ChangeEvent<Value> {
        let key: ChangedKey = ChangedKey(bytes: [UInt8](record.key))
        guard let bytes = record.value else { return .delete(key, version: record.version) }
        guard let value = decode(bytes) else {
            let name: Substring = key.description.prefix(128)
            throw KraftError(.badRequest, "the value of '\(name)' is no \(Value.self)")
        }
        return .put(key, value, version: record.version)
    }
}

/// The committed changes of some keys. Each key's changes come once and in order, through elections,
/// restarts, splits, merges and moves. There is no order between the keys of different groups.
///
/// The first batch comes at once, and later batches when there are changes. While the keys are idle,
/// an empty batch comes every few seconds. The feed reads only while you wait for a batch.
///
/// The sequence ends only if its task is cancelled. It throws `unavailable` if some of its keys can't
/// be read within its timeout; go on with the last cursor then.
public struct ChangeFeed<Value: Sendable>: AsyncSequence, Sendable {
    public typealias Element = ChangeBatch<Value>
    public typealias Failure = KraftError
    /// Returns the next batch of one iteration.
    package typealias Next = @Sendable () async throws(KraftError) -> ChangeBatch<Value>

    private let open: @Sendable (ChangeCursor?) throws(KraftError) -> Next
    /// Where each iteration begins.
    package var start: ChangeCursor?

    package init(
        after start: ChangeCursor?,
        open: @escaping @Sendable (ChangeCursor?) throws(KraftError) -> Next
    ) {
        (self.start, self.open) = (start, open)
    }

    package init(
        _ keyspace: LoopKeyspace, _ keys: KeySelection, after start: ChangeCursor?,
        timeout: Duration, decode: @escaping @Sendable (UnsafeRawBufferPointer) -> Value?
    ) {
        self.init(after: start) { cursor throws(KraftError) in
            let owner: ReaderOwner = ReaderOwner(
                try ChangeReader(
                    keyspace, keys.interval, after: cursor, limit: 4_096, timeout: timeout))
            return { () async throws(KraftError) in
                defer { withExtendedLifetime(owner) {} }
                return try ChangeBatch(try await owner.reader.next(), decode)
            }
        }
    }

    public struct AsyncIterator: AsyncIteratorProtocol {
        public typealias Failure = KraftError

        /// Nil once the iteration has begun.
        fileprivate var feed: ChangeFeed?
        /// Nil before the iteration and after its end.
        fileprivate var nextBatch: Next?

        public mutating func next() async throws(KraftError) -> ChangeBatch<Value>? {
            try await next(isolation: #isolation)
        }

        public mutating func next(isolation actor: isolated (any Actor)?) async throws(KraftError)
            -> ChangeBatch<Value>?
        {
            if let feed = feed.take() { nextBatch = try feed.open(feed.start) }
            do throws(KraftError) {
                if !Task.isCancelled { return try await nextBatch?() }
            } catch {
                nextBatch = nil
                guard Task.isCancelled else { throw error }
            }
            nextBatch = nil
            return nil
        }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(feed: self) }
}

/// Closes a reader when its iteration is dropped.
private final class ReaderOwner: Sendable {
    let reader: ChangeReader

    init(_ reader: ChangeReader) { self.reader = reader }

    deinit { reader.close() }
}

extension Keyspace {
    /// Follows the records of a keyspace whose nodes run a `RecordStateMachine`. This form is for
    /// clients that know only the keyspace's schema.
    ///
    /// - Parameter type: The type of the records' values.
    /// - Parameter keys: The keys to follow.
    /// - Parameter cursor: Where to begin: after an earlier batch, `.now`, or nil for the present
    ///   state.
    /// - Parameter timeout: How long some keys may be out of reach before the feed throws.
    public func changes<Value: BinaryCodable>(
        of type: Value.Type, in keys: KeySelection = .prefix(""), after cursor: ChangeCursor? = nil,
        timeout: Duration = .seconds(30)
    ) -> ChangeFeed<Value> {
        ChangeFeed(onLoop, keys, after: cursor, timeout: timeout) { bytes in
            var reader: ByteReader = ByteReader(bytes)
            reader.content = .reply
            guard let value = try? Value(from: &reader), reader.remaining == 0 else { return nil }
            return value
        }
    }
}
