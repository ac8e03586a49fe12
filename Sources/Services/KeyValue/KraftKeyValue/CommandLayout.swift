import KraftMachines
import RaftCore

// How the commands and replies of `KeyValueStore` are encoded.
//
// A "lock" here is a key that a client uses as a lock, and that is therefore never evicted
// (`StoreRecord.Lock`).
//
// The bytes of a command in the log, little-endian:
//
//     offset  size
//     0       1     operation: 1 put, 2 delete, 3 append, 4 increment, 5 expire
//     1       1     flags: bit 0, an if_version follows (put, delete and expire only); bits 1 and
//                   2, the expiry (put and expire only): 0 never, 1 after, 2 at, 3 unchanged; bits
//                   3 to 5, when it applies (expire only): the raw value of `ExpiryCondition`; bit
//                   6, the key is a lock (a put with if_version 0 and `after`); bit 7, with bit 6:
//                   the lock is a lasting one
//     2       2     key length, 1...4,096
//     4       4     value length; 0 for all but put and append
//     8       8     if_version, when bit 0 of the flags is set
//     …       8     the expiry in milliseconds, if it is `after` or `at`; an `at` with `carriedFlag`
//                   in its two highest bytes is the end of a time to live
//     …       8     by, signed (increment only)
//     …             the key, then the value; nothing follows
//
// Every replica refuses a command that breaks these rules. A value over the limit doesn't break
// them. It is answered `tooLarge`, because for an append that depends on the state.

/// A command that is decoded without copying its key and value. Borrows the log's memory.
struct CommandView {
    enum Operation: UInt8 {
        case put = 1
        case delete, append, increment, expire
    }

    var operation: Operation
    var ifVersion: LogIndex?
    var by: Int64 = 0
    var expiry = KeyValueStore.Expiry.never
    var condition = KeyValueStore.ExpiryCondition.always
    var lock = StoreRecord.Lock.none
    var key: UnsafeRawBufferPointer
    var value: UnsafeRawBufferPointer

    static let hasVersionFlag: UInt8 = 1
    /// The position of the expiry's lowest bit.
    static let expiryShift: UInt8 = 1
    static let conditionShift: UInt8 = 3
    static let lockFlag: UInt8 = 64
    static let lastingFlag: UInt8 = 128
    static let headerSize = 8

    /// Nil for bytes that aren't exactly one command.
    init?(_ bytes: UnsafeRawBufferPointer) {
        guard let (view, size) = CommandView.parse(bytes), size == bytes.count else { return nil }
        self = view
    }

    /// The command at the start of the bytes, and its size.
    static func parse(_ bytes: UnsafeRawBufferPointer) -> (CommandView, size: Int)? {
        guard bytes.count >= headerSize, let operation = Operation(rawValue: bytes[0]) else {
            return nil
        }
        let isLock = operation == .put && bytes[1] & lockFlag != 0
        let flags = isLock ? bytes[1] & ~(lockFlag | lastingFlag) : bytes[1]
        let keyCount = Int(
            UInt16(littleEndian: bytes.loadUnaligned(fromByteOffset: 2, as: UInt16.self)))
        let valueCount = Int(
            UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: 4, as: UInt32.self)))
        guard (1...KeyValueStore.keySizeLimitBytes).contains(keyCount) else { return nil }

        let hasVersion = flags & hasVersionFlag != 0
        let expiry = flags >> expiryShift & 3
        let condition = KeyValueStore.ExpiryCondition(rawValue: flags >> conditionShift)
        guard let condition else { return nil }
        switch operation {
        case .put: guard condition == .always else { return nil }
        case .delete: guard valueCount == 0, flags & ~hasVersionFlag == 0 else { return nil }
        case .append: guard flags == 0 else { return nil }
        case .increment: guard valueCount == 0, flags == 0 else { return nil }
        case .expire: guard valueCount == 0 else { return nil }
        }
        let hasTime = expiry == 1 || expiry == 2
        let hasNumber = hasVersion || operation == .increment
        let keyStart = headerSize + (hasNumber ? 8 : 0) + (hasTime ? 8 : 0)
        let end = keyStart + keyCount + valueCount
        guard bytes.count >= end else { return nil }

        var view = CommandView(
            operation: operation,
            key: UnsafeRawBufferPointer(rebasing: bytes[keyStart..<(keyStart + keyCount)]),
            value: UnsafeRawBufferPointer(rebasing: bytes[(keyStart + keyCount)..<end]))
        if hasNumber {
            let number = UInt64(
                littleEndian: bytes.loadUnaligned(fromByteOffset: headerSize, as: UInt64.self))
            if hasVersion {
                view.ifVersion = LogIndex(number)
            } else {
                view.by = Int64(bitPattern: number)
            }
        }
        view.condition = condition
        if isLock { view.lock = bytes[1] & lastingFlag != 0 ? .lasting : .conditional }
        var time: UInt64 = 0
        if hasTime {
            time = UInt64(
                littleEndian: bytes.loadUnaligned(fromByteOffset: keyStart - 8, as: UInt64.self))
        }
        view.expiry = KeyValueStore.Expiry(kind: expiry, milliseconds: time)
        guard !isLock || view.ifVersion == .zero && expiry == 1 else { return nil }
        return (view, end)
    }

    init(
        operation: Operation, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer
    ) {
        self.operation = operation
        self.key = key
        self.value = value
    }
}

extension KeyValueStore.Command: BinaryCodable {
    /// Writes the command in the layout that the log stores.
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let key, let value, let ifVersion, let expiry):
            writeHeader(
                .put, key, valueCount: value.count, number: ifVersion?.rawValue, expiry: expiry,
                to: &writer)
            writer.write(raw: value)
        case .delete(let key, let ifVersion):
            writeHeader(.delete, key, valueCount: 0, number: ifVersion?.rawValue, to: &writer)
        case .expire(let key, let expiry, let condition, let ifVersion):
            writeHeader(
                .expire, key, valueCount: 0, number: ifVersion?.rawValue, expiry: expiry,
                condition: condition, to: &writer)
        case .append(let key, let value):
            writeHeader(.append, key, valueCount: value.count, number: nil, to: &writer)
            writer.write(raw: value)
        case .increment(let key, let by):
            writeHeader(.increment, key, valueCount: 0, number: UInt64(bitPattern: by), to: &writer)
        }
    }

    /// Sets the lock flag in the command's encoding, so that its key is never evicted. Does nothing
    /// unless the command puts a missing key with a time to live and a short value.
    package func markLock(in encoded: inout [UInt8]) {
        guard case .put(_, let value, .zero?, .after) = self,
            value.count <= StoreRecord.Lock.valueLimitBytes
        else { return }
        encoded[1] |= CommandView.lockFlag | CommandView.lastingFlag
    }

    private func writeHeader(
        _ operation: CommandView.Operation, _ key: KeyValueStore.Key, valueCount: Int,
        number: UInt64?, expiry: KeyValueStore.Expiry = .never,
        condition: KeyValueStore.ExpiryCondition = .always, to writer: inout ByteWriter
    ) {
        let hasVersion = number != nil && operation != .increment
        let (kind, time) = expiry.code
        writer.write(operation.rawValue)
        writer.write(
            (hasVersion ? CommandView.hasVersionFlag : 0) | kind << CommandView.expiryShift
                | condition.rawValue << CommandView.conditionShift)
        writer.write(UInt16(key.bytes.count))
        writer.write(UInt32(valueCount))
        if let number { writer.write(number) }
        if let time { writer.write(time) }
        writer.write(raw: key.bytes)
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        // A copy of the reader looks ahead. The reader itself then skips what was used.
        var ahead = reader
        let rest = try ahead.read(count: ahead.remaining)
        guard let (view, size) = CommandView.parse(rest),
            let key = KeyValueStore.Key(view.key)
        else { throw ByteReader.Malformed() }
        _ = try reader.read(count: size)
        self =
            switch view.operation {
            case .put:
                .put(
                    key, value: Array(view.value), ifVersion: view.ifVersion, expiry: view.expiry)
            case .delete: .delete(key, ifVersion: view.ifVersion)
            case .append: .append(key, value: Array(view.value))
            case .increment: .increment(key, by: view.by)
            case .expire:
                .expire(
                    key, view.expiry, condition: view.condition, ifVersion: view.ifVersion)
            }
    }
}

extension KeyValueStore.Expiry {
    /// Two bits that name the case, and the milliseconds of `after` and `at`.
    var code: (kind: UInt8, milliseconds: UInt64?) {
        switch self {
        case .never: (0, nil)
        case .after(let milliseconds): (1, milliseconds)
        case .at(let time): (2, time.milliseconds)
        case .unchanged: (3, nil)
        }
    }

    /// - `kind`: only its lowest two bits count.
    init(kind: UInt8, milliseconds: UInt64) {
        self =
            switch kind & 3 {
            case 0: .never
            case 1: .after(milliseconds: milliseconds)
            case 2: .at(GroupTime(milliseconds: milliseconds))
            default: .unchanged
            }
    }
}

// A reply: one byte that names the case, then its numbers, 8 bytes each.
extension KeyValueStore.Reply: BinaryCodable {
    /// Writes one byte that names the case, and then the case's values.
    public func encode(into writer: inout ByteWriter) {
        switch self {
        case .written(let version):
            writer.write(UInt8(1))
            writer.write(version.rawValue)
        case .deleted(let existed):
            writer.write(UInt8(existed ? 3 : 2))
        case .appended(let version, let length):
            writer.write(UInt8(4))
            writer.write(version.rawValue)
            writer.write(length)
        case .incremented(let version, let value):
            writer.write(UInt8(5))
            writer.write(version.rawValue)
            writer.write(value)
        case .conflict(.version(let actual)):
            writer.write(UInt8(6))
            writer.write(actual.rawValue)
        case .conflict(.notANumber): writer.write(UInt8(7))
        case .conflict(.overflow): writer.write(UInt8(8))
        case .tooLarge: writer.write(UInt8(9))
        case .expirySet(let isSet): writer.write(UInt8(isSet ? 11 : 10))
        case .locked: writer.write(KeyValueStore.lockedMark)
        }
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 1: self = .written(version: LogIndex(try reader.read()))
        case 2: self = .deleted(existed: false)
        case 3: self = .deleted(existed: true)
        case 4: self = .appended(version: LogIndex(try reader.read()), length: try reader.read())
        case 5:
            self = .incremented(version: LogIndex(try reader.read()), value: try reader.read())
        case 6: self = .conflict(.version(actual: LogIndex(try reader.read())))
        case 7: self = .conflict(.notANumber)
        case 8: self = .conflict(.overflow)
        case 9: self = .tooLarge
        case 10: self = .expirySet(false)
        case 11: self = .expirySet(true)
        case KeyValueStore.lockedMark: self = .locked
        default: throw ByteReader.Malformed()
        }
    }
}
