import KraftMachines
import KraftRouting
import RaftCore

// The binary encoding of the records in the directory's table, and of the placement policy. The
// bytes appear in the directory's log and snapshots, and in the changes that its leader sends to
// other nodes.
//
// Four fields of keyspaces and groups (`settings`, `firstEpoch`, `founders`, `isAnchored`) aren't
// written here, because the table's plain layout lacks them. DirectoryChanges+Coding.swift appends them.

extension NodeRecord {
    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(compact: address)
        writer.write(compact: http)
        writer.write(compact: datacenter)
        writer.write(mode.rawValue)
        writer.write(version)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        id = try reader.readNode()
        address = try reader.readText(upTo: DirectoryLimits.addressBytes)
        http = try reader.readText(upTo: DirectoryLimits.addressBytes)
        datacenter = try reader.readText(upTo: DirectoryLimits.datacenterBytes)
        mode = try reader.readMode()
        version = try reader.readEpoch()
    }
}

extension KeyspaceRecord {
    /// The bit of the router's kind that says that a partition key follows.
    private static let partitionKeyFollows: UInt8 = 128

    func encode(into writer: inout ByteWriter) {
        writer.write(name)
        let flag: UInt8 = partitionKey.isDeclared ? KeyspaceRecord.partitionKeyFollows : 0
        writer.write(UInt8(Router.Kind.allCases.firstIndex(of: kind) ?? 0) | flag)
        if partitionKey.isDeclared { writer.write(compact: partitionKey.code) }
        // The mapping of keys to positions has no encoding of its own, so it travels in an empty
        // part.
        writer.write(optional: placement) { $0.write(KeyPart(noneOf: $1)) }
        writer.write(version)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        name = try reader.readName()
        let byte: UInt8 = try reader.read()
        if byte & KeyspaceRecord.partitionKeyFollows != 0 {
            partitionKey = try reader.readDeclaration()
        }
        let number = Int(byte & ~KeyspaceRecord.partitionKeyFollows)
        guard number < Router.Kind.allCases.count else { throw ByteReader.Malformed() }
        kind = Router.Kind.allCases[number]
        let part = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readPart()
        }
        guard part?.isEmpty ?? true else { throw ByteReader.Malformed() }
        placement = part?.placement
        version = try reader.readEpoch()
    }
}

extension GroupRecord {
    func encode(into writer: inout ByteWriter) {
        writer.write(name)
        writer.write(id)
        writer.write(compact: incarnation)
        writer.write(optional: keyspace) { $0.write($1) }
        writer.write(optional: part) { $0.write($1) }
        writer.write(epoch)
        writer.write(flag: isPinned)
        writer.write(compact: copies)
        writer.write(compact: home)
        writer.write(version)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        name = try reader.readName()
        id = try reader.readGroupID()
        incarnation = try reader.readCompact()
        keyspace = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readName()
        }
        part = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readPart()
        }
        epoch = try reader.readEpoch()
        isPinned = try reader.readBit()
        copies = try reader.readCompact(upTo: Membership.memberLimit / 2)
        home = try reader.readText(upTo: DirectoryLimits.datacenterBytes)
        version = try reader.readEpoch()
        guard copies > 0 else { throw ByteReader.Malformed() }
    }
}

extension RemovedGroup {
    func encode(into writer: inout ByteWriter) {
        writer.write(id)
        writer.write(name)
        writer.write(version)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        id = try reader.readGroupID()
        name = try reader.readName()
        version = try reader.readEpoch()
    }
}

extension GroupDescriptor {
    func encode(into writer: inout ByteWriter) {
        writer.write(name)
        writer.write(optional: id) { $0.write($1) }
        writer.write(compact: incarnation)
        writer.write(epoch)
        writer.write(optional: part) { $0.write($1) }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        name = try reader.readName()
        id = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readGroupID()
        }
        incarnation = try reader.readCompact()
        epoch = try reader.readEpoch()
        part = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readPart()
        }
    }
}

extension ByteReader {
    mutating func readMode() throws(Malformed) -> NodeMode {
        guard let mode = NodeMode(rawValue: try read()) else { throw Malformed() }
        return mode
    }
}

extension PlacementPolicy: BinaryCodable {
    /// Writes the policy in the form that the directory stores.
    public func encode(into writer: inout ByteWriter) {
        for number in [
            copies, migrationsAtOnce, transfersAtOnce, tolerancePercent, leaderWeights.datacenter,
            leaderWeights.load, leaderWeights.role, leaderWeights.threshold,
        ] { writer.write(compact: number) }
        for number in [
            replaceAfter.rawValue, replaceInMaintenanceAfter.rawValue, migrationBytesPerSecond,
            splitSizeBytes, splitLoadPercent, leastSplitLoad,
        ] { writer.write(compact: number) }
        writer.write(flag: isBalancing)
        // A policy that leaves this setting at its default has no bytes for it.
        let hasMergeTime = mergeAfter != PlacementPolicy().mergeAfter
        var flags: UInt8 = isDividing ? 1 : 0
        if hasMergeTime { flags |= PlacementPolicy.mergeTimeFollows }
        if rebalanceLimits != nil { flags |= PlacementPolicy.limitsFollow }
        writer.write(flags)
        if hasMergeTime { writer.write(compact: mergeAfter.rawValue) }
        rebalanceLimits?.encode(into: &writer)
    }

    /// The bit of the flags byte that says that `mergeAfter` follows.
    private static let mergeTimeFollows: UInt8 = 2
    /// The bit that says that the limits of a rebalancing follow.
    private static let limitsFollow: UInt8 = 4

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init()
        copies = try reader.readCompact(upTo: .max)
        migrationsAtOnce = try reader.readCompact(upTo: .max)
        transfersAtOnce = try reader.readCompact(upTo: .max)
        tolerancePercent = try reader.readCompact(upTo: .max)
        leaderWeights.datacenter = try reader.readCompact(upTo: .max)
        leaderWeights.load = try reader.readCompact(upTo: .max)
        leaderWeights.role = try reader.readCompact(upTo: .max)
        leaderWeights.threshold = try reader.readCompact(upTo: .max)
        replaceAfter = Nanoseconds(try reader.readCompact())
        replaceInMaintenanceAfter = Nanoseconds(try reader.readCompact())
        migrationBytesPerSecond = try reader.readCompact()
        splitSizeBytes = try reader.readCompact()
        splitLoadPercent = try reader.readCompact()
        leastSplitLoad = try reader.readCompact()
        isBalancing = try reader.readBit()
        let flags = try reader.read(UInt8.self)
        isDividing = flags & 1 == 1
        guard flags < 8 else { throw ByteReader.Malformed() }
        if flags & PlacementPolicy.mergeTimeFollows != 0 {
            mergeAfter = Nanoseconds(try reader.readCompact())
            guard mergeAfter != PlacementPolicy().mergeAfter else { throw ByteReader.Malformed() }
        }
        if flags & PlacementPolicy.limitsFollow != 0 {
            rebalanceLimits = try RebalanceLimits(from: &reader)
        }
        guard fault == nil else { throw ByteReader.Malformed() }
    }
}
