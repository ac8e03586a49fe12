/// The operations on the values in a `RecordPage`. Only a subclass knows their type, so that pages
/// needn't be generic: generic code that isn't specialized takes several times as long.
///
/// There are no instances. A class's type takes one word, and has no reference count. Each raw
/// pointer must point to values of the subclass's type.
@usableFromInline
class PageValues {
    typealias Target = UnsafeMutableRawPointer

    class var stride: Int { preconditionFailure("abstract") }

    /// Whether each value is one word without references, which pages then copy themselves.
    class var isWord: Bool { false }

    /// Whether a value's one word is also its encoding, and every word is a value.
    class var isOwnEncoding: Bool { false }

    /// Initializes `target`.
    class func copy(_ count: Int, from source: UnsafeRawPointer, to target: Target) {
        preconditionFailure("abstract")
    }

    /// Initializes `target`, and leaves `source` uninitialized. The two may overlap.
    class func move(_ count: Int, from source: Target, to target: Target) {
        preconditionFailure("abstract")
    }

    class func assign(_ source: UnsafeRawPointer, to target: Target) {
        preconditionFailure("abstract")
    }

    class func destroy(_ count: Int, at target: Target) { preconditionFailure("abstract") }

    class func load(_ value: UnsafeRawPointer) -> any BinaryCodable {
        preconditionFailure("abstract")
    }

    class func encode(_ value: UnsafeRawPointer, into writer: inout ByteWriter) {
        preconditionFailure("abstract")
    }

    /// Decodes a value, and lends it to `body`.
    class func decode(from reader: inout ByteReader, _ body: (UnsafeRawPointer) -> Void) throws {
        preconditionFailure("abstract")
    }

    /// Decodes a value as a restore would, and lends it to `body`. Returns whether the bytes were exactly one value.
    @inline(__always)
    static func restore(from bytes: UnsafeRawBufferPointer, _ body: (UnsafeRawPointer) -> Void)
        -> Bool
    {
        if isOwnEncoding, bytes.count == 8 {
            withUnsafePointer(to: bytes.loadUnaligned(as: UInt64.self)) { body($0) }
            return true
        }
        var reader = ByteReader(bytes)
        reader.content = .snapshot
        do { try decode(from: &reader, body) } catch { return false }
        return reader.remaining == 0
    }
}

/// The values of a leaf.
@usableFromInline
final class RecordValues<Value: BinaryCodable>: PageValues {
    override class var stride: Int { MemoryLayout<Value>.stride }

    override class var isWord: Bool { _isPOD(Value.self) && MemoryLayout<Value>.size == 8 }

    override class var isOwnEncoding: Bool {
        (Value.self == Int.self || Value.self == Int64.self || Value.self == UInt64.self
            || Value.self == Double.self) && Int.bitWidth == 64 && 1.littleEndian == 1
    }

    override class func copy(_ count: Int, from source: UnsafeRawPointer, to target: Target) {
        let source: UnsafePointer<Value> = source.assumingMemoryBound(to: Value.self)
        let target: UnsafeMutablePointer<Value> = target.bindMemory(to: Value.self, capacity: count)
        // A single value may be on the stack, without the padding that a copy of several reads.
        guard count != 1 else { return target.initialize(to: source.pointee) }
        target.initialize(from: source, count: count)
    }

    override class func move(_ count: Int, from source: Target, to target: Target) {
        target.moveInitializeMemory(
            as: Value.self, from: source.assumingMemoryBound(to: Value.self), count: count)
    }

    override class func assign(_ source: UnsafeRawPointer, to target: Target) {
        target.assumingMemoryBound(to: Value.self).pointee =
            source.assumingMemoryBound(to: Value.self).pointee
    }

    override class func destroy(_ count: Int, at target: Target) {
        target.assumingMemoryBound(to: Value.self).deinitialize(count: count)
    }

    override class func load(_ value: UnsafeRawPointer) -> any BinaryCodable {
        value.assumingMemoryBound(to: Value.self).pointee
    }

    override class func encode(_ value: UnsafeRawPointer, into writer: inout ByteWriter) {
        EncodingCounts.countIfClass(Value.self)
        value.assumingMemoryBound(to: Value.self).pointee.encode(into: &writer)
    }

    override class func decode(from reader: inout ByteReader, _ body: (UnsafeRawPointer) -> Void)
        throws
    {
        var value = try Value(from: &reader)
        withUnsafeMutablePointer(to: &value) { body($0) }
    }
}

/// The values of an inner page. Each holds one reference to a child.
final class ChildPages: PageValues {
    override class var stride: Int { MemoryLayout<RecordPage>.stride }

    override class func copy(_ count: Int, from source: UnsafeRawPointer, to target: Target) {
        target.copyMemory(from: source, byteCount: count * stride)
        for index in 0..<count {
            _ = target.load(fromByteOffset: index * stride, as: RecordPage.self).retained()
        }
    }

    override class func move(_ count: Int, from source: Target, to target: Target) {
        target.copyMemory(from: source, byteCount: count * stride)
    }

    override class func destroy(_ count: Int, at target: Target) {
        for index in 0..<count {
            target.load(fromByteOffset: index * stride, as: RecordPage.self).release()
        }
    }
}
