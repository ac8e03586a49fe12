import KraftRouting
import RaftCore

/// How a cluster was bootstrapped: its first nodes, and the settings that all nodes must share.
///
/// Every node records its founding, and refuses nodes with another one. Otherwise the two sides
/// would hold different halves of the data, and each would acknowledge writes that clients of the
/// other don't see.
///
/// <!-- snippet: var configuration: KraftConfiguration -->
/// ```swift
/// configuration.founding = Founding(members: [1, 2, 3], settings: "16 groups by customer")
/// ```
public struct Founding: Hashable, Sendable {
    /// The first members, ascending. Empty if the node doesn't know them yet. It then learns them
    /// from the first node that it connects to.
    public let members: [NodeID]
    /// Other settings that all nodes must agree on, in readable form, such as how keys are mapped
    /// to groups. The engine only compares them. At most 128 bytes.
    public let settings: String

    static let memberLimit = 256
    static let settingsLimit = 128

    /// Describes a founding. The order of the members doesn't matter.
    public init(members: [NodeID], settings: String = "") {
        self.members = members.sorted()
        self.settings = settings
    }

    /// For nodes that join an existing cluster.
    public static var unknown: Founding { Founding(members: []) }

    var isKnown: Bool { !members.isEmpty }

    func agrees(with other: Founding) -> Bool { !isKnown || !other.isKnown || self == other }
}

extension Founding: CustomStringConvertible {
    public var description: String {
        guard isKnown else { return "nothing yet" }
        let list = "nodes " + members.map { "\($0)" }.joined(separator: ", ")
        return settings.isEmpty ? list : "\(list); \(settings.printable)"
    }
}

extension String {
    /// A form of another node's text that is safe to log.
    var printable: String {
        String(unicodeScalars.map { (" "..."~").contains($0) ? Character($0) : "." })
    }
}

extension Founding: BinaryCodable {
    /// Writes the members, and then the settings.
    public func encode(into writer: inout ByteWriter) {
        writer.write(UInt16(members.count))
        for member in members { writer.write(member.rawValue) }
        writer.writeString(settings)
    }

    public init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let count = try reader.read(UInt16.self)
        guard count <= Founding.memberLimit else { throw ByteReader.Malformed() }
        var members: [NodeID] = []
        for _ in 0..<count {
            let member = NodeID(try reader.read(UInt32.self))
            guard member > members.last ?? .none else { throw ByteReader.Malformed() }
            members.append(member)
        }
        self.members = members
        settings = try reader.readString(limit: Founding.settingsLimit)
    }
}

/// Two nodes that were founded differently. They refuse each other.
public struct FoundingConflict: Hashable, Sendable, CustomStringConvertible {
    /// How this node was founded.
    public var own: Founding
    /// How the other node was founded.
    public var other: Founding
    /// The other node.
    public var node: NodeID
    /// Too few nodes are known to agree with this one, so it serves nothing.
    public var isOutvoted: Bool
    var presences = Presences()

    /// Whether each of the two nodes has users' data.
    struct Presences: Hashable {
        var own: DataPresence?
        var other: DataPresence?
    }

    public var description: String {
        "this node was founded with \(own), but node \(node) with \(other)"
            + (isOutvoted ? "; this node serves nothing" : "") + advice
    }

    private var advice: String {
        switch (presences.own, presences.other) {
        case (.nothing, .data):
            "; node \(node) has data and this one has none: start this one with --join, on a new folder"
        case (.data, .nothing):
            "; this node has data and node \(node) has none: start that one with --join, on a new folder"
        case (.data, .data): "; both have data, so keep both folders"
        default: ""
        }
    }
}
