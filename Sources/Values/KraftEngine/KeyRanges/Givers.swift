import KraftRouting
import RaftCore

/// The hand-overs that a group has absorbed. A giver that has missed the answer asks again, and must
/// not take back a part that has arrived.
///
/// A group gives away one part at a time, so only the last hand-over of each giver counts. They are
/// kept in two generations. `retire` drops the earlier one, so a hand-over is remembered until a whole
/// generation of other groups has given keys to this one.
struct Givers: Hashable, Sendable {
    /// The most givers of one generation.
    static let limit: Int = 4_096
    /// Set in the count of `recent` if the other fields follow.
    private static let retiredFlag: UInt32 = 1 << 31

    /// Both are strictly ascending by giver.
    private var recent: [HandOverID] = []
    private var earlier: [HandOverID] = []
    /// The group's epoch when `earlier` was retired.
    private var retiredAt = Epoch(0)
    /// Hand-overs that expected the group at a lower epoch may be forgotten.
    private(set) var horizon = Epoch(0)

    init() {}

    var count: Int { recent.count + earlier.count }
    var recentCount: Int { recent.count }

    func contains(_ id: HandOverID) -> Bool { recent.contains(id) || earlier.contains(id) }

    func hasRoom(for giver: GroupID) -> Bool {
        recent.count < Givers.limit || recent.contains { $0.giver == giver }
    }

    mutating func insert(_ id: HandOverID) {
        recent.removeAll { $0.giver == id.giver }
        recent.insert(id, at: recent.firstIndex { $0.giver > id.giver } ?? recent.count)
    }

    /// Begins the next generation. A repeated call changes nothing.
    mutating func retire(at epoch: Epoch) {
        guard !recent.isEmpty else { return }
        horizon = retiredAt
        retiredAt = epoch
        earlier = recent
        recent = []
    }
}

extension Givers: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(recent.count) | (earlier.isEmpty ? 0 : Givers.retiredFlag))
        for id in recent { id.encode(into: &writer) }
        guard !earlier.isEmpty else { return }
        writer.write(UInt32(earlier.count))
        for id in earlier { id.encode(into: &writer) }
        writer.write(retiredAt.rawValue)
        writer.write(horizon.rawValue)
    }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let count: UInt32 = try reader.read()
        recent = try Givers.read(count & ~Givers.retiredFlag, from: &reader)
        guard count & Givers.retiredFlag != 0 else { return }
        earlier = try Givers.read(try reader.read(), from: &reader)
        retiredAt = Epoch(try reader.readNumber())
        horizon = Epoch(try reader.readNumber())
        guard !earlier.isEmpty, horizon <= retiredAt else { throw ByteReader.Malformed() }
    }

    private static func read(_ count: UInt32, from reader: inout ByteReader)
        throws(ByteReader.Malformed) -> [HandOverID]
    {
        guard count <= limit else { throw ByteReader.Malformed() }
        var ids: [HandOverID] = []
        for _ in 0..<count {
            let id = try HandOverID(from: &reader)
            if let last = ids.last, last.giver >= id.giver { throw ByteReader.Malformed() }
            ids.append(id)
        }
        return ids
    }
}
