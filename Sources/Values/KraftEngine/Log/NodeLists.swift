import KraftRouting
import RaftCore

/// What the write-ahead log records about the node itself, as opposed to its groups: the node's
/// starts (boot epochs), the other nodes of the cluster (the roster), and removed groups.
///
/// Recovery collects these facts from the log's records with the `note` methods. Before a segment
/// with such records is freed, the engine appends the lists to the log again, in `parts`. Each part
/// adds to the earlier ones. Only `horizon` and `Tombstone.Need.over` remove anything.
struct NodeLists {
    /// One start of the node: its sequence number, and a random number that identifies it.
    struct BootEpoch: Hashable {
        var number: UInt64
        var boot: UInt64
        /// The sequence of its first batch, or of a later one if that is no longer known.
        var firstBatch = UInt64.max
    }

    /// What this node remembers about the data folder of another node.
    struct Neighbour: Hashable {
        var node: NodeID
        var identity: PeerIdentity
    }

    /// The newest boot record; nil for a new folder.
    var boot: BootRecord?
    /// The newest boot epochs, ascending, with the random number of each. At most `epochLimit`.
    var epochs: [BootEpoch] = []
    static let epochLimit = 4_096
    /// The newest entry of each node.
    var roster: [RosterEntry] = []
    var neighbours: [Neighbour] = []
    var horizon = Roster.Horizon()
    /// In the order of the log. `Tombstones` makes a table of them.
    var tombstones: [Tombstone] = []

    /// The log was damaged once, so groups that were here may be completely forgotten.
    var isForgetful = false
    /// The format that the cluster uses.
    var format = FormatVersion.unstated

    init() {}

    // MARK: Adding

    mutating func note(_ boot: BootRecord) {
        self.boot = boot
        note(BootEpoch(number: boot.bootCount, boot: boot.boot))
    }

    mutating func note(_ bootEpoch: BootEpoch) {
        let index = epochs.lastIndex { $0.number <= bootEpoch.number }
        if let index, epochs[index].number == bootEpoch.number {
            guard
                epochs[index].boot != bootEpoch.boot
                    || epochs[index].firstBatch > bootEpoch.firstBatch
            else { return }
            epochs[index] = bootEpoch
        } else {
            epochs.insert(bootEpoch, at: index.map { $0 + 1 } ?? 0)
        }
        if epochs.count > NodeLists.epochLimit { epochs.removeFirst() }
    }

    mutating func note(_ entry: RosterEntry) {
        roster.removeAll { $0.node == entry.node }
        roster.append(entry)
    }

    mutating func note(_ identity: PeerIdentity, of node: NodeID) {
        neighbours.removeAll { $0.node == node }
        neighbours.append(Neighbour(node: node, identity: identity))
    }

    mutating func note(tombstone incarnation: UInt64, of name: GroupName) {
        tombstones.append(Tombstone(fact: .ended(name, incarnation: incarnation)))
    }

    mutating func note(former replica: ReplicaID, of group: GroupID) {
        tombstones.append(Tombstone(fact: .former(group, replica)))
    }

    mutating func add(_ part: NodeLists) {
        isForgetful = isForgetful || part.isForgetful
        format = max(format, part.format)
        for bootEpoch in part.epochs { note(bootEpoch) }
        if let boot = part.boot { note(boot) }
        for entry in part.roster { note(entry) }
        for neighbour in part.neighbours { note(neighbour.identity, of: neighbour.node) }
        horizon.merge(part.horizon)
        tombstones += part.tombstones
    }

    // MARK: Parts

    /// Splits the lists into parts that are small enough for one record each.
    func parts(itemLimit: Int = 64) -> [NodeLists] {
        var parts: [NodeLists] = []
        var part = NodeLists()
        part.boot = boot
        part.isForgetful = isForgetful
        part.format = format
        part.horizon = horizon
        var count = 0
        func next() {
            count += 1
            guard count >= itemLimit else { return }
            parts.append(part)
            part = NodeLists()
            count = 0
        }
        for item in epochs {
            part.epochs.append(item)
            next()
        }
        for item in roster {
            part.roster.append(item)
            next()
        }
        for item in neighbours {
            part.neighbours.append(item)
            next()
        }
        for item in tombstones {
            part.tombstones.append(item)
            next()
        }
        return parts + [part]
    }
}

extension NodeLists: BinaryCodable {
    /// `LogMigration` has converted the lists.
    static let earlyFlag: UInt8 = 4
    private static let formatFlag: UInt8 = 8
    private static let batchesFlag: UInt8 = 16
    private static let retentionFlag: UInt8 = 32

    /// The tombstones that only the section behind `retentionFlag` can hold.
    private var expiring: [Tombstone] { tombstones.filter { $0.need != .always } }
    private var hasRetentionSection: Bool { horizon != Roster.Horizon() || !expiring.isEmpty }

    /// Whether the lists hold batch numbers, which are encoded in an optional section at the end.
    private var namesBatches: Bool {
        epochs.contains { $0.firstBatch != .max } || neighbours.contains { $0.identity.durable > 0 }
    }

    func encode(into writer: inout ByteWriter) {
        let formatFlag = format != .unstated ? NodeLists.formatFlag : 0
        let batchesFlag = namesBatches ? NodeLists.batchesFlag : 0
        let retentionFlag: UInt8 = hasRetentionSection ? NodeLists.retentionFlag : 0
        let ownFlags: UInt8 = UInt8(boot == nil ? 0 : 1) | UInt8(isForgetful ? 2 : 0)
        writer.write(ownFlags | formatFlag | batchesFlag | retentionFlag)
        if formatFlag != 0 { writer.write(format.rawValue) }
        boot?.encode(into: &writer)
        writer.write(UInt32(epochs.count))
        for bootEpoch in epochs {
            writer.write(bootEpoch.number)
            writer.write(bootEpoch.boot)
        }
        writer.write(UInt32(roster.count))
        for entry in roster { entry.encode(into: &writer) }
        writer.write(UInt32(neighbours.count))
        for neighbour in neighbours {
            writer.write(neighbour.node.rawValue)
            neighbour.identity.encode(into: &writer)
        }
        for isEnded in [true, false] {
            let lasting: [Tombstone] = tombstones.filter {
                $0.need == .always && $0.isEnded == isEnded
            }
            writer.write(UInt32(lasting.count))
            for tombstone in lasting { tombstone.encodeFact(into: &writer) }
        }
        if retentionFlag != 0 {
            horizon.encode(into: &writer)
            Tombstone.writeAll(expiring, into: &writer)
        }
        guard batchesFlag != 0 else { return }
        for bootEpoch in epochs { writer.write(bootEpoch.firstBatch) }
        for neighbour in neighbours { writer.write(neighbour.identity.durable) }
    }

    // Every item takes at least one byte, so a wrong count fails at the end of the bytes.
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let flags = try reader.readFlags(known: 63)
        isForgetful = flags & 2 != 0
        if flags & NodeLists.formatFlag != 0 {
            format = FormatVersion(try reader.read())
            guard format > .unstated, format.isKnown else { throw ByteReader.Malformed() }
        }
        if flags & 1 != 0 {
            boot = try BootRecord(from: &reader, isEarly: flags & NodeLists.earlyFlag != 0)
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            epochs.append(BootEpoch(number: try reader.read(), boot: try reader.read()))
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            roster.append(try RosterEntry(from: &reader))
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            let node = NodeID(try reader.read(UInt32.self))
            neighbours.append(
                Neighbour(node: node, identity: try PeerIdentity(from: &reader)))
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            tombstones.append(Tombstone(fact: try Tombstone.readEnded(from: &reader)))
        }
        for _ in 0..<(try reader.read(UInt32.self)) {
            tombstones.append(Tombstone(fact: try Tombstone.readFormer(from: &reader)))
        }
        if flags & NodeLists.retentionFlag != 0 {
            horizon = try Roster.Horizon(from: &reader)
            let others: [Tombstone] = try Tombstone.readAll(from: &reader)
            tombstones += others
            guard hasRetentionSection, expiring.count == others.count else {
                throw ByteReader.Malformed()
            }
        }
        guard flags & NodeLists.batchesFlag != 0 else { return }
        for index in epochs.indices { epochs[index].firstBatch = try reader.read() }
        for index in neighbours.indices { neighbours[index].identity.durable = try reader.read() }
        guard namesBatches else { throw ByteReader.Malformed() }
    }
}
