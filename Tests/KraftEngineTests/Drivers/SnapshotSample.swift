import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// Snapshots' files as they should be, and what they hold.
struct SnapshotSample {
    let name: SnapshotName
    let state: [UInt8]
    let pieces: [[UInt8]]
    let file: [UInt8]

    init(nonce: UInt64, pieces: [[UInt8]], sessions: SessionTable? = nil) {
        name = SnapshotName(
            group: WireSamples.group, position: EntryPosition(index: LogIndex(9), term: Term(2)),
            nonce: nonce)
        self.pieces = pieces
        var writer = ByteWriter()
        if let group = GroupName("g"), let members = WireSamples.membership {
            EngineState(
                name: group, incarnation: 3, epoch: Epoch(7),
                time: GroupTime(milliseconds: 1_800_000_000_000),
                configuration: .init(index: LogIndex(4), membership: members), sessions: sessions
            ).encode(into: &writer)
        }
        state = writer.bytes
        var encoder = SnapshotEncoder(name: name)
        var out = ByteWriter()
        encoder.begin(engineState: state, into: &out)
        for piece in pieces { piece.withUnsafeBytes { encoder.piece($0, into: &out) } }
        encoder.end(into: &out)
        file = out.bytes
    }

    static let all = [
        SnapshotSample(nonce: 1, pieces: [], sessions: sessions),
        SnapshotSample(nonce: 2, pieces: [[1, 2, 3]]),
        SnapshotSample(
            nonce: 3, pieces: (0..<5).map { [UInt8](repeating: UInt8($0), count: 40 * $0) },
            sessions: sessions),
    ]

    /// With a skip, with a confinement, with a split that isn't over, and with all three.
    static var statesOfFormat5: [EngineState] {
        guard let name = GroupName("g"), let members = WireSamples.membership,
            let part = KeyPart(.key, from: [7], to: [9])
        else { return [] }
        let time = GroupTime(milliseconds: 1_800_000_000_000)
        var shape = KeyRangeState(
            descriptor: Descriptor(owned: part, epoch: Epoch(7)), child: GroupID(99))
        shape.isChildSafe = true
        let plain = EngineState(
            name: name, incarnation: 3, epoch: Epoch(7), time: time,
            configuration: .init(index: LogIndex(4), membership: members), sessions: nil)
        var states = [plain, plain, plain, plain]
        for index in [0, 3] { states[index].rules.skipVersions(upTo: time, at: LogIndex(5)) }
        for index in [1, 3] { states[index].rules.confinement = part }
        for index in [2, 3] { states[index].keyRange = shape }
        return states
    }

    static func bytes(of state: EngineState) -> [UInt8] {
        var writer = ByteWriter()
        state.encode(into: &writer)
        return writer.bytes
    }

    static let sessions: SessionTable = {
        var table = SessionTable()
        _ = table.advance(to: 100)
        _ = table.open(SessionID(5), ttl: 60_000, at: LogIndex(2))
        _ = table.open(SessionID(6), ttl: 1_000, at: LogIndex(3))
        for sequence in UInt64(1)...3 {
            let tag = SessionTag(session: SessionID(5), sequence: sequence)
            let ticket = table.record(tag, at: LogIndex(3 + sequence))
            [UInt8](repeating: 9, count: Int(sequence)).withUnsafeBytes {
                table.finish(ticket, reply: sequence == 2 ? nil : $0)
            }
        }
        table.close(SessionID(6))
        return table
    }()
}
