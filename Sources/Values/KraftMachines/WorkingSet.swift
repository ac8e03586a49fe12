import CKraftXXHash

/// The memory that one group has used when it last applied entries.
///
/// With many busy groups, that memory has left the processor's cache by the group's next turn, and each
/// pointer costs a miss after the previous one. Prefetching all of it lets the misses overlap. The
/// addresses are never dereferenced, so they may be stale.
@usableFromInline
package struct WorkingSet {
    private static var lineBytes: UInt { 64 }

    /// Each is the address of a cache line, with the number of further lines in its low bits.
    private var regions = InlineArray<31, UInt>(repeating: 0)
    private var count: Int = 0

    package init() {}

    package mutating func removeAll() { count = 0 }

    @usableFromInline
    package mutating func add(_ start: UnsafeRawPointer?, byteCount: Int = 64) {
        guard start != nil, count < regions.count else { return }
        regions[count] = Self.region(start, byteCount)
        count += 1
    }

    /// Adds the beginning of the heap object behind a reference, an array or a deque.
    @inlinable @inline(__always)
    package mutating func add<Value>(storageOf value: borrowing Value, byteCount: Int = 48) {
        add(Self.address(of: value), byteCount: byteCount)
    }

    /// Adds the last element, and the room for the next.
    @inlinable @inline(__always)
    package mutating func add<Element>(endOf list: UnsafeBufferPointer<Element>) {
        add(
            list.baseAddress?.advanced(by: max(0, list.count - 1)),
            byteCount: 2 * MemoryLayout<Element>.stride)
    }

    package mutating func prefetch() { for index in 0..<count { Self.prefetch(regions[index]) } }

    package static func prefetch(_ start: UnsafeRawPointer?, byteCount: Int) {
        if start != nil { prefetch(region(start, byteCount)) }
    }

    /// The value's first word, which the size makes safe to load.
    @inlinable @inline(__always)
    package static func address<Value>(of value: borrowing Value) -> UnsafeRawPointer? {
        guard MemoryLayout<Value>.size == MemoryLayout<UInt>.size else { return nil }
        return withUnsafeBytes(of: value) {
            UnsafeRawPointer(bitPattern: $0.loadUnaligned(as: UInt.self))
        }
    }

    private static func region(_ start: UnsafeRawPointer?, _ byteCount: Int) -> UInt {
        let (line, offset): (UInt, UInt) = UInt(bitPattern: start).quotientAndRemainder(
            dividingBy: lineBytes)
        return line * lineBytes | min((offset + UInt(byteCount) - 1) / lineBytes, lineBytes - 1)
    }

    private static func prefetch(_ region: UInt) {
        for line in 0...region % lineBytes {
            kraft_prefetch(UnsafeRawPointer(bitPattern: region &+ line &* lineBytes))
        }
    }
}
