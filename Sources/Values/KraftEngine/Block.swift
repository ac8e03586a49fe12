/// An append-only buffer that the log, the sockets and the state machines share, so that they
/// needn't copy its bytes. Each byte is written once and then only read.
///
/// The engine fills the block from the front. The driver, which does the engine's IO, reads the
/// ranges that `Effects` name. The memory is aligned to 4,096 bytes, so that a log write can bypass
/// the page cache.
///
/// `@unchecked Sendable`: the bytes that an effect names never change afterwards, so a log thread
/// may read them while the engine appends after them.
@_documentation(visibility: internal)
public final class Block: @unchecked Sendable {
    public let base: UnsafeMutableRawPointer
    public let capacity: Int
    /// How many bytes have been filled.
    ///
    /// Unchecked: only the engine's own thread writes it, and the check would cost more than the
    /// access.
    @exclusivity(unchecked) public internal(set) var count = 0

    public static let alignment = 4_096

    public init(capacity: Int) {
        self.capacity = capacity
        base = .allocate(byteCount: capacity, alignment: Block.alignment)
    }

    deinit { base.deallocate() }

    /// The bytes that have been filled.
    public var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

    /// A range of the filled bytes. Traps if the range ends after `count`.
    public func bytes(_ range: Range<Int>) -> UnsafeRawBufferPointer {
        precondition(range.upperBound <= count, "out of the block's bounds")
        return UnsafeRawBufferPointer(rebasing: bytes[range])
    }

    /// For drivers that load a file. `fill` fills the block and returns how many bytes it wrote.
    public func load<E: Error>(
        _ fill: (UnsafeMutableRawBufferPointer) throws(E) -> Int
    ) throws(E) {
        count = try fill(UnsafeMutableRawBufferPointer(start: base, count: capacity))
        precondition(count <= capacity, "filled beyond the block's end")
    }
}
