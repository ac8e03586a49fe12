import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

/// What whole folders of that format hold after their conversion is checked in `Tests/Checks/Releases`.
@Suite("Logs of format 2")
struct LogMigrationTests {
    /// Fails when it has been asked to change a file this often.
    private struct DyingDisk: LogDirectory {
        var memory: LogMemory
        var changesLeft: Int

        private mutating func change() throws(KraftError) {
            guard changesLeft > 0 else { throw KraftError(.storage, "the power is off") }
            changesLeft -= 1
        }

        mutating func segmentNumbers() throws(KraftError) -> [UInt64] {
            try memory.segmentNumbers()
        }
        mutating func snapshotNames() -> [SnapshotName] { [] }
        mutating func load(segment: UInt64) throws(KraftError) -> Block {
            try memory.load(segment: segment)
        }
        mutating func prepare(_ segment: SegmentPreparation) throws(KraftError) {
            try change()
            try memory.prepare(segment)
        }
        mutating func rewrite(
            segment: UInt64, offset: Int, _ bytes: UnsafeRawBufferPointer
        ) throws(KraftError) {
            try change()
            try memory.rewrite(segment: segment, offset: offset, bytes)
        }
        mutating func sync() {}
    }

    private static let entryCount: UInt64 = 40

    /// Several segments. The node's lists and its boot record are as format 2 has them.
    private func earlyLog() throws -> LogUnderTest {
        var log = try LogUnderTest()
        let boot = [UInt8](repeating: 1, count: 8) + [5] + [UInt8](repeating: 0, count: 23)
        log.add(.boot, boot, index: 0, term: 0, count: 0)
        var lists = [1] + boot + [UInt8](repeating: 0, count: 20)
        lists[9] = 6
        log.add(.nodeLists, lists, index: 0, term: 0, count: 0)
        log.createGroup()
        for index in 1...LogMigrationTests.entryCount {
            log.addEntry(index, size: 9_000)
            log.write()
        }
        for (number, bytes) in log.memory.segments {
            var header = try #require(bytes.withUnsafeBytes(SegmentHeader.decode))
            header.format = .early
            log.memory.segments[number]?.replaceSubrange(..<4_096, with: header.encoded())
        }
        return log
    }

    private func kinds(_ memory: LogMemory) -> [EntryKind?] {
        var recovery = LogRecovery(firstSegment: 1)
        var kinds: [EntryKind?] = []
        for (number, bytes) in memory.segments.sorted(by: { $0.key < $1.key }) {
            bytes.withUnsafeBytes {
                recovery.read($0, number) { header, payload in
                    if header.kind == .entries { kinds.append(EntryKind(rawValue: payload[4])) }
                }
            }
        }
        return kinds
    }

    @Test("A crash at any step loses nothing, and the next start comes to the same files")
    func crashes() throws {
        let log = try earlyLog()
        var results: [[UInt64: [UInt8]]] = []
        for steps in 0...(log.memory.segments.count + 1) {
            var disk = DyingDisk(memory: log.memory, changesLeft: steps)
            let first = try? LogRecovery.recover(
                &disk, node: 1, clusterID: "test", limits: log.limits, seed: 1)
            #expect((first != nil) == (steps > log.memory.segments.count))
            let found = try LogRecovery.recover(
                &disk.memory, node: 1, clusterID: "test", limits: log.limits, seed: 1)
            #expect(found.damages.isEmpty && !found.isTailTorn)
            #expect(found.groups.first?.terms.lastIndex.rawValue == LogMigrationTests.entryCount)
            #expect(found.lists.boot?.bootCount == 6 && found.format == .converted)
            #expect(kinds(disk.memory) == Array(repeating: .earlyCommand, count: 40))
            results.append(disk.memory.segments)
        }
        #expect(results.count > 4 && results.allSatisfy { $0 == results[0] })
    }

    @Test("A torn tail stays torn, and damage stays damage")
    func brokenBatches() throws {
        let log = try earlyLog()
        let (last, middle) = (try #require(log.writes.last), log.writes[20])
        var torn = log.memory
        torn.segments[last.segment]?.replaceSubrange(
            (last.offset + 512)..<(last.offset + 1_024), with: repeatElement(0, count: 512))
        let found = try LogUnderTest.recover(torn)
        #expect(found.isTailTorn && found.damages.isEmpty)
        #expect(found.groups.first?.terms.lastIndex.rawValue == LogMigrationTests.entryCount - 1)
        for write in [last, middle] {
            var rotten = log.memory
            rotten.segments[write.segment]?[write.offset + 700] ^= 1
            #expect(try LogUnderTest.recover(rotten).groups.first?.isDamaged == true)
        }
    }

    @Test("Looking at such a log, or opening it as another node, converts nothing")
    func untouched() throws {
        let log = try earlyLog()
        var memory = log.memory
        let report = try LogReport.read(&memory)
        #expect(report.isSound && report.groups.first?.last.rawValue == 40)
        #expect(throws: KraftError.self) {
            try LogRecovery.recover(
                &memory, node: 2, clusterID: "test", limits: log.limits, seed: 1)
        }
        #expect(memory.segments == log.memory.segments)
    }

    private struct Sum: StateMachine, Codable, BinaryCodable {
        var total: Int64 = 0

        mutating func apply(_ command: Int64, at context: ApplyContext) -> Int64 {
            total += command
            return total
        }
        func answer(_ query: Void) -> Int64 { total }
    }

    /// Applies a log with these entries, one term each, and returns the machine's sum.
    private func replay(_ entries: [(EntryKind, [UInt8])]) throws -> Int64 {
        var log = try LogUnderTest()
        log.createGroup()
        for (index, (kind, payload)) in zip(UInt64(1)..., entries) {
            var writer = ByteWriter()
            writer.write(UInt32(payload.count))
            writer.write(kind.rawValue)
            writer.write(raw: payload)
            log.add(.hardState, [], index: 0, term: index, count: 1)
            log.add(.entries, writer.bytes, index: index, term: index, count: 1)
        }
        log.write()
        for (number, bytes) in log.memory.segments {
            var header = try #require(bytes.withUnsafeBytes(SegmentHeader.decode))
            header.format = .early
            log.memory.segments[number]?.replaceSubrange(..<4_096, with: header.encoded())
        }
        var configuration = EngineConfiguration(node: 1, clusterID: "test", peers: [])
        configuration.log = log.limits
        // The whole log stays in memory, so nothing has to be read back.
        configuration.log.cacheSizeBytes = 1 << 20
        configuration.limits.commandSizeBytes = 8 << 10
        let node = try TestNode(configuration, disk: log.memory, now: .zero)
        var sum = Sum()
        node.apply = { sum.apply($0, replies: &$1) }
        try node.open("g", voters: [1])
        try node.endTurn()
        try node.run(.seconds(5))
        return sum.total
    }

    private func number(_ value: Int64) -> [UInt8] {
        var writer = ByteWriter()
        value.encode(into: &writer)
        return writer.bytes
    }

    private func stamped(_ stamp: UInt64, _ fill: (inout ByteWriter) -> Void) -> [UInt8] {
        var writer = ByteWriter()
        fill(&writer)
        return withUnsafeBytes(of: stamp.littleEndian, Array.init) + writer.bytes.dropFirst(8)
    }

    private func inSession(_ sequence: UInt64, at stamp: UInt64, _ command: [UInt8]) -> [UInt8] {
        stamped(stamp) { writer in
            let tag = SessionTag(session: SessionID(7), sequence: sequence)
            command.withUnsafeBytes { SessionEntry.write(tag, route: 0, $0, into: &writer) }
        }
    }

    private var opening: [UInt8] {
        WireSamples.oldOpening(SessionID(7), ttlMilliseconds: 1_000)
    }

    @Test("A write that was refused because its session had expired stays refused")
    func expiredSession() throws {
        let total = try replay([
            (.session, opening), (.sessionCommand, inSession(1, at: 10, number(1))), (.noOp, []),
            (.sessionCommand, inSession(2, at: 5_000, number(20))), (.command, number(300)),
        ])
        #expect(total == 301)
    }

    @Test("A command that was refused because it can't be decoded doesn't halt the replica")
    func undecodable() throws {
        let total = try replay([
            (.command, number(1)), (.command, [9]), (.session, opening),
            (.sessionCommand, inSession(1, at: 10, [9])),
            (.sessionCommand, inSession(1, at: 20, number(20))), (.command, number(300)),
        ])
        #expect(total == 301)
    }

    @Test("A routed command counts only in its group's epoch")
    func routed() throws {
        func routed(epoch: UInt8, _ value: Int64) -> (EntryKind, [UInt8]) {
            (.routedCommand, [epoch, 0, 0, 0, 0, 0, 0, 0] + number(value))
        }
        let total = try replay([routed(epoch: 1, 1), routed(epoch: 2, 20), (.command, number(300))])
        #expect(total == 301)
    }
}
