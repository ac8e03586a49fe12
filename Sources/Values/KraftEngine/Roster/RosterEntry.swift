import RaftCore

/// One node's entry in the *roster*, the list of the cluster's nodes and their addresses.
///
/// Nodes log these entries and exchange them by gossip until all agree. The entry with the higher
/// generation wins. The roster decides which nodes are dialled, never which ones lead or vote.
struct RosterEntry: Hashable, BinaryCodable {
    static let addressLimit = 256
    /// The most nodes in one message.
    static let countLimit = 1_024
    /// No real generation gets this high. Accepting any higher one could leave no room to rise.
    static let generationLimit: UInt64 = 1 << 48

    var node: NodeID
    var address: String
    /// Increases each time the node joins or leaves, or is admitted with another data folder. 0: as
    /// configured at the start.
    var generation: UInt64
    var hasLeft = false
    /// Which data folder the node must have, if it was admitted more than once.
    var folder = AdmittedFolder.unnamed
    /// Where the node says that it is, if not at `address`. Only a hint: it makes no entry newer.
    var movedTo = ""

    private static let leftFlag: UInt8 = 1
    private static let folderFlag: UInt8 = 2
    private static let awaitedFlag: UInt8 = 4
    private static let successorFlag: UInt8 = 8
    private static let movedFlag: UInt8 = 16

    /// Combines two entries about the same node. Two nodes may create entries of the same
    /// generation at the same time. Ties are broken by fixed rules (leaving wins, then the greater
    /// address), so all nodes get the same result in whatever order they hear the entries.
    func merged(with other: RosterEntry) -> RosterEntry {
        guard generation == other.generation, hasLeft == other.hasLeft else {
            let isNewer = generation == other.generation ? hasLeft : generation > other.generation
            var newer = isNewer ? self : other
            let older = isNewer ? other : self
            // Old entries leave the folder out.
            newer.folder =
                newer.folder.isNamed ? newer.folder.following(older.folder) : older.folder
            return newer
        }
        var merged = address > other.address ? self : other
        merged.folder = folder.merged(with: other.folder)
        return merged
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(node.rawValue)
        writer.write(generation)
        writer.write(
            (hasLeft ? RosterEntry.leftFlag : 0)
                | (folder.isNamed ? RosterEntry.folderFlag : 0)
                | (folder.isAwaited ? RosterEntry.awaitedFlag : 0)
                | (folder.isSuccessor ? RosterEntry.successorFlag : 0)
                | (movedTo.isEmpty ? 0 : RosterEntry.movedFlag))
        writer.writeString(address)
        if folder.isNamed { writer.write(folder.store) }
        if !movedTo.isEmpty { writer.writeString(movedTo) }
    }

    init(
        node: NodeID, address: String, generation: UInt64, hasLeft: Bool = false,
        folder: AdmittedFolder = .unnamed
    ) {
        self.node = node
        self.address = address
        self.generation = generation
        self.hasLeft = hasLeft
        self.folder = folder
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        node = NodeID(try reader.read(UInt32.self))
        generation = try reader.readNumber()
        let flags = try reader.readFlags(known: 31)
        hasLeft = flags & RosterEntry.leftFlag != 0
        address = try reader.readString(limit: RosterEntry.addressLimit)
        guard !node.isNone, generation <= RosterEntry.generationLimit else {
            throw ByteReader.Malformed()
        }
        let (isAwaited, isSuccessor) = (
            flags & RosterEntry.awaitedFlag != 0, flags & RosterEntry.successorFlag != 0
        )
        if flags & RosterEntry.folderFlag != 0 {
            folder = AdmittedFolder(
                store: try reader.read(), isAwaited: isAwaited, isSuccessor: isSuccessor)
            guard folder.store != 0 || isAwaited else { throw ByteReader.Malformed() }
        } else if isAwaited || isSuccessor {
            throw ByteReader.Malformed()
        }
        guard flags & RosterEntry.movedFlag != 0 else { return }
        movedTo = try reader.readString(limit: RosterEntry.addressLimit)
        guard !movedTo.isEmpty else { throw ByteReader.Malformed() }
    }

    static func readAll(
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> [RosterEntry] {
        let count = Int(try reader.read(UInt16.self))
        guard count <= countLimit else { throw ByteReader.Malformed() }
        var entries: [RosterEntry] = []
        for _ in 0..<count { entries.append(try RosterEntry(from: &reader)) }
        return entries
    }

    static func writeAll(_ entries: [RosterEntry], into writer: inout ByteWriter) {
        let entries: ArraySlice<RosterEntry> = entries.prefix(countLimit)
        writer.write(UInt16(entries.count))
        for entry in entries { entry.encode(into: &writer) }
    }
}
