import RaftCore

/// What a node remembers about a peer's data folder, and about the peer's latest start on it.
///
/// A peer that returns with another folder, or with an older copy of its folder, may have forgotten
/// a vote or an acknowledgement. The node compares each handshake with this record and refuses such
/// a peer: see `Engine+Folders`.
struct PeerIdentity: Hashable, BinaryCodable {
    /// The random id of the folder; 0 if it isn't known.
    var store: UInt64 = 0
    /// The sequence number and the random number of the peer's latest known start.
    var bootCount: UInt64 = 0
    var boot: UInt64 = 0
    /// Since that start, the peer has reported its log durable up to this batch. Not part of the
    /// encoding: hellos and node lists have it in a later section.
    var durable: UInt64 = 0

    /// A reason if `hello` comes from an older copy of this folder. Nil otherwise, also if it comes
    /// from another folder.
    func rejection(_ hello: Hello) -> String? {
        guard store != 0, hello.store == store else { return nil }
        if hello.bootCount < bootCount || (hello.bootCount == bootCount && hello.boot != boot) {
            return PeerIdentity.olderCopy(hello.node)
        }
        return nil
    }

    static func olderCopy(_ node: NodeID) -> String {
        "node \(node) \(NodeRefusal.olderCopy.text)"
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(store)
        writer.write(bootCount)
        writer.write(boot)
    }

    init(store: UInt64 = 0, bootCount: UInt64 = 0, boot: UInt64 = 0) {
        self.store = store
        self.bootCount = bootCount
        self.boot = boot
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        store = try reader.read()
        bootCount = try reader.read()
        boot = try reader.read()
    }
}
