import KraftRouting
import RaftCore
import Testing

@testable import KraftEngine

@Suite("The slices in which a backup is restored")
struct SliceTests {
    private typealias Contents = BackupContents<TransactionalMachine<Tickets>>

    private let owned = KeyPart(allOf: .hash)
    /// They have the same hash tag, so they are all at one position.
    private let keys = (100..<200).map { "{jobs}\($0)" }
    private let now = GroupTime(milliseconds: 1_800_000_000_000)

    /// A backup of one group at entry 500. A slice is to hold ten keys.
    private func backup(
        rules: GroupRules = GroupRules(), files: [String] = ["g.snap"]
    ) throws -> Contents {
        var tickets = Tickets()
        for key in keys { _ = tickets.apply(key, at: ApplyContext(index: LogIndex(7))) }
        let (name, members) = (try #require(GroupName("g")), try #require(Membership(voters: [1])))
        let state = EngineState(
            name: name, incarnation: 1, epoch: .first,
            configuration: .init(index: .zero, membership: members), sessions: nil,
            keyRange: KeyRangeState(descriptor: Descriptor(owned: owned, epoch: .first)),
            rules: rules)
        let position = EntryPosition(index: LogIndex(500), term: Term(1))
        var frozen = FrozenGroup(
            SnapshotName(group: GroupID(1), position: position, nonce: 1), state,
            TransactionalMachine(tickets).snapshot())
        let file = try frozen.next()
        var contents = try Contents(
            files: files, firstPart: { _ in nil }, make: { TransactionalMachine(Tickets()) },
            open: { _ in
                var rest = file
                return { () -> [UInt8] in
                    defer { rest = [] }
                    return rest
                }
            })
        contents.sliceSizeBytes = 10 * Tickets.ticketSizeBytes
        return contents
    }

    /// What a group gets that owns all keys. Each slice fits into one piece.
    private func slices(of contents: Contents) throws -> [RestoreSlice] {
        let mark = BackupMark(
            name: try #require(GroupName("g")), id: GroupID(2), term: Term(1), appliedIndex: .zero,
            commandCount: 0, descriptor: Descriptor(owned: owned, epoch: .first), restoration: nil,
            pieceSizeBytes: 1 << 20)
        var load = try contents.loads(for: [owned])[0]
        var slices: [RestoreSlice] = []
        while let piece = try load.next(for: mark, RestorePlan(backup: 7, attempt: 1)) {
            let slice = RestoreSlice([piece.bytes])
            slices.append(try #require(slice))
        }
        return slices
    }

    private func tickets(in slice: RestoreSlice) throws -> Tickets {
        var part = TransactionalMachine(Tickets())
        let isRead = part.unpack(slice.content)
        try #require(isRead)
        return part.machine
    }

    @Test func `keys that share one position are cut into slices, too`() throws {
        let positions = keys.map { key in
            Array(key.utf8).withUnsafeBytes { owned.placement.position(of: $0) }
        }
        try #require(Set(positions).count == 1)
        let parts = try slices(of: backup()).map { try tickets(in: $0).all }
        #expect(parts.map(\.count) == Array(repeating: 10, count: 10))
        #expect(parts.joined().map(\.key) == keys)
    }

    @Test func `a verification counts the keys, and measures the slices that a restore sends`()
        throws
    {
        let contents = try backup()
        let found = try contents.verify { $0.machine.all.count }
        let largest = try slices(of: contents).map(\.bytes.count).max()
        #expect(found.itemCount == 100)
        #expect(found.largestSliceBytes == largest)
    }

    @Test func `a verification finds keys that are in two files`() throws {
        var contents = try backup(files: ["a.snap", "b.snap"])
        contents.overlap = { known, found in
            found.machine.all.contains { known.machine.all.contains($0) }
        }
        let error = #expect(throws: KraftError.self) { try contents.verify { _ in 0 } }
        #expect(error?.message.hasPrefix("b.snap: has keys that are in another file") == true)
    }

    @Test func `a restore skips the versions and ids that came after the backup`() throws {
        var contents = try backup()
        contents.now = now
        let slices = try self.slices(of: contents)
        #expect(slices.count == 10)
        for slice in slices {
            let part = try tickets(in: slice)
            #expect(slice.version == now.firstUnusedVersion && part.lastID == now.milliseconds)
            #expect(part.all.allSatisfy { $0.version == 7 && $0.id <= 100 }, "keys keep theirs")
        }
    }

    @Test func `versions don't fall when a recovered group is restored by a clock that is behind`()
        throws
    {
        var rules = GroupRules()
        rules.skipVersions(upTo: now, at: LogIndex(400))
        var contents = try backup(rules: rules)
        contents.now = GroupTime(milliseconds: 1_000)
        let versions = try slices(of: contents).map(\.version)
        #expect(versions == Array(repeating: now.firstUnusedVersion + 100, count: 10))
    }

    // MARK: Limits

    @Test func `a slice that is too large for a group is refused with the way out`() throws {
        try RestorePiece.checkSlice(of: 2 << 30)
        let error = #expect(throws: KraftError.self) {
            try RestorePiece.checkSlice(of: 2 << 30 + 1)
        }
        #expect(error?.code == .tooLarge && error?.message.contains("borders(in:every:)") == true)
    }

    /// The staged bytes are never touched, so they take no memory.
    @Test(arguments: [Parcel.sizeLimitBytes - 1, Parcel.sizeLimitBytes])
    func `a leader logs no piece that a replica would refuse`(size: Int) throws {
        let node = try TestNode(groups: 1, limits: LostLog.limits)
        var shape = KeyRangeState(descriptor: Descriptor(owned: owned, epoch: .first))
        shape.restoration = Restoration(
            backup: 7, phase: .loading(attempt: 1, pieceCount: 1),
            staged: [[UInt8](unsafeUninitializedCapacity: size) { $1 = size }])
        let order = RestoreOrder.load(
            RestorePiece(attempt: 1, number: 1, ends: .nothing, bytes: [1]))
        let (slot, token, deadline) = (node.slots[0], node.token(), node.now + .seconds(1))
        try node.withEngine { engine in
            engine.groups[slot].reshaped(shape)
            engine.order(order, slot, token: token, deadline: deadline)
        }
        if size < Parcel.sizeLimitBytes {
            #expect(node.isDone(token))
        } else {
            #expect(node.refusal(of: token) == .tooLarge)
        }
    }
}
