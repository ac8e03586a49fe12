import RaftCore

/// Identifies a node's data folder. A node that returns with another folder, or an older copy of
/// it, may have forgotten a vote or an acknowledgement. Others refuse to talk to it: see
/// `Engine+Folders`.
struct PeerIdentity: Hashable, BinaryCodable {
    /// 0 if nothing is known, or no longer.
    var store: UInt64 = 0
    var bootCount: UInt64 = 0
    var boot: UInt64 = 0
    /// The node has said in that boot epoch that its log is durable up to this batch. Not part of
    /// the encoding, because format 3 lacks it.
    var durable: UInt64 = 0

    /// Why the sender of `hello`, if it has this folder, isn't the node that was known here. Nil if it
    /// may be.
    func rejection(_ hello: Hello) -> String? {
        guard store != 0, hello.store == store else { return nil }
        if hello.bootCount < bootCount || (hello.bootCount == bootCount && hello.boot != boot) {
            return PeerIdentity.olderCopy(hello.node)
        }
        return nil
    }

    static func otherFolder(_ node: NodeID) -> String {
        "node \(node) has lost its data folder, or has another one; let it leave the cluster with "
            + "'kraft-node member leave \(node)', then "
            + "join again as a new one"
    }

    static func olderCopy(_ node: NodeID) -> String {
        "node \(node) runs on an older copy of its data folder"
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
