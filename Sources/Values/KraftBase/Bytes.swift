/// Appends little-endian numbers and raw bytes to one growing buffer.
///
/// A value type. It keeps its one allocation across `removeAll` and creates no object per write.
public struct ByteWriter: Sendable {
    @usableFromInline var storage: [UInt8]

    /// Creates an empty writer.
    ///
    /// - Parameter capacity: The number of bytes to reserve. The writer grows beyond it as needed.
    @inlinable
    public init(capacity: Int = 0) {
        storage = []
        if capacity > 0 { storage.reserveCapacity(capacity) }
    }

    /// The bytes written so far.
    @inlinable public var bytes: [UInt8] { storage }
    /// The number of bytes written so far.
    @inlinable public var count: Int { storage.count }
    /// Forgets what was written, and keeps the memory for reuse.
    @inlinable public mutating func removeAll() { storage.removeAll(keepingCapacity: true) }
    package mutating func removeLast(_ count: Int) { storage.removeLast(count) }

    // Inlined, because another module would otherwise call them without knowing the type, which
    // takes many times as long.

    /// Appends one byte.
    @inlinable public mutating func write(_ value: UInt8) { storage.append(value) }

    /// Appends an integer at its full width, in little-endian order.
    @inlinable
    public mutating func write<T: FixedWidthInteger>(_ value: T) {
        withUnsafeBytes(of: value.littleEndian) { storage.append(contentsOf: $0) }
    }

    /// Appends the buffer's bytes, without a length prefix.
    @inlinable
    public mutating func write(raw: UnsafeRawBufferPointer) { storage.append(contentsOf: raw) }
    /// Appends the bytes, without a length prefix.
    @inlinable
    public mutating func write(raw: some Collection<UInt8>) { storage.append(contentsOf: raw) }

    /// A 4-byte length, then the bytes.
    @inlinable
    public mutating func writeBlob(_ blob: some Collection<UInt8>) {
        write(UInt32(blob.count))
        storage.append(contentsOf: blob)
    }

    /// Writes the string's UTF-8 as a blob, with its length. `ByteReader.readString` reads it.
    public mutating func writeString(_ string: String) {
        var string: String = string
        string.withUTF8 { writeBlob($0) }
    }
}

/// Reads what `ByteWriter` wrote. Trusts no input: every read is checked and throws `Malformed`.
///
/// Borrows its memory, so it is valid only as long as the buffer it was created from.
public struct ByteReader {
    /// The bytes end too early or contain a value that is out of bounds.
    public struct Malformed: Error, Hashable, Sendable, CustomStringConvertible {
        /// Creates the error, for a decoder that finds invalid bytes.
        public init() {}

        /// Which type and field can't be read, and what to do. Nil if the bytes are just damaged.
        package var reason: String? { details?.first }
        /// An array, so that the error is as small as a pointer.
        private var details: [String]?

        package init(because reason: String) { details = [reason] }

        /// Names the type, the field and the remedy, if they are known.
        public var description: String { reason ?? "Malformed()" }

        /// All such errors are equal, whatever their descriptions say.
        public static func == (a: Malformed, b: Malformed) -> Bool { true }
        public func hash(into hasher: inout Hasher) {}
    }

    @usableFromInline package var rest: UnsafeRawBufferPointer
    /// What kind of value the bytes hold. Only values that are read through `Codable` depend on it.
    package var content = Content.command

    package enum Content { case command, reply, snapshot }

    /// Creates a reader at the start of `bytes`, without copying them.
    ///
    /// - Parameter bytes: Must stay valid while the reader is in use.
    @inlinable public init(_ bytes: UnsafeRawBufferPointer) { rest = bytes }

    /// The number of bytes that haven't been read yet.
    @inlinable public var remaining: Int { rest.count }

    /// Reads a little-endian integer at its full width.
    ///
    /// - Throws: `Malformed` if too few bytes remain.
    @inlinable @inline(__always)
    public mutating func read<T: FixedWidthInteger>(
        _: T.Type = T.self
    ) throws(Malformed) -> T {
        guard rest.count >= MemoryLayout<T>.size else { throw Malformed() }
        let value = rest.loadUnaligned(as: T.self)
        rest = UnsafeRawBufferPointer(rebasing: rest[MemoryLayout<T>.size...])
        return T(littleEndian: value)
    }

    /// Reads the next `count` bytes, without copying them.
    ///
    /// - Returns: A part of the reader's buffer, valid only as long as that buffer.
    /// - Throws: `Malformed` if `count` is negative or too few bytes remain.
    @inlinable
    public mutating func read(count: Int) throws(Malformed) -> UnsafeRawBufferPointer {
        guard count >= 0, rest.count >= count else { throw Malformed() }
        let part = UnsafeRawBufferPointer(rebasing: rest[..<count])
        rest = UnsafeRawBufferPointer(rebasing: rest[count...])
        return part
    }

    /// Reads what `writeBlob` wrote. Throws if it exceeds `limit`, before anything is allocated.
    @inlinable
    public mutating func readBlob(
        limit: Int = .max
    ) throws(Malformed) -> UnsafeRawBufferPointer {
        let count = Int(try read(UInt32.self))
        guard count <= limit else { throw Malformed() }
        return try read(count: count)
    }

    /// Reads what `ByteWriter.writeString` wrote. Throws if it has more than `limit` bytes, or
    /// isn't UTF-8.
    public mutating func readString(limit: Int) throws(Malformed) -> String {
        try ByteReader.text(of: try readBlob(limit: limit))
    }

    static func text(of utf8: UnsafeRawBufferPointer) throws(Malformed) -> String {
        // ASCII is always valid, and `String(validating:)` is generic code that isn't specialized.
        if utf8.reduce(0, |) < 0x80 { return String(decoding: utf8, as: UTF8.self) }
        guard let string = String(validating: utf8, as: UTF8.self) else { throw Malformed() }
        return string
    }
}

/// A value with a binary encoding, used for commands, replies and snapshots of state machines.
///
/// Kraft replicates and stores only bytes, so each such value must be encoded. The bytes stay in
/// logs and snapshots and travel between nodes, so later versions of a program must still read
/// them: see `docs/guides/evolving-commands.md`. Bytes from a disk or a network may be damaged, so
/// decoding throws instead of trapping.
///
/// Numbers, `Bool` and `String` conform, as do optionals, arrays, sets and dictionaries of
/// conforming types. Sets and dictionaries are written in sorted order, so equal values have equal
/// bytes on every replica.
///
/// A type that is also `Codable` gets both requirements for free. Implement them with `ByteWriter`
/// and `ByteReader` where every byte and every microsecond counts.
///
/// ```swift
/// enum Command: Codable, BinaryCodable {
///     case add(name: String, count: Int)
///     case remove(name: String)
/// }
/// ```
public protocol BinaryCodable: Sendable {
    func encode(into writer: inout ByteWriter)
    /// Throws `ByteReader.Malformed` for bytes that `encode` could not have written. Must consume
    /// exactly what `encode` wrote.
    init(from reader: inout ByteReader) throws(ByteReader.Malformed)
}

extension ByteReader {
    /// A byte that is 0 or 1.
    package mutating func readFlag() throws(Malformed) -> Bool {
        let byte = try read(UInt8.self)
        guard byte <= 1 else { throw .init() }
        return byte == 1
    }
}
