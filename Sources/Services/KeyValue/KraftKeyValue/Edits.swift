import KraftMachines
import RaftCore

// Edits are the store's second kind of command, which the Redis port uses. Many edits share one log
// entry, and each gets its own reply. This file has their encoding (`EditWriter`, `EditView`),
// their replies, and how `KeyValueStore` applies them.
//
// A key that "is a lock" is never evicted (`StoreRecord.Lock`).
//
// A command of edits is the byte 16, then one or more edits, each little-endian:
//
//     offset  size
//     0       1     operation, see `EditOperation`
//     1       1     bits 0 to 3: `EditFlags`, but 0 to 2 of an expire are its `ExpiryCondition`;
//                   bits 4 and 5, for set and expire: the expiry, as in other commands; bit 6, for
//                   set: the key is a lock; bit 7, with bit 6: a lasting one
//     2       2     key length, 1...4,096; 0 for removeAll
//     4       4     value length; 0 for delete, increment, expire and removeAll
//     8       4     length of the expected value; 0 without the flag
//     12      8     by, the offset of an overwrite, or the expiry's milliseconds; for a removeAll
//                   of one database, its number plus 1; for a read, the longest value that it
//                   replies; otherwise 0
//     20      …     the key, the value, the expected value
//
// The reply has one part for each edit, see `EditReply`. A read whose value is over its limit
// replies `omitted` and ends the command: later edits have no effect and no reply.
//
// A readExpiry with the number 2 or 3 and a value of 8 bytes belongs to a `KeyHold`.
// A removeAll with a value of 9 bytes is a `FlushHold.Step`. A readExpiry with the number 4 is a claim.

/// Builds a command of edits, which take effect in order and at one log index. Keys and values are
/// copied straight into the command's bytes.
public struct EditWriter: Sendable {
    /// What each edit takes beside its key and values.
    package static var headerSizeBytes: Int { EditView.headerSize }

    private var writer = ByteWriter()

    /// Creates a writer without edits.
    public init() {}

    /// Whether no edit has been written yet.
    public var isEmpty: Bool { writer.count == 0 }

    /// The command's bytes; none if it has no edits.
    public var bytes: [UInt8] { writer.bytes }

    /// Calls `body` with the key of each edit. The key is empty if the edit concerns all keys.
    public func forEachKey(_ body: (UnsafeRawBufferPointer) -> Void) {
        writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
            while reader.remaining > 0, let edit = try? EditView(from: &reader) { body(edit.key) }
        }
    }

    /// Calls `body` if the edit at byte offset `start` is a `set` without flags or expiry.
    /// Otherwise returns nil. Offset 0 means the first edit.
    package func withPlainSet<Value>(
        at start: Int,
        _ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Value
    ) -> Value? {
        writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(
                UnsafeRawBufferPointer(rebasing: bytes.dropFirst(max(1, start))))
            guard let edit = try? EditView(from: &reader), edit.operation == .set,
                edit.flags.isEmpty,
                case .never = edit.expiry
            else { return nil }
            return body(edit.key, edit.value)
        }
    }

    /// Appends whole edits from the bytes of another writer.
    package mutating func add(encoded edits: [UInt8]) {
        if isEmpty { writer.write(EditView.mark) }
        writer.write(raw: edits)
    }

    /// Appends an edit.
    ///
    /// The key has 1 to `keySizeLimitBytes` bytes.
    /// `number` is what an increment adds, or where an overwrite begins.
    /// Only `set` and `expire` take an `expiry`.
    /// Only `expire` takes a `condition`.
    public mutating func add(
        _ operation: EditOperation, _ flags: EditFlags = [], key: UnsafeRawBufferPointer,
        value: UnsafeRawBufferPointer = .init(start: nil, count: 0),
        expected: UnsafeRawBufferPointer = .init(start: nil, count: 0), number: Int64 = 0,
        expiry: KeyValueStore.Expiry = .never,
        condition: KeyValueStore.ExpiryCondition = .always
    ) {
        let (kind, time) = expiry.code
        if isEmpty {
            let size = 1 + EditView.headerSize + key.count + value.count + expected.count
            writer = ByteWriter(capacity: size)
            writer.write(EditView.mark)
        }
        writer.write(operation.rawValue)
        writer.write(flags.rawValue | condition.rawValue | kind << EditView.expiryShift)
        writer.write(UInt16(key.count))
        writer.write(UInt32(value.count))
        writer.write(UInt32(expected.count))
        writer.write(time.map { Int64(bitPattern: $0) } ?? number)
        writer.write(raw: key)
        writer.write(raw: value)
        writer.write(raw: expected)
    }
}

/// What an edit does to its key.
public enum EditOperation: UInt8, Sendable {
    /// Replaces the key's value, or creates the key.
    case set = 1
    /// Deletes the key.
    case delete
    /// Adds bytes to the end of the key's value.
    case append
    /// Works only on numbers in their shortest form.
    case increment
    /// Replaces bytes from an offset on. A gap before it is filled with zeros.
    case overwrite
    /// Changes when the key expires. A key that expires at once is deleted.
    case expire
    /// Adds the decimal number in `value`, which may have a fraction.
    case addFraction
    /// Deletes all keys of the group, or of one Redis database. `key` is empty.
    case removeAll
    /// Changes nothing. Replies the value, for reads within a transaction.
    case read
    /// Changes nothing. Replies the milliseconds until the key expires, or the time of expiry if
    /// `number` is 1. Replies `done` if the key never expires, and `none` if it has no value.
    case readExpiry
}

/// Conditions of `set` and `delete`, and what these and `expire` reply.
public struct EditFlags: OptionSet, Sendable {
    public let rawValue: UInt8
    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// Only if the key has a value.
    public static let ifPresent = EditFlags(rawValue: 1)
    /// Only if the key has no value.
    public static let ifMissing = EditFlags(rawValue: 2)
    /// Only if the key has the expected value.
    public static let ifEqual = EditFlags(rawValue: 4)
    /// The reply is the value before the edit, even if its conditions aren't met.
    public static let returnsOld = EditFlags(rawValue: 8)
    /// For a `set` with an expiry: the key is never evicted.
    package static let isLock = EditFlags(rawValue: 64)
    /// With `isLock`: the key stays a lock however it is replaced.
    package static let isLasting = EditFlags(rawValue: 128)

    var lock: StoreRecord.Lock {
        !contains(.isLock) ? .none : contains(.isLasting) ? .lasting : .conditional
    }
}

/// An edit that is decoded without copying its key and values. Borrows the log's memory.
struct EditView {
    static let mark: UInt8 = 16
    static let headerSize = 20
    static let expiryShift: UInt8 = 4

    var operation: EditOperation
    var flags: EditFlags
    var expiry: KeyValueStore.Expiry
    var condition = KeyValueStore.ExpiryCondition.always
    var number: Int64
    var key: UnsafeRawBufferPointer
    var value: UnsafeRawBufferPointer
    var expected: UnsafeRawBufferPointer

    /// Throws for bytes that no `EditWriter` could have written.
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        // Read the header in one piece, because each replica reads each edit several times.
        let header = try reader.read(count: EditView.headerSize)
        func field<Number: FixedWidthInteger>(at offset: Int, _: Number.Type) -> Number {
            Number(littleEndian: header.loadUnaligned(fromByteOffset: offset, as: Number.self))
        }
        guard let operation = EditOperation(rawValue: header[0]) else {
            throw ByteReader.Malformed()
        }
        self.operation = operation
        var bits = header[1]
        let keyEnd = Int(field(at: 2, UInt16.self))
        let valueEnd = keyEnd + Int(field(at: 4, UInt32.self))
        let rest = try reader.read(count: valueEnd + Int(field(at: 8, UInt32.self)))
        number = field(at: 12, Int64.self)
        key = UnsafeRawBufferPointer(rebasing: rest[..<keyEnd])
        value = UnsafeRawBufferPointer(rebasing: rest[keyEnd..<valueEnd])
        expected = UnsafeRawBufferPointer(rebasing: rest[valueEnd...])
        let isLock = operation == .set && bits & EditFlags.isLock.rawValue != 0
        let lockBits = isLock ? bits & EditFlags([.isLock, .isLasting]).rawValue : 0
        bits &= ~lockBits
        let kind = bits >> EditView.expiryShift
        expiry = .init(kind: kind, milliseconds: UInt64(bitPattern: number))
        let hasTime = kind == 1 || kind == 2
        if operation == .expire {
            guard let condition = KeyValueStore.ExpiryCondition(rawValue: bits & 7) else {
                throw ByteReader.Malformed()
            }
            self.condition = condition
            bits &= EditFlags.returnsOld.rawValue
        }
        flags = EditFlags(rawValue: bits & 15 | lockBits)
        guard isValid(hasNumber: number != 0 && !hasTime),
            kind == 0 || kind <= 3 && (operation == .set || operation == .expire)
        else { throw ByteReader.Malformed() }
    }

    private func isValid(hasNumber: Bool) -> Bool {
        let isKey =
            operation == .removeAll
            ? key.isEmpty : (1...KeyValueStore.keySizeLimitBytes).contains(key.count)
        guard isKey, flags.contains(.ifEqual) || expected.isEmpty else { return false }
        return switch operation {
        case .set: !hasNumber
        case .delete, .expire: value.isEmpty && !hasNumber
        case .append, .addFraction: flags.isEmpty && !hasNumber
        case .increment: flags.isEmpty && value.isEmpty
        case .overwrite: flags.isEmpty && number >= 0
        case .removeAll:
            flags.isEmpty && (value.isEmpty || FlushHold.Step(value: value) != nil)
                && (0...KeyDatabase.count).contains(Int(number))
        case .read: flags.isEmpty && value.isEmpty && number >= 0
        case .readExpiry where KeyHold.Action(rawValue: number) != nil:
            flags.isEmpty && value.count == 8
        case .readExpiry: flags.isEmpty && value.isEmpty && ((0...1).contains(number) || isClaim)
        }
    }
}

// MARK: Replies

/// The reply to one edit.
package enum EditReply: Equatable {
    /// The edit took effect.
    case done
    /// The condition isn't met, or there was no value to delete or return.
    case none
    /// The value before the edit. Valid as long as the reply's bytes.
    case value(UnsafeRawBufferPointer)
    /// The sum of an increment, or the length of the value after an append or overwrite.
    case number(Int64)
    /// The edit calculates with a value that isn't a number.
    case notANumber
    /// The result of the calculation is out of range.
    case overflow
    /// The edit would make the value longer than the limit.
    case tooLarge
    /// The value is omitted because the replies together would be too long. Only reads and
    /// transactions get this reply.
    case omitted

    /// Reads the next part of a reply.
    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 0: self = .none
        case 1: self = .done
        case 2: self = .value(try reader.readBlob())
        case 3: self = .number(try reader.read())
        case 4: self = .notANumber
        case 5: self = .overflow
        case 6: self = .tooLarge
        case 7: self = .omitted
        default: throw ByteReader.Malformed()
        }
    }

    /// Writes one byte that names the case, and then the case's value.
    package func write(to writer: inout ByteWriter) {
        switch self {
        case .none: writer.write(UInt8(0))
        case .done: writer.write(UInt8(1))
        case .value(let bytes):
            writer.write(UInt8(2))
            writer.write(UInt32(bytes.count))
            writer.write(raw: bytes)
        case .number(let number):
            writer.write(UInt8(3))
            writer.write(number)
        case .notANumber: writer.write(UInt8(4))
        case .overflow: writer.write(UInt8(5))
        case .tooLarge: writer.write(UInt8(6))
        case .omitted: writer.write(UInt8(7))
        }
    }

    package static func == (left: EditReply, right: EditReply) -> Bool {
        switch (left, right) {
        case (.done, .done), (.none, .none), (.notANumber, .notANumber), (.overflow, .overflow),
            (.tooLarge, .tooLarge), (.omitted, .omitted):
            true
        case (.value(let left), .value(let right)): left.elementsEqual(right)
        case (.number(let left), .number(let right)): left == right
        default: false
        }
    }
}

// MARK: Applying

extension KeyValueStore {
    /// Whether `applyEdits` accepts these bytes.
    static func canDecodeEdits(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
        guard reader.remaining > 0 else { return false }
        while reader.remaining > 0 {
            guard (try? EditView(from: &reader)) != nil else { return false }
        }
        return true
    }

    /// Applies a command of edits, and writes their replies. Returns false, and nothing is changed,
    /// if it is malformed.
    package mutating func applyEdits(
        _ bytes: UnsafeRawBufferPointer, at context: ApplyContext, _ replies: inout ByteWriter
    ) -> Bool {
        guard KeyValueStore.canDecodeEdits(bytes) else { return false }
        if let hold = KeyHold(.acquire, in: bytes) {
            acquire(hold, by: bytes, at: context, &replies)
            return true
        }
        if applyFlushStep(bytes, at: context, &replies) { return true }
        if hasLocks, areLocked(edits: bytes) {
            replies.write(KeyValueStore.lockedMark)
            return true
        }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
        while reader.remaining > 0, let edit = try? EditView(from: &reader) {
            if edit.operation == .read, edit.number > 0 {
                guard readWithinLimit(edit, at: context, &replies) else { break }
            } else {
                if edit.operation != .read { editCount &+= 1 }
                apply(edit, at: context, &replies)
            }
        }
        return true
    }

    /// Visits the key of a command, or of each edit in a batch.
    package static func visitKeys(
        ofCommand command: UnsafeRawBufferPointer, _ visit: (UnsafeRawBufferPointer) -> Void
    ) {
        guard command.first == EditView.mark else {
            for key in keys(ofEncoded: command) ?? [] { key.bytes.withUnsafeBytes(visit) }
            return
        }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        while reader.remaining > 0, let edit = try? EditView(from: &reader) { visit(edit.key) }
    }

    /// Returns false if the value is longer than the edit allows.
    private mutating func readWithinLimit(
        _ edit: EditView, at context: ApplyContext, _ replies: inout ByteWriter
    ) -> Bool {
        let location: RecordTable.Location? = findLiving(
            edit.key, hash: table.hash(of: edit.key), at: context)
        if let location {
            guard table.valueCount(at: location) <= edit.number else {
                EditReply.omitted.write(to: &replies)
                return false
            }
            table.noteUse(at: location)
        }
        writeValue(at: location, &replies)
        return true
    }

    mutating func apply(
        _ edit: EditView, at context: ApplyContext, _ replies: inout ByteWriter
    ) {
        let index = context.index
        let hash = table.hash(of: edit.key)
        let location = findLiving(edit.key, hash: hash, at: context)
        if !claims.isEmpty { revokeClaims(for: edit) }
        let reply: EditReply
        switch edit.operation {
        case .set:
            let isAllowed = holds(edit, location)
            let isTooLarge = edit.value.count > KeyValueStore.valueSizeLimitBytes
            if isTooLarge {
                reply = .tooLarge
            } else {
                // The old value must be written before it is replaced.
                let hasReplied = edit.flags.contains(.returnsOld)
                if hasReplied { writeValue(at: location, &replies) }
                if isAllowed {
                    write(
                        edit.key, edit.value, hash: hash, location: location, version: index,
                        expiry: expiry(
                            edit.expiry, at: location, lock: edit.flags.lock,
                            valueCount: edit.value.count,
                            keepsLock: !edit.flags.isDisjoint(with: [.ifPresent, .ifEqual])))
                }
                if hasReplied { return }
                reply = isAllowed ? .done : .none
            }
        case .delete:
            let isAllowed = holds(edit, location)
            let hasReplied = edit.flags.contains(.returnsOld)
            if hasReplied { writeValue(at: location, &replies) }
            if isAllowed, let location { table.remove(at: location) }
            if hasReplied { return }
            reply = isAllowed && location != nil ? .done : .none
        case .append:
            reply =
                switch apply(
                    CommandView(operation: .append, key: edit.key, value: edit.value),
                    at: context)
                {
                case .appended(_, let length): .number(Int64(length))
                default: .tooLarge
                }
        case .increment: reply = increment(edit, hash: hash, location: location, at: index)
        case .overwrite: reply = overwrite(edit, hash: hash, location: location, at: index)
        case .expire:
            // The value must be written before the key may go.
            let hasReplied = edit.flags.contains(.returnsOld)
            if hasReplied { writeValue(at: location, &replies) }
            let isSet = setExpiry(edit.expiry, edit.condition, at: location)
            if hasReplied { return }
            reply = isSet ? .done : .none
        case .addFraction:
            return addFraction(edit, hash: hash, location: location, at: index, &replies)
        case .removeAll:
            if edit.number == 0 { removeAll() } else { removeAll(inDatabase: Int(edit.number) - 1) }
            reply = .done
        case .read: return writeValue(at: location, &replies)
        case .readExpiry where edit.isClaim:
            let token: LogIndex? = location == nil ? claims.claim(edit.key, at: index) : nil
            reply = token.map { .number(Int64(bitPattern: $0.rawValue)) } ?? EditReply.none
        case .readExpiry:
            let start = edit.number == 0 ? time : unixEpoch
            reply = location.map { readExpiry(at: $0, since: start) } ?? EditReply.none
        }
        reply.write(to: &replies)
    }

    private mutating func revokeClaims(for edit: EditView) {
        switch edit.operation {
        case .read, .readExpiry: break
        // A plain `GETEX`, or a `GET` in the transaction of a pipeline.
        case .expire where edit.expiry == .unchanged: break
        case .removeAll:
            claims.removeAll {
                edit.number == 0 || KeyDatabase.number(of: $0) == Int(edit.number) - 1
            }
        default: claims.revoke(edit.key)
        }
    }

    private func readExpiry(at location: RecordTable.Location, since start: GroupTime) -> EditReply
    {
        guard let end = table.expiry(at: location).time(at: clock) else { return .done }
        // The key hasn't expired yet.
        return .number(
            Int64(clamping: end.earlier(byMilliseconds: start.milliseconds).milliseconds))
    }

    /// Whether the key meets the edit's conditions. `location` is nil if the key has no value.
    private func holds(_ edit: EditView, _ location: RecordTable.Location?) -> Bool {
        if edit.flags.contains(.ifPresent), location == nil { return false }
        if edit.flags.contains(.ifMissing), location != nil { return false }
        guard edit.flags.contains(.ifEqual) else { return true }
        guard let location else { return false }
        return table.withValue(at: location) { $0.elementsEqual(edit.expected) }
    }

    private func writeValue(at location: RecordTable.Location?, _ replies: inout ByteWriter) {
        guard let location else { return EditReply.none.write(to: &replies) }
        table.withValue(at: location) { EditReply.value($0).write(to: &replies) }
    }

    private mutating func increment(
        _ edit: EditView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex
    ) -> EditReply {
        var number: Int64 = 0
        if let location {
            let stored = table.withValue(at: location) { text -> Int64? in
                // A value may be a million zeros, and other groups would wait while it is parsed.
                // The shortest form of a number has at most 20 bytes.
                guard text.count <= 20, let number = Decimal.parse(text) else { return nil }
                return Decimal.withText(of: number) { $0.elementsEqual(text) } ? number : nil
            }
            guard let stored else { return .notANumber }
            number = stored
        }
        let (sum, isOver) = number.addingReportingOverflow(edit.number)
        guard !isOver else { return .overflow }
        Decimal.withText(of: sum) { text in
            write(
                edit.key, text, hash: hash, location: location, version: index,
                expiry: expiry(.unchanged, at: location))
        }
        return .number(sum)
    }

    private mutating func addFraction(
        _ edit: EditView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex,
        _ replies: inout ByteWriter
    ) {
        let stored = location.map { table.withValue(at: $0) { Fraction($0) } } ?? .zero
        guard let stored, let number = Fraction(edit.value) else {
            return EditReply.notANumber.write(to: &replies)
        }
        guard let sum = stored.adding(number) else {
            return EditReply.overflow.write(to: &replies)
        }
        var text = sum.text
        text.withUTF8 { utf8 in
            let text = UnsafeRawBufferPointer(utf8)
            write(
                edit.key, text, hash: hash, location: location, version: index,
                expiry: expiry(.unchanged, at: location, valueCount: text.count, keepsLock: true))
            EditReply.value(text).write(to: &replies)
        }
    }

    private mutating func overwrite(
        _ edit: EditView, hash: RecordTable.Hash, location: RecordTable.Location?,
        at index: LogIndex
    ) -> EditReply {
        let old = location.map { table.withValue(at: $0) { [UInt8]($0) } } ?? []
        // An empty overwrite writes nothing, not even zeros.
        guard !edit.value.isEmpty else { return .number(Int64(old.count)) }
        let (end, isOver) = edit.number.addingReportingOverflow(Int64(edit.value.count))
        guard !isOver, end <= KeyValueStore.valueSizeLimitBytes else { return .tooLarge }
        var value = old
        let start = Int(edit.number)
        if value.count < Int(end) {
            value.append(contentsOf: repeatElement(0, count: Int(end) - value.count))
        }
        value.replaceSubrange(start..<Int(end), with: edit.value)
        value.withUnsafeBytes {
            write(
                edit.key, $0, hash: hash, location: location, version: index,
                expiry: expiry(.unchanged, at: location, valueCount: $0.count, keepsLock: true))
        }
        return .number(Int64(value.count))
    }

    // MARK: Reading in place

    /// Calls `body` with the value of a key, or nil if it has none. The bytes are valid only during
    /// the call.
    public func withValue<Result>(
        of key: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer?) -> Result
    ) -> Result {
        guard let location = table.find(key, hash: table.hash(of: key)),
            !table.expiry(at: location).isOver(at: clock)
        else { return body(nil) }
        return table.withValue(at: location) { body($0) }
    }

    /// When a key expires; `never` if it doesn't. Nil if it has no value.
    public func expiry(of key: UnsafeRawBufferPointer) -> GroupTime? {
        storedExpiry(of: key).map(wallTime)
    }

    /// Like `expiry(of:)`, but on the group's clock.
    func storedExpiry(of key: UnsafeRawBufferPointer) -> GroupTime? {
        guard let location = table.find(key, hash: table.hash(of: key)) else { return nil }
        let expiry = table.expiry(at: location)
        return expiry.isOver(at: clock) ? nil : expiry.time(at: clock) ?? .never
    }
}
