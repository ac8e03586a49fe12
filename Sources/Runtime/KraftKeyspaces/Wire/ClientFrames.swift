/// Splits the byte stream between a `KraftClient` and a node into messages. Both sides use it.
///
/// A message is its length (4 bytes), its number (8) and its content, all little-endian. The length
/// counts the number and the content. An answer has the number of its request. The types below are
/// contents; docs/wire-format.md has the whole protocol.
///
/// Memory is allocated only for bytes that have arrived, whatever length a message announces.
package struct ClientFrames: Sendable {
    /// The largest answer of a node.
    package static let answerSizeLimitBytes = 8 << 20

    /// The largest message that may come.
    package var sizeLimitBytes: Int
    private var bytes: [UInt8] = []
    /// Where the next message begins.
    private var start = 0

    package init(sizeLimitBytes: Int) { self.sizeLimitBytes = sizeLimitBytes }

    /// Whether a message has begun to arrive.
    package var isWaitingForMore: Bool { bytes.count > start }

    package mutating func receive(_ new: UnsafeRawBufferPointer) {
        if start > 0 {
            bytes.removeFirst(start)
            start = 0
        }
        bytes.append(contentsOf: new)
    }

    /// The next message; nil if it hasn't arrived completely. Throws if its length is out of range;
    /// the connection is then unusable.
    package mutating func next() throws(ByteReader.Malformed) -> (
        number: UInt64, content: [UInt8]
    )? {
        guard bytes.count >= start + 4 else { return nil }
        let length = Int(number(at: start, byteCount: 4))
        guard (8...sizeLimitBytes).contains(length) else { throw ByteReader.Malformed() }
        let end = start + 4 + length
        guard bytes.count >= end else { return nil }
        let message = (number(at: start + 4, byteCount: 8), Array(bytes[start + 12..<end]))
        start = end
        return message
    }

    private func number(at index: Int, byteCount: Int) -> UInt64 {
        bytes[index..<index + byteCount].reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    package static func write(
        _ number: UInt64, _ content: [UInt8], into writer: inout ByteWriter
    ) {
        writer.write(UInt32(8 + content.count))
        writer.write(number)
        writer.write(raw: content)
    }
}

extension ByteWriter {
    /// Empties the buffer after its bytes were sent, and releases the extra memory of a burst.
    package mutating func sent() {
        if count <= 1 << 20 { removeAll() } else { self = ByteWriter() }
    }
}

/// A client's first message on a connection.
package struct ClientHello: Codable, BinaryCodable {
    package static let currentVersion: UInt32 = 1

    package var version = ClientHello.currentVersion
    package var clusterID: String
    package var token: String?
    /// Whether the client says which queries go to all groups. See `refusal` for those that don't.
    package var marksQueries: Bool? = true

    package init(clusterID: String, token: String? = nil) {
        (self.clusterID, self.token) = (clusterID, token)
    }
}

/// A node's answer to `ClientHello`.
package struct ClientWelcome: Codable, BinaryCodable {
    /// The most bytes of a request.
    package var requestSizeLimitBytes: UInt64

    package init(requestSizeLimitBytes: UInt64) {
        self.requestSizeLimitBytes = requestSizeLimitBytes
    }
}

/// The answer to a request, with a hint about which node to ask next time for the same group.
package struct NodeAnswer: BinaryCodable {
    /// The group's leader, if the node knows it. Only a hint.
    package var leader: NodeID?
    package var content: KeyspaceAnswer
    /// The log index for `GroupCall.succeeded`. It isn't sent to clients.
    package var index = LogIndex.zero

    package init(_ content: KeyspaceAnswer, leader: NodeID? = nil) {
        (self.content, self.leader) = (content, leader)
    }

    package init(_ error: KraftError) { self.init(KeyspaceAnswer(error)) }

    package func encode(into writer: inout ByteWriter) {
        writer.write(leader?.rawValue ?? NodeID.none.rawValue)
        content.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let leader = NodeID(try reader.read(UInt32.self))
        self.leader = leader.isNone ? nil : leader
        content = try KeyspaceAnswer(from: &reader)
    }
}

/// Where clients reach a node.
package struct ClientAddress: Codable, BinaryCodable {
    package var node: UInt32
    package var address: String

    package init(_ node: NodeID, _ address: String) {
        (self.node, self.address) = (node.rawValue, address)
    }
}
