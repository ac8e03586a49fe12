import KraftMachines
import KraftRouting
import RaftCore

/// What a node regularly tells the directory's leader about itself and its groups, like a store's
/// heartbeat to PD. This file has its wire encoding.
package struct NodeUpdate: Hashable, Sendable {
    package var node: NodeReport
    /// The groups that the node leads, and the groups whose leader it doesn't know.
    package var groups: [GroupReport]

    package init(_ node: NodeReport, _ groups: [GroupReport]) {
        (self.node, self.groups) = (node, groups)
    }
}

/// The fields at the end are left out while they are empty.
extension NodeUpdate: BinaryCodable {
    private static let format: UInt8 = 1

    package func encode(into writer: inout ByteWriter) {
        writer.write(NodeUpdate.format)
        writer.write(node.id)
        writer.write(flag: node.hasRoom)
        writer.write(list: node.groups) { $0.write($1) }
        writer.write(list: groups) { $1.encode(into: &$0) }
        guard node.saysMore else { return }
        writer.write(list: node.missing) { $0.write($1) }
        writer.write(list: node.unknownPeers) { $1.encode(into: &$0) }
        guard let profile = node.profile else { return }
        writer.write(list: profile.serves) { $0.write($1) }
        writer.write(compact: profile.http)
        writer.write(optional: profile.datacenter) { $0.write(compact: $1) }
        // Each field can only follow those before it, where `.max` stands for no figure.
        if profile.spareDiskBytes != nil || node.history != NodeHistory() {
            writer.write(profile.spareMemoryBytes ?? .max)
            writer.write(profile.spareDiskBytes ?? .max)
            if node.history != NodeHistory() { node.history.encode(into: &writer) }
        } else if let spare = profile.spareMemoryBytes {
            writer.write(spare)
        }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard try reader.read(UInt8.self) == NodeUpdate.format else { throw ByteReader.Malformed() }
        let id = try reader.readNode()
        let hasRoom = try reader.readBit()
        node = NodeReport(id, groups: try reader.readAscendingNames(), hasRoom: hasRoom)
        groups = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in try GroupReport(from: &reader)
        }
        guard reader.remaining > 0 else { return }
        node.missing = try reader.readList(upTo: DirectoryLimits.nodes) {
            reader throws(ByteReader.Malformed) in try reader.readNode()
        }
        node.unknownPeers = try reader.readList(upTo: DirectoryLimits.nodes) {
            reader throws(ByteReader.Malformed) in try NodeReport.UnknownPeer(from: &reader)
        }
        if reader.remaining > 0 {
            node.profile = NodeReport.Profile(
                serves: try reader.readAscendingNames(),
                http: try reader.readText(upTo: DirectoryLimits.addressBytes),
                datacenter: try reader.readOptional { reader throws(ByteReader.Malformed) in
                    try reader.readText(upTo: DirectoryLimits.datacenterBytes)
                })
        }
        if reader.remaining > 0 { node.profile?.spareMemoryBytes = try reader.read(Int64.self) }
        if reader.remaining > 0 {
            node.profile?.spareDiskBytes = try reader.read(Int64.self)
            if node.profile?.spareMemoryBytes == .max { node.profile?.spareMemoryBytes = nil }
        }
        if reader.remaining > 0 {
            node.history = try NodeHistory(from: &reader)
            guard node.history != NodeHistory() else { throw ByteReader.Malformed() }
            if node.profile?.spareDiskBytes == .max { node.profile?.spareDiskBytes = nil }
        }
        guard node.saysMore else { throw ByteReader.Malformed() }
    }
}

extension NodeReport {
    /// Whether the report has any of the optional fields at the end of the encoding.
    fileprivate var saysMore: Bool { !missing.isEmpty || !unknownPeers.isEmpty || profile != nil }
}

extension ByteReader {
    fileprivate mutating func readAscendingNames() throws(Malformed) -> [GroupName] {
        let names = try readList(upTo: DirectoryLimits.groups) { reader throws(Malformed) in
            try reader.readName()
        }
        guard zip(names, names.dropFirst()).allSatisfy({ $0 < $1 }) else { throw Malformed() }
        return names
    }
}

extension NodeReport.UnknownPeer {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(node)
        writer.write(store)
        writer.write(compact: address)
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(
            try reader.readNode(), store: try reader.read(),
            address: try reader.readText(upTo: DirectoryLimits.addressBytes))
    }
}

extension GroupReport {
    func encode(into writer: inout ByteWriter) {
        writer.write(name)
        writer.write(id)
        writer.write(compact: incarnation)
        writer.write(compact: term.rawValue)
        writer.write(compact: configuration.rawValue)
        writer.write(compact: UInt64(leader.rawValue))
        writer.write(list: members) { $1.encode(into: &$0) }
        for flag in [isChanging, isJoint, isSplitting] { writer.write(flag: flag) }
        let traits: UInt8 = (isDivisible ? 1 : 0) | (isOnDisk ? 2 : 0) | (isSmall ? 4 : 0)
        writer.write(traits | (partitionKey.isDeclared ? 8 : 0))
        if partitionKey.isDeclared { writer.write(compact: partitionKey.code) }
        writer.write(epoch)
        writer.write(optional: owned) { $0.write($1) }
        writer.write(optional: givesTo) { $0.write($1) }
        writer.write(compact: sizeBytes)
        writer.write(compact: load.now)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        name = try reader.readName()
        id = try reader.readGroupID()
        incarnation = try reader.readCompact()
        term = Term(try reader.readCompact())
        configuration = LogIndex(try reader.readCompact())
        leader = NodeID(UInt32(try reader.readCompact(upTo: Int(UInt32.max))))
        members = try reader.readList(upTo: Membership.memberLimit) {
            reader throws(ByteReader.Malformed) in try Member(from: &reader)
        }
        isChanging = try reader.readBit()
        isJoint = try reader.readBit()
        isSplitting = try reader.readBit()
        let traits = try reader.read(UInt8.self)
        guard traits < 16 else { throw ByteReader.Malformed() }
        if traits & 8 != 0 { partitionKey = try reader.readDeclaration() }
        (isDivisible, isOnDisk) = (traits & 1 != 0, traits & 2 != 0)
        isSmall = traits & 4 != 0
        epoch = try reader.readEpoch()
        owned = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readPart()
        }
        givesTo = try reader.readOptional { reader throws(ByteReader.Malformed) in
            try reader.readName()
        }
        sizeBytes = try reader.readCompact()
        load = ClusterView.Load(now: try reader.readCompact())
    }
}

extension GroupReport.Member {
    fileprivate func encode(into writer: inout ByteWriter) {
        writer.write(node)
        writer.write(kind.rawValue)
        writer.write(flag: isLeaving)
        let (state, percent) =
            switch progress {
            case .unknown: (0, 0)
            case .snapshot(let percent): (1, percent)
            case .behind(let percent): (2, percent)
            case .current: (3, 0)
            }
        writer.write(UInt8(state))
        writer.write(UInt8(clamping: percent))
    }

    fileprivate init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        node = try reader.readNode()
        guard let kind = MemberKind(rawValue: try reader.read()) else {
            throw ByteReader.Malformed()
        }
        self.kind = kind
        isLeaving = try reader.readBit()
        let state = try reader.read(UInt8.self)
        let percent = Int(try reader.read(UInt8.self))
        guard percent <= 100 else { throw ByteReader.Malformed() }
        switch (state, percent) {
        case (0, 0): progress = .unknown
        case (1, _): progress = .snapshot(percent: percent)
        case (2, _): progress = .behind(percent: percent)
        case (3, 0): progress = .current
        default: throw ByteReader.Malformed()
        }
    }
}
