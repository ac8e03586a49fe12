import KraftMachines
import RaftCore

/// An encoded `prepare` or `decide` whose steps are all plain sets, as when a client loads data. Its
/// keys and values stay in the command's bytes, so it is valid only as long as those.
struct PlainSetsCommand {
    typealias Pair = (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)

    let bytes: UnsafeRawBufferPointer
    let head: TransactionHead
    /// The keys that a `decide` names in other groups. Nil for a `prepare`.
    let others: EncodedKeys?
    private(set) var sets: [Pair] = []

    /// Nil for any other bytes.
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        let tag = (try? reader.read(UInt8.self)).flatMap(TransactionCommand.Tag.init)
        guard tag == .prepare || tag == .decide, bytes.count <= Transaction.valueLimitBytes,
            let head = try? reader.readHead()
        else { return nil }
        self.bytes = bytes
        self.head = head
        others = tag == .decide ? EncodedKeys(from: &reader) : nil
        // The first count says `allowsBulk`, and that there are no conditions.
        guard tag == .prepare || others != nil, (try? reader.read(UInt16.self)) == 0x8000,
            let count = try? reader.read(UInt16.self) & 0x7FFF
        else { return nil }
        sets.reserveCapacity(Int(count))
        for _ in 0..<count {
            guard let key = try? reader.borrowKey(), let command = try? reader.readBlob(),
                let edit = EditView(plainSet: command), RecordTable.areEqual(edit.key, key)
            else { return nil }
            sets.append((edit.key, edit.value))
        }
        guard reader.remaining == 0, count > 0 || tag == .decide else { return nil }
    }

    /// The last set of each key, in the order of the keys.
    var lastSets: [Pair] {
        var last: [Pair] = []
        last.reserveCapacity(sets.count)
        // The sort is stable.
        for set in sets.sorted(by: { precedes($0.key, $1.key) }) {
            if let other = last.last, !precedes(other.key, set.key) { last.removeLast() }
            last.append(set)
        }
        return last
    }
}

/// An encoded `finish`. It is valid only as long as the command's bytes.
struct FinishCommand {
    let id: TransactionID
    let isCommitted: Bool
    let keys: EncodedKeys

    /// Nil for any other bytes.
    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        guard (try? reader.read(UInt8.self)) == TransactionCommand.Tag.finish.rawValue,
            let id = try? reader.readTransactionID(), let isCommitted = try? reader.readFlag(),
            let keys = EncodedKeys(from: &reader), reader.remaining == 0
        else { return nil }
        self.id = id
        self.isCommitted = isCommitted
        self.keys = keys
    }
}

/// A list of keys in the bytes of a transaction's command.
struct EncodedKeys: Sequence, IteratorProtocol {
    let count: Int
    /// The size of all keys together.
    private(set) var sizeBytes: Int = 0
    private var rest: ByteReader

    /// Nil unless the list is whole, and each key has a valid length.
    init?(from reader: inout ByteReader) {
        guard let count = try? Int(reader.read(UInt16.self)) else { return nil }
        self.count = count
        let start: UnsafeRawBufferPointer = reader.rest
        for _ in 0..<count {
            guard let key = try? reader.borrowKey(),
                (1...KeyBytes.sizeLimitBytes).contains(key.count)
            else { return nil }
            sizeBytes += key.count
        }
        rest = ByteReader(UnsafeRawBufferPointer(rebasing: start.dropLast(reader.remaining)))
    }

    mutating func next() -> UnsafeRawBufferPointer? { try? rest.borrowKey() }
}

extension ByteReader {
    fileprivate mutating func borrowKey() throws(Malformed) -> UnsafeRawBufferPointer {
        try read(count: Int(try read(UInt16.self)))
    }
}
