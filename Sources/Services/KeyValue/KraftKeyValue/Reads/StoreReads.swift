import KraftBase

/// A batch of reads for one group's store, such as those of a Redis client.
///
/// This code runs on the node whose replica serves the batch. Its payload is a list of reads. Each
/// read is a `Part` (one byte), the key's length (two bytes) and the key.
package enum StoreReads {
    /// The limit on the replies to a read that was forwarded to another node. With one more value,
    /// they still fit into a message between servers.
    package static let passedReplyLimitBytes = 6 << 20

    /// What is read from a key, or from all keys.
    package enum Part: UInt8 {
        case value, length, presence
        /// In milliseconds: the remaining time, and the time of expiry.
        case timeLeft, expiry
        case keyCount, someKey
        /// A step of a walk over all keys, with its request instead of a key.
        case walk
        /// For `WATCH`.
        case version
        /// Changes whenever the key does, even if it is missing before and after. Replicas may
        /// differ.
        case stamp
        /// `KeyValueStore.fingerprint`, and the numbers of keys in all databases.
        case fingerprint, census
        /// Whether the key expires at a named time.
        case hasNamedTime

        /// Whether it is about a single key.
        package var isOfKey: Bool {
            switch self {
            case .value, .length, .presence, .timeLeft, .expiry, .version, .stamp, .fingerprint,
                .hasNamedTime:
                true
            case .keyCount, .someKey, .walk, .census: false
            }
        }
    }

    /// Performs the reads in a payload, and returns the encoded replies. Stops at the first
    /// malformed read.
    ///
    /// - Parameter limit: once the replies have this size in bytes, further values are omitted.
    package static func replies(
        to reads: UnsafeRawBufferPointer, from store: borrowing KeyValueStore, at now: GroupTime,
        limit: Int
    ) -> ByteWriter {
        var replies = ByteWriter(capacity: reads.count > 64 ? 960 : 256)
        var reader = ByteReader(reads)
        var ahead: ByteReader = reader
        while let (part, key) = nextRead(&reader) {
            if reader.remaining > 0, ahead.remaining > reader.remaining {
                store.prefetch { nextRead(&ahead)?.key }
            }
            switch part {
            case .value where replies.count >= limit: EditReply.omitted.write(to: &replies)
            case .value, .length, .presence:
                store.withValue(of: key) { value in
                    guard let value else { return EditReply.none.write(to: &replies) }
                    switch part {
                    case .value: EditReply.value(value).write(to: &replies)
                    case .length: EditReply.number(Int64(value.count)).write(to: &replies)
                    default: EditReply.done.write(to: &replies)
                    }
                }
            case .timeLeft: reply(store.storedExpiry(of: key), since: now).write(to: &replies)
            case .expiry: reply(store.expiry(of: key), since: .zero).write(to: &replies)
            case .hasNamedTime:
                (store.expiresAtNamedTime(key) ? EditReply.done : .none).write(to: &replies)
            case .keyCount:
                EditReply.number(Int64(store.keyCount(inDatabase: key.first))).write(to: &replies)
            case .census:
                for census in (0..<KeyDatabase.count).map(store.census) {
                    EditReply.number(Int64(census.keyCount)).write(to: &replies)
                    EditReply.number(Int64(census.expiringCount)).write(to: &replies)
                }
            case .fingerprint:
                EditReply.number(Int64(bitPattern: store.fingerprint(of: key).rawValue)).write(
                    to: &replies)
            case .someKey: replyWithSomeKey(near: key, from: store, &replies)
            case .walk: try? replyWithStep(to: key, from: store, &replies)
            case .version, .stamp:
                let version = store.version(of: key)
                let isMissing = part == .stamp && version == .zero
                let number = isMissing ? store.removalMark : version.rawValue
                EditReply.number(Int64(bitPattern: number)).write(to: &replies)
            }
        }
        return replies
    }

    /// Marks the keys whose value or presence a payload reads as used, for eviction. Stops at the
    /// first malformed read.
    package static func noteUse(of reads: UnsafeRawBufferPointer, in store: inout KeyValueStore) {
        var reader = ByteReader(reads)
        while let (part, key) = nextRead(&reader) {
            if part == .value || part == .presence { store.noteUse(of: key) }
        }
    }

    /// The payload of a call that reads the value of a key.
    package static func payload(reading key: [UInt8]) -> [UInt8] {
        var writer = ByteWriter(capacity: 3 + key.count)
        writer.write(Part.value.rawValue)
        writer.write(UInt16(key.count))
        writer.write(raw: key)
        return writer.bytes
    }

    /// The payload of a call that reads the value of a key, and then its time to live.
    package static func payload(readingWithTimeLeft key: [UInt8]) -> [UInt8] {
        let value: [UInt8] = payload(reading: key)
        return value + [Part.timeLeft.rawValue] + value.dropFirst()
    }

    /// Decodes the next read. Returns nil at the end of the payload, or if the read is malformed.
    package static func nextRead(
        _ reader: inout ByteReader
    ) -> (part: Part, key: UnsafeRawBufferPointer)? {
        guard let part = (try? reader.read(UInt8.self)).flatMap(Part.init(rawValue:)),
            let count = try? reader.read(UInt16.self), let key = try? reader.read(count: Int(count))
        else { return nil }
        return (part, key)
    }

    /// The milliseconds from `start` to `expiry`. The reply is `none` for a missing key, and `done`
    /// for a key that doesn't expire.
    private static func reply(_ expiry: GroupTime?, since start: GroupTime) -> EditReply {
        guard let expiry else { return .none }
        guard expiry != .never else { return .done }
        let (end, start) = (expiry.milliseconds, start.milliseconds)
        return .number(Int64(clamping: end - min(end, start)))
    }
}

extension KeyValueStore {
    /// The number of keys in a database. A nil `number` counts all databases.
    package func keyCount(inDatabase number: UInt8?) -> Int {
        number.map { census(ofDatabase: Int($0) % KeyDatabase.count).keyCount } ?? keyCount
    }
}
