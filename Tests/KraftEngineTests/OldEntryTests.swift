import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Entries and states that only older formats have written")
struct OldEntryTests {
    @Test(arguments: [(UInt8(0x0F), AuditLevel.writes), (0x11, .footprints)])
    func `an old audit sets its own level, not the present one`(byte: UInt8, level: AuditLevel)
        throws
    {
        let node = try TestNode(groups: 1, limits: LostLog.limits)
        let order = try #require([byte].withUnsafeBytes(RangeOrder.decode))
        let (slot, deadline) = (node.slots[0], node.now + .seconds(1))
        try node.withEngine { $0.order(order, slot, .engine, deadline: deadline) }
        let found = node.engine.groups[slot].auditLevel
        #expect(found == level)
    }

    @Test func `a hand-over without clocks brings the later clock, and renews the sessions`() throws
    {
        let node = try TestNode(groups: 1, limits: LostLog.limits)
        let later = GroupTime(milliseconds: 1 << 41)
        var writer = ByteWriter()
        writer.write(later.milliseconds)
        // It has sessions: their clock, no flags, no ended one, and one that is open.
        writer.write(raw: [1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0] as [UInt8])
        // Its id, its index, its time to live, and that it is unused.
        for number: UInt64 in [1, 1, 1_000, 0, 0, 0] { writer.write(number) }
        writer.write(UInt16(0))
        // The content.
        writer.write(UInt8(7))
        let parcel = try #require(Parcel(writer.bytes))
        let slot = node.slots[0]
        _ = node.engine.absorbWithoutClocks(parcel, slot)
        let time = node.engine.groups[slot].time
        var table = node.engine.sessions(of: slot).table
        #expect(time == later && table.advance(to: later.milliseconds + 999) == 0)
        #expect(table.count == 1)
    }

    @Test func `a snapshot of format 2 has the time of its last session entry`() throws {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.writeString("g")
        for number: UInt64 in [1, 1, 0] { writer.write(number) }
        try #require(Membership(voters: [1])).encode(into: &writer)
        // It has sessions: their clock, no open one, and no ended one.
        writer.write(UInt8(1))
        writer.write(UInt64(5_000))
        writer.write(raw: [UInt8](repeating: 0, count: 8))
        let state = try writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try EngineState(
                from: &reader, at: EntryPosition(index: LogIndex(9), term: Term(1)))
        }
        #expect(state.time == GroupTime(milliseconds: 5_000))
    }
}
