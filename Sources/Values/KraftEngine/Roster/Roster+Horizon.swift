import RaftCore

extension Roster {
    /// What a cluster has forgotten of its past. It spreads by gossip, and never falls.
    ///
    /// Each entry gets a generation above those of all known
    /// departures. So one number stands for all departures that are forgotten: a roster has every
    /// member up to that generation, and any other node of such a generation has left.
    struct Horizon: Hashable {
        /// 0 if no node is forgotten.
        var generation: UInt64 = 0
        /// No forgotten node has a higher id.
        var node = NodeID.none
        /// Whether tombstones were forgotten, which protect groups from the replicas of former nodes.
        var hasForgottenGroups: Bool = false

        mutating func merge(_ other: Horizon) {
            generation = max(generation, other.generation)
            node = max(node, other.node)
            hasForgottenGroups = hasForgottenGroups || other.hasForgottenGroups
        }

        func covers(_ generation: UInt64) -> Bool {
            self.generation > 0 && generation <= self.generation
        }
    }
}

extension Roster.Horizon: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(generation)
        writer.write(node.rawValue)
        writer.write(UInt8(hasForgottenGroups ? 1 : 0))
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        generation = try reader.readNumber()
        node = NodeID(try reader.read(UInt32.self))
        hasForgottenGroups = try reader.readFlag()
        guard generation <= RosterEntry.generationLimit else { throw ByteReader.Malformed() }
    }
}
