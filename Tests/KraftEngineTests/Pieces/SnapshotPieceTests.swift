import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("Snapshots on their way, alone")
struct SnapshotPieceTests {
    private let now = Instant.zero + .seconds(1)
    private let name = SnapshotName(
        group: GroupID(7), position: EntryPosition(index: LogIndex(9), term: Term(2)), nonce: 3)

    private func file() -> [UInt8] {
        var writer = ByteWriter()
        var encoder = SnapshotEncoder(name: name)
        encoder.begin(engineState: Array(repeating: 1, count: 300), into: &writer)
        Array(repeating: UInt8(2), count: 700).withUnsafeBytes { encoder.piece($0, into: &writer) }
        encoder.end(into: &writer)
        return writer.bytes
    }

    @Test("a snapshot is requested, checked and written part by part, some of them ahead")
    func fetch() throws {
        let bytes = file()
        let reference = SnapshotReference(name: name, byteCount: UInt64(bytes.count))
        var fetch = SnapshotFetch(
            slot: 0, serial: 1, SnapshotOffer(reference: reference, source: 2), partSizeBytes: 256,
            now: now)
        var requests: [(offset: UInt64, count: UInt64)] = []
        var written = 0
        var engineState: [UInt8]?
        while written < bytes.count {
            while let request = fetch.nextRequest() { requests.append(request) }
            #expect(requests.count <= 2, "no more than two parts ahead")
            let (offset, count) = try #require(requests.first)
            requests.removeFirst()
            let part = Array(bytes[Int(offset)..<Int(offset + count)])
            #expect(fetch.expects(offset, count: part.count))
            try part.withUnsafeBytes { part in
                if let state = try fetch.check(part) { engineState = state }
                fetch.take(part, now: now)
            }
            #expect(!fetch.expects(offset, count: part.count), "the same part again")
            let write = fetch.beginWrite(UInt64(written) + 1)
            #expect(write.offset == written)
            #expect(!fetch.hasWrite)
            written += write.bytes.count
            #expect(write.isLast == (written == bytes.count))
            fetch.writeEnded()
            _ = fetch.wrote(now: now)
        }
        #expect(engineState?.count == 300)
    }

    @Test("what was requested on a lost connection is requested again")
    func lost() throws {
        let reference = SnapshotReference(name: name, byteCount: 1_000)
        var fetch = SnapshotFetch(
            slot: 0, serial: 1, SnapshotOffer(reference: reference, source: 2), partSizeBytes: 256,
            now: now)
        #expect(fetch.disconnected(now: now) == false, "nothing was requested")
        let request = fetch.nextRequest()
        let first = try #require(request)
        #expect(fetch.disconnected(now: now) == true)
        #expect(fetch.nextRequest()?.offset == first.offset)
        fetch.postpone(.seconds(1), now: now)
        #expect(!fetch.mayRequest(now: now))
        #expect(fetch.mayRequest(now: now + .seconds(1)))
    }

    @Test("sending stays within its rate, and ends when nobody requests more")
    func serve() throws {
        var serves = SnapshotServes()
        let reference = SnapshotReference(name: name, byteCount: 1_000)
        func begin(to node: NodeID) -> Int? {
            serves.number(of: reference, to: node, isMigration: false, limit: 1, now: now)
        }
        let number = try #require(begin(to: 2))
        #expect(begin(to: 3) == nil)
        #expect(begin(to: 2) == number)
        #expect(serves[number].request(.init(offset: 0, count: 500), now: now) == true)
        let read = serves[number].beginRead(1)
        serves.spend(read.count, for: number, perSecond: 1_000, now: now)
        #expect(serves.nextRead(for: number) == now + .milliseconds(500))
        #expect(serves.expire(now: now + .seconds(60)) == false, "a read is under way")
        #expect(serves[number].readEnded() == false)
        #expect(serves[number].request(.init(offset: 500, count: 500), now: now) == true)
        _ = serves[number].beginRead(2)
        #expect(serves[number].readEnded() == true)
        #expect(serves.expire(now: now + .seconds(60)) == true)
        #expect(!serves.isServing(2))
    }

    @Test("transfers take turns")
    func turns() {
        var serves = SnapshotServes()
        let reference = SnapshotReference(name: name, byteCount: 1_000)
        for node: NodeID in [2, 3, 4] {
            _ = serves.number(of: reference, to: node, isMigration: false, limit: 3, now: now)
        }
        #expect(serves.inTurn == [0, 1, 2])
        for (id, number) in [0, 1, 0].enumerated() {
            _ = serves[number].request(.init(offset: 0, count: 100), now: now)
            _ = serves[number].beginRead(UInt64(id) + 1)
            _ = serves[number].readEnded()
        }
        #expect(serves.inTurn == [2, 1, 0])
    }

    @Test("replicas that move here don't hold up groups in which this node votes")
    func voters() {
        let reference = SnapshotReference(name: name, byteCount: 1_000)
        var fetches = SnapshotFetches()
        var begun: [Int] = []
        func begin(_ slot: GroupSlot) -> SnapshotFetch {
            begun.append(slot.rawValue)
            return SnapshotFetch(
                slot: slot, serial: 1, SnapshotOffer(reference: reference, source: 2),
                partSizeBytes: 256, now: now)
        }
        for slot in (1...3).map(GroupSlot.init(rawValue:)) { fetches.add(slot, isVoter: false) }
        while let slot = fetches.next(limit: 2) { _ = fetches.begin(begin(slot)) }
        #expect(begun == [1, 2])
        for slot in (4...6).map(GroupSlot.init(rawValue:)) { fetches.add(slot, isVoter: true) }
        while let slot = fetches.next(limit: 2) { _ = fetches.begin(begin(slot)) }
        #expect(begun == [1, 2, 4, 5])
    }

    @Test("migrations have a limit of their own, and hold up nobody else")
    func migrations() throws {
        var serves = SnapshotServes()
        serves.limitMigrations(bytesPerSecond: 100)
        let reference = SnapshotReference(name: name, byteCount: 1_000)
        func begin(to node: NodeID, isMigration: Bool) -> Int? {
            serves.number(
                of: reference, to: node, isMigration: isMigration, limit: 1, now: now)
        }
        let slow = try #require(begin(to: 2, isMigration: true))
        #expect(begin(to: 3, isMigration: true) == nil)
        let urgent = try #require(begin(to: 4, isMigration: false))
        #expect(serves[slow].request(.init(offset: 0, count: 100), now: now) == true)
        let read = serves[slow].beginRead(1)
        serves.spend(read.count, for: slow, perSecond: 1_000, now: now)
        #expect(serves.nextRead(for: slow) == now + .seconds(1))
        #expect(serves.nextRead(for: urgent) == now + .milliseconds(100))
        // Its group loses another replica, which comes back.
        #expect(begin(to: 2, isMigration: false) == slow)
        #expect(serves.nextRead(for: slow) == now + .milliseconds(100))
        #expect(begin(to: 2, isMigration: true) == slow)
        #expect(serves.nextRead(for: slow) == now + .seconds(1))
        serves.limitMigrations(bytesPerSecond: 1_000)
        #expect(serves.nextRead(for: slow) == now + .milliseconds(100))

        #expect(serves.progress(of: name.group, to: 2) == MovedBytes(0, of: 1_000))
        #expect(serves[slow].readEnded() == false)
        #expect(serves.progress(of: name.group, to: 2) == MovedBytes(100, of: 1_000))
        #expect(serves.progress(of: name.group, to: 5) == nil)
        #expect(serves[slow].request(.init(offset: 100, count: 900), now: now) == true)
        _ = serves[slow].beginRead(2)
        #expect(serves[slow].readEnded() == true)
        serves.complete(slow)
        // The node may still be restoring the state.
        #expect(serves.progress(of: name.group, to: 2) == MovedBytes(1_000, of: 1_000))
    }

    @Test("an old snapshot's file stays while the log names it, or somebody fetches it")
    func retired() {
        var retired = RetiredSnapshots()
        let reference = SnapshotReference(name: name, byteCount: 1)
        let until = now + .seconds(60)
        retired.add(reference, after: 5, until: until)
        #expect(retired.takeFree(upTo: 4, now: now) { _ in false }.isEmpty)
        #expect(retired.takeFree(upTo: 5, now: now) { _ in true }.isEmpty)
        #expect(retired.find(name) == reference)
        #expect(retired.takeFree(upTo: 5, now: until) { _ in true } == [name])
        #expect(retired.isEmpty)
    }

    @Test("one member of a group is repaired at a time, and only a few groups")
    func repairs() {
        var repairs = Repairs()
        repairs.begun(0, 1, 2, now: now)
        #expect(repairs.judge(0, 3, limit: 2) == .wait)
        #expect(repairs.judge(0, 2, limit: 2) == .begin, "the same again")
        #expect(repairs.judge(1, 3, limit: 2) == .begin)
        repairs.begun(1, 2, 3, now: now + .seconds(1))
        #expect(repairs.judge(2, 3, limit: 2) == .full)
        repairs.expire(after: .seconds(5), now: now + .seconds(5)) { _, _, _ in true }
        #expect(repairs.nodes(of: 0, 1).isEmpty)
        #expect(repairs.nodes(of: 1, 2) == [3])
    }
}
