import RaftCore

/// The first frame that each side of a connection between nodes sends. It identifies the sender and
/// its cluster.
///
/// It also says which data folder the sender runs on, and by which folder it remembers the
/// receiver. That exposes a node that has lost its folder or runs on an older copy, and so may have
/// forgotten votes or entries. `Engine+Links` and `Engine+Handshakes` exchange the hellos.
struct Hello: Hashable {
    static let magic: UInt32 = 0x5446_524B  // "KRFT"
    static let clusterIDLimit = 128
    static let infoLimit = 256

    /// From the format that the sender's cluster uses to the newest one that the sender reads.
    var formats = FormatVersion.oldest ... .newest
    var clusterID: String
    var node: NodeID
    /// The node that the sender expects on the other side.
    var expected: NodeID
    /// A random number that the sender draws at each start.
    var boot: UInt64
    /// Identifies the sender's data folder. Drawn at random when the folder is created.
    var store: UInt64 = 0
    /// How often the sender has started on that folder.
    var bootCount: UInt64 = 0
    /// What the sender remembers about the other side.
    var known = PeerIdentity()
    /// The address at which others reach the sender.
    var address = ""
    /// Information that the sender wants its peers to have. The engine doesn't interpret it.
    var info = ""
    /// Whether this is the second connection of two connected nodes, used for snapshots.
    var isBulk = false
    /// Random for each connection, so that nothing sent on another connection is accepted here.
    var nonce: UInt64 = 0
    /// The first nodes and shared settings of the sender's cluster.
    var founding = Founding.unknown
    /// If the sender runs on an older copy of its folder, and its groups have quorums without it:
    /// the id of the original folder. Otherwise 0.
    var copyOf: UInt64 = 0
    /// Whether the sender has users' data. Nil if the sender doesn't say.
    var dataPresence: DataPresence?
    /// Whether the sender's folder began as a copy of another, and has taken an id of its own.
    var isCopy: Bool = false
    /// In an answer: what the dialler remembers of the sender isn't in the sender's log.
    var isMisremembered: Bool = false

    /// Whether the sender knows the receiver by another data folder than this one. Such an answer
    /// refuses the receiver.
    func remembersAnother(than store: UInt64) -> Bool { known.store != 0 && known.store != store }

    func encoded() -> [UInt8] {
        var writer = ByteWriter()
        writer.write(Hello.magic)
        writer.write(formats.lowerBound.rawValue)
        writer.write(formats.upperBound.rawValue)
        writer.write(node.rawValue)
        writer.write(expected.rawValue)
        writer.write(boot)
        writer.write(store)
        writer.write(bootCount)
        known.encode(into: &writer)
        writer.writeString(clusterID)
        writer.writeString(address)
        writer.writeString(info)
        writer.write(UInt8(isBulk ? 1 : 0))
        writer.write(nonce)
        founding.encode(into: &writer)
        writer.write(known.durable)
        writer.write(copyOf)
        writer.write(dataPresence?.rawValue ?? 0)
        writer.write(UInt8(isCopy ? 1 : 0) | UInt8(isMisremembered ? 2 : 0))
        return writer.bytes
    }

    /// Nil if `body` isn't a valid hello.
    static func decode(_ body: UnsafeRawBufferPointer) -> Hello? {
        var reader = ByteReader(body)
        do {
            guard try reader.read(UInt32.self) == magic else { return nil }
            let low = FormatVersion(try reader.read())
            let high = FormatVersion(try reader.read())
            guard low <= high else { return nil }
            let node = NodeID(try reader.read(UInt32.self))
            let expected = NodeID(try reader.read(UInt32.self))
            guard !node.isNone else { return nil }
            let boot = try reader.read(UInt64.self)
            let store = try reader.read(UInt64.self)
            let bootCount = try reader.readNumber()
            var known = try PeerIdentity(from: &reader)
            let clusterID = try reader.readString(limit: clusterIDLimit)
            // The sender is refused for its format, and its further fields may differ.
            guard high >= .oldest else {
                return Hello(
                    formats: low...high, clusterID: clusterID, node: node, expected: expected,
                    boot: boot)
            }
            let address = try reader.readString(limit: RosterEntry.addressLimit)
            let info = try reader.readString(limit: infoLimit)
            let isBulk = try reader.readFlag()
            let nonce = try reader.read(UInt64.self)
            let founding = try Founding(from: &reader)
            known.durable = try reader.readNumber()
            let copyOf = try reader.read(UInt64.self)
            let code: UInt8 = try reader.read()
            let dataPresence = DataPresence(rawValue: code)
            guard code == 0 || dataPresence != nil else { return nil }
            let flags: UInt8 = try reader.readFlags(known: 3)
            // Later versions may append fields. They are ignored.
            return Hello(
                formats: low...high, clusterID: clusterID, node: node, expected: expected,
                boot: boot, store: store, bootCount: bootCount, known: known, address: address,
                info: info, isBulk: isBulk, nonce: nonce, founding: founding, copyOf: copyOf,
                dataPresence: dataPresence, isCopy: flags & 1 != 0, isMisremembered: flags & 2 != 0)
        } catch { return nil }
    }

    /// Why the receiver refuses this hello; nil if it accepts it.
    ///
    /// - Parameter node: The receiver's id.
    /// - Parameter clusterID: The receiver's cluster.
    /// - Parameter accepted: The receiver's `formats`.
    /// - Parameter known: The id that the sender must expect, if that isn't `node`.
    /// - Parameter isPeer: Whether the receiver accepts connections from a node.
    func rejection(
        node: NodeID, clusterID: String, accepted: ClosedRange<FormatVersion>,
        expected known: NodeID? = nil, isPeer: (NodeID) -> Bool
    ) -> String? {
        if self.clusterID != clusterID {
            return
                "it belongs to cluster '\(printable(self.clusterID))', not to '\(printable(clusterID))'"
        }
        if formats.upperBound < .oldest {
            return "node \(self.node) reads only up to format \(formats.upperBound), and node "
                + "\(node) uses format \(accepted.lowerBound). \(KraftError.upgradeRemedies)"
        }
        if !formats.overlaps(accepted) {
            let old = formats.upperBound < accepted.lowerBound ? self.node : node
            return
                "the cluster uses format \(max(formats.lowerBound, accepted.lowerBound)), but node "
                + "\(old) reads only up to format \(min(formats.upperBound, accepted.upperBound)): "
                + "start a newer version there"
        }
        if self.node == node { return "it claims to be node \(node), which is this node" }
        if expected != (known ?? node) {
            return "it looks for node \(expected), but this is node \(node)"
        }
        if !isPeer(self.node) { return HandshakeRefusal.notMember.text(about: self.node) }
        return nil
    }

    /// An unknown peer's input may end up in a log, so everything but plain ASCII is replaced by
    /// dots.
    private func printable(_ text: String) -> String {
        String(
            text.unicodeScalars.prefix(64).map { (" "..."~").contains($0) ? Character($0) : "." })
    }
}
