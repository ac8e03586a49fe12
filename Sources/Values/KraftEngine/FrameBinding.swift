import CKraftXXHash

/// A value that ties a frame between two nodes to its connection, its direction and its position in
/// the stream. A `WireFormat` mixes the binding into the frame's checksum, so the frame is valid
/// nowhere else. Both ends compute the same bindings, so they aren't sent.
///
/// This keeps out stale and misdirected bytes. It doesn't authenticate the sender: anybody who can
/// read a connection can compute its bindings.
@_documentation(visibility: internal)
public struct FrameBinding: Hashable, Sendable {
    /// The value that a frame's checksum must depend on.
    public private(set) var value: UInt64

    /// The binding of a connection's first frame, when nothing is known about the connection yet.
    public static let opening = FrameBinding(value: 0)

    fileprivate init(value: UInt64) { self.value = value }

    /// Moves on to the next frame.
    mutating func advance() { value &+= 1 }
}

/// Random numbers that both ends drew for a connection. Its frame bindings derive from them.
struct ConnectionNonces {
    var dialler: UInt64
    /// 0 until it is known.
    var acceptor: UInt64 = 0

    /// For the answer to the dialler's first frame. Tied to that frame, so old answers are refused.
    var answer: FrameBinding { ConnectionNonces(dialler: dialler).binding(1) }
    /// For everything the dialler sends after its first frame.
    var fromDialler: FrameBinding { binding(2) }
    /// For everything the other side sends after its hello.
    var fromAcceptor: FrameBinding { binding(3) }

    private func binding(_ use: UInt64) -> FrameBinding {
        let parts = (dialler.littleEndian, acceptor.littleEndian, use.littleEndian)
        return FrameBinding(
            value: withUnsafeBytes(of: parts) { XXH3_64bits($0.baseAddress, $0.count) })
    }
}
