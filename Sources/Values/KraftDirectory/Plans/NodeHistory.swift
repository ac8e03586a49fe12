import KraftMachines
import KraftRouting
import RaftCore

/// The part of a node's report that describes the last minutes.
struct NodeHistory: Hashable, Sendable {
    /// That of the node's copy of the table.
    var generation: UInt64 = 0
    var absences: [Absence] = []
    /// The peers that keep failing and coming back.
    var unstable: [NodeID] = []
    /// Ascending by group. Idle replicas aren't listed.
    var loads: [ReplicaLoad] = []

    func load(of group: GroupName) -> ReplicaLoad? {
        let index: Int = countOfLeading(loads.count) { loads[$0].group < group }
        return index < loads.count && loads[index].group == group ? loads[index] : nil
    }
}

/// For how long a node has been silent.
struct Absence: Hashable, Sendable {
    var node: NodeID
    var silence: Nanoseconds
    /// False if the reporter has only been told so.
    var isWitnessed: Bool
}

/// What one replica serves, in requests per second.
struct ReplicaLoad: Hashable, Sendable {
    var group: GroupName
    var reads: UInt64 = 0
    /// The requests whose keys are sampled, and those among them that are for the most frequent key.
    var sampled: UInt64 = 0
    var hottest: UInt64 = 0
    /// The average of its reads and writes. A scheduler's own average begins with that of the leader.
    var average = LoadAverage()
}

extension NodeHistory: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(compact: generation)
        writer.write(absences: absences)
        writer.write(list: unstable) { $0.write($1) }
        writer.write(list: loads) { writer, load in
            writer.write(load.group)
            for rate in [
                load.reads, load.sampled, load.hottest, UInt64(load.average.mean),
                UInt64(load.average.deviation),
            ] {
                writer.write(compact: min(rate, ClusterView.Load.limit))
            }
        }
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        generation = try reader.readCompact()
        absences = try reader.readAbsences()
        unstable = try reader.readList(upTo: DirectoryLimits.nodes) {
            reader throws(ByteReader.Malformed) in try reader.readNode()
        }
        loads = try reader.readList(upTo: DirectoryLimits.groups) {
            reader throws(ByteReader.Malformed) in
            try ReplicaLoad(
                group: reader.readName(), reads: reader.readRate(), sampled: reader.readRate(),
                hottest: reader.readRate(),
                average: LoadAverage(
                    mean: Double(reader.readRate()), deviation: Double(reader.readRate())))
        }
    }
}

extension ByteWriter {
    mutating func write(absences: [Absence]) {
        write(list: absences) { writer, absence in
            writer.write(absence.node)
            writer.write(compact: absence.silence.rawValue)
            writer.write(flag: absence.isWitnessed)
        }
    }
}

extension ByteReader {
    mutating func readAbsences() throws(Malformed) -> [Absence] {
        try readList(upTo: DirectoryLimits.nodes) { reader throws(Malformed) in
            try Absence(
                node: reader.readNode(), silence: Nanoseconds(reader.readCompact()),
                isWitnessed: reader.readBit())
        }
    }

    fileprivate mutating func readRate() throws(Malformed) -> UInt64 {
        UInt64(try readCompact(upTo: Int(ClusterView.Load.limit)))
    }
}
