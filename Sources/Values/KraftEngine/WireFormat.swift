import CKraftHash
import CKraftXXHash
import RaftCore

/// Cuts the byte stream between two nodes into frames. Nodes use `StandardWireFormat` by default.
/// Users may supply another format, for example an encrypted or compressed one. It must be the same
/// on all nodes.
///
/// Each frame is tied to its position by a `FrameBinding`. `seal` and `isSound` get the same
/// binding for the same frame, and different ones for different frames. A format's checksum must
/// depend on it. Otherwise bytes replayed from an old connection would be accepted, and their
/// writes would take effect twice.
@_documentation(visibility: internal)
public protocol WireFormat: Sendable {
    /// Bytes that `seal` puts before a body.
    var headerSize: Int { get }

    /// Fills in the header of a frame whose body is already in place. `frame` covers both.
    func seal(_ frame: UnsafeMutableRawBufferPointer, kind: FrameKind, binding: FrameBinding)

    /// What a header says about its frame's body; nil if these bytes can't start a frame. Gets
    /// `headerSize` bytes. The engine refuses bodies over its own limit before it waits for them.
    func parse(_ header: UnsafeRawBufferPointer) -> (kind: FrameKind, bodyCount: Int)?

    /// Whether the body is what was sealed with this binding.
    func isSound(
        _ header: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer, binding: FrameBinding
    ) -> Bool
}

/// What a frame is for.
@_documentation(visibility: internal)
public enum FrameKind: UInt8, Sendable {
    /// Introduces the sender: the first frame of each side.
    case hello = 1
    /// Why the connection will be closed: a human-readable reason.
    case refusal = 2
    /// Messages, one after another.
    case messages = 3
    /// Sent instead of a hello by a node that isn't a member and asks to become one.
    case join = 4
    /// The members of the cluster. The answer to a node that asked to join.
    case roster = 5
    /// The dialler has read the answer to its first frame. Only now does that frame count.
    case proof = 6
}

/// The standard frame: 4 bytes magic and kind, 4 bytes body length, 8 bytes XXH3 of the body, 4
/// bytes of the XXH3 of all these; little-endian. The body's seed is the kind and length, and the
/// binding.
///
/// The header has its own checksum because a reader relies on the length before it has the body. A
/// wrong length would swallow everything that follows, including beats.
@_documentation(visibility: internal)
public struct StandardWireFormat: WireFormat {
    /// "KR", version 1, then the kind.
    static let magic: UInt32 = 0x0152_4B
    private static let checkedCount = 16

    public init() {}

    public var headerSize: Int { StandardWireFormat.checkedCount + 4 }

    public func seal(
        _ frame: UnsafeMutableRawBufferPointer, kind: FrameKind, binding: FrameBinding
    ) {
        let bodyCount = UInt32(frame.count - headerSize)
        let tag = UInt32(kind.rawValue) << 24 | StandardWireFormat.magic
        frame.storeBytes(of: tag.littleEndian, as: UInt32.self)
        frame.storeBytes(of: bodyCount.littleEndian, toByteOffset: 4, as: UInt32.self)
        let body = UnsafeRawBufferPointer(rebasing: frame[headerSize...])
        let checksum = StandardWireFormat.checksum(tag, body, binding)
        frame.storeBytes(of: checksum.littleEndian, toByteOffset: 8, as: UInt64.self)
        let check = StandardWireFormat.check(UnsafeRawBufferPointer(frame))
        frame.storeBytes(
            of: check.littleEndian, toByteOffset: StandardWireFormat.checkedCount,
            as: UInt32.self)
    }

    private static func checksum(
        _ tag: UInt32, _ body: UnsafeRawBufferPointer, _ binding: FrameBinding
    ) -> UInt64 {
        kraft_xxh3(
            body.baseAddress, body.count,
            (UInt64(tag) << 32 | UInt64(body.count)) ^ binding.value)
    }

    /// The header's own checksum.
    private static func check(_ header: UnsafeRawBufferPointer) -> UInt32 {
        UInt32(truncatingIfNeeded: XXH3_64bits(header.baseAddress, checkedCount))
    }

    public func parse(_ header: UnsafeRawBufferPointer) -> (kind: FrameKind, bodyCount: Int)? {
        let tag = UInt32(littleEndian: header.loadUnaligned(as: UInt32.self))
        let check = UInt32(
            littleEndian: header.loadUnaligned(
                fromByteOffset: StandardWireFormat.checkedCount, as: UInt32.self))
        guard tag & 0xFF_FFFF == StandardWireFormat.magic,
            check == StandardWireFormat.check(header),
            let kind = FrameKind(rawValue: UInt8(tag >> 24))
        else { return nil }
        let count = UInt32(littleEndian: header.loadUnaligned(fromByteOffset: 4, as: UInt32.self))
        return (kind, Int(count))
    }

    public func isSound(
        _ header: UnsafeRawBufferPointer, body: UnsafeRawBufferPointer, binding: FrameBinding
    ) -> Bool {
        let tag = UInt32(littleEndian: header.loadUnaligned(as: UInt32.self))
        let sealed = UInt64(
            littleEndian: header.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
        return sealed == StandardWireFormat.checksum(tag, body, binding)
    }
}

/// Cuts a received stream into frames. Keeps only the incomplete frame at the end.
struct FrameReader {
    /// The largest body that a frame may have.
    static let bodyLimit = 16 << 20

    struct Bad: Error {
        var reason: String
    }

    private var rest: [UInt8] = []
    /// The binding of the next frame.
    var binding = FrameBinding.opening

    /// How many received bytes haven't been passed on in a frame yet.
    var heldCount: Int { rest.count }

    mutating func takeHeld() -> [UInt8] {
        defer { rest = [] }
        return rest
    }

    /// Takes the next bytes of the stream and passes on the frames that they complete. Stops early
    /// if `onFrame` returns false.
    mutating func receive(
        _ bytes: UnsafeRawBufferPointer, format: some WireFormat,
        _ onFrame: (FrameKind, UnsafeRawBufferPointer) -> Bool
    ) throws(Bad) {
        if rest.isEmpty {
            let used = try cut(bytes, format: format, onFrame)
            if used < bytes.count {
                rest.append(contentsOf: UnsafeRawBufferPointer(rebasing: bytes[used...]))
            }
        } else {
            rest.append(contentsOf: bytes)
            var whole: [UInt8] = []
            swap(&whole, &rest)
            var failure: Bad?
            var used = 0
            whole.withUnsafeBytes { buffer in
                do throws(Bad) { used = try cut(buffer, format: format, onFrame) } catch {
                    failure = error
                }
            }
            if let failure { throw failure }
            if used == 0 {
                swap(&whole, &rest)
            } else if used < whole.count {
                rest = Array(whole[used...])
            }
        }
    }

    /// Passes on the complete frames at the front. Returns how many bytes they took.
    private mutating func cut(
        _ bytes: UnsafeRawBufferPointer, format: some WireFormat,
        _ onFrame: (FrameKind, UnsafeRawBufferPointer) -> Bool
    ) throws(Bad) -> Int {
        var offset = 0
        let headerSize = format.headerSize
        while bytes.count - offset >= headerSize {
            let header = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + headerSize)])
            guard let frame = format.parse(header) else {
                throw Bad(reason: "not a frame of this protocol")
            }
            guard (0...FrameReader.bodyLimit).contains(frame.bodyCount) else {
                throw Bad(reason: "a frame of \(frame.bodyCount) bytes is over the limit")
            }
            let start = offset + headerSize
            guard bytes.count - start >= frame.bodyCount else { break }
            let body = UnsafeRawBufferPointer(
                rebasing: bytes[start..<(start + frame.bodyCount)])
            guard format.isSound(header, body: body, binding: binding) else {
                throw Bad(reason: "a frame is damaged or doesn't belong here")
            }
            binding.advance()
            offset = start + frame.bodyCount
            if !onFrame(frame.kind, body) { break }
        }
        return offset
    }
}

/// Packs the messages that one turn of the engine sends on a connection into frames. All frames go
/// into one `Block`, which the driver sends as a whole.
struct FrameWriter {
    /// When a frame's body has reached this size, the frame is sealed and a new one started.
    static let softLimit = 256 << 10

    private(set) var block: Block
    private var frameStart = 0
    private let headerSize: Int
    /// The binding of the next frame to be sealed.
    private(set) var binding: FrameBinding

    init(headerSize: Int, block: Block, binding: FrameBinding) {
        self.block = block
        self.headerSize = headerSize
        self.binding = binding
    }

    private var isFrameOpen: Bool { block.count > frameStart }
    var isEmpty: Bool { block.count == 0 }
    var byteCount: Int { block.count }

    /// Reserves `count` bytes for one message, to be filled by the caller.
    mutating func reserve(_ count: Int, format: some WireFormat) -> UnsafeMutableRawPointer {
        if isFrameOpen, block.count - frameStart - headerSize + count > FrameWriter.softLimit,
            block.count > frameStart + headerSize
        {
            seal(.messages, format: format)
        }
        if !isFrameOpen {
            _ = grow(headerSize + count)
            block.count += headerSize
        }
        return grow(count, advance: true)
    }

    private mutating func grow(_ count: Int, advance: Bool = false) -> UnsafeMutableRawPointer {
        if block.capacity - block.count < count {
            let larger = Block(capacity: max(block.capacity * 2, block.count + count))
            larger.base.copyMemory(from: block.base, byteCount: block.count)
            larger.count = block.count
            block = larger
        }
        let target = block.base + block.count
        if advance { block.count += count }
        return target
    }

    /// Completes the open frame, if there is one, by filling in its header.
    mutating func seal(_ kind: FrameKind, format: some WireFormat) {
        guard isFrameOpen else { return }
        let frame = UnsafeMutableRawBufferPointer(
            start: block.base + frameStart, count: block.count - frameStart)
        format.seal(frame, kind: kind, binding: binding)
        binding.advance()
        frameStart = block.count
    }
}
