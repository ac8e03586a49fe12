import RaftCore
import Testing

@testable import KraftEngine

@Suite("The roster alone")
struct RosterPieceTests {
    private func roster() -> Roster {
        Roster(
            node: 1, address: "a", store: 1,
            members: [.init(node: 2, address: "b"), .init(node: 3, address: "c")])
    }

    @Test("a list with more entries than a message takes is cut, and can still be read")
    func longList() throws {
        let entries = (1...UInt32(RosterEntry.countLimit + 1)).map {
            RosterEntry(node: NodeID($0), address: "a", generation: 1)
        }
        var writer = ByteWriter()
        RosterEntry.writeAll(entries, into: &writer)
        let read = try writer.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try RosterEntry.readAll(from: &reader)
        }
        #expect(read == entries.dropLast())
    }

    @Test("a configured node is replaced by what the cluster says, never the other way round")
    func update() {
        var roster = roster()
        let configured = RosterEntry(node: 2, address: "other", generation: 0)
        #expect(roster.update(in: configured) == nil)
        let moved = RosterEntry(node: 2, address: "other", generation: 1)
        #expect(roster.update(in: moved) == moved)
        guard case .changed(0, isBack: false, isMoved: true) = roster.take(moved, isConnected: true)
        else { return #expect(Bool(false), "a known node was moved") }
        #expect(roster[0].address == "other")
        #expect(roster.update(in: moved) == nil)
        #expect(roster.update(in: RosterEntry(node: 4, address: "d", generation: 0)) != nil)
    }

    @Test("a node that left while it was away is let in until it has been told")
    func notice() throws {
        var roster = roster()
        _ = roster.take(try roster.removal(of: 2), isConnected: false)
        _ = roster.take(try roster.removal(of: 3), isConnected: true)
        #expect(!roster.isMember(2))
        #expect(roster.isLetIn(2))
        #expect(!roster.isLetIn(3), "it was connected, so it knows")
        roster.removalNoticed(at: 0)
        #expect(!roster.isLetIn(2))
        #expect(throws: KraftError.self) { try roster.removal(of: 2) }
    }

    @Test("a member can't be replaced by another node of its id, but may come back with its data")
    func identity() {
        var roster = roster()
        let isUpdate = roster.recognise(PeerIdentity(store: 7, bootCount: 1, boot: 1), at: 0)
        #expect(isUpdate)
        let isNewsAgain = roster.recognise(PeerIdentity(store: 7, bootCount: 1, boot: 1), at: 0)
        #expect(!isNewsAgain)
        #expect(roster.rejection(toJoining: 2, address: "x", store: 8) != nil)
        #expect(roster.rejection(toJoining: 2, address: "x", store: 7) == nil)
        #expect(roster.rejection(toJoining: 2, address: "x", store: nil) != nil)
        #expect(roster.rejection(toJoining: 1, address: "x", store: nil) != nil)
        #expect(roster.rejection(toJoining: 5, address: "x", store: 9) == nil)
    }

    @Test func `a seed refuses the folder that has left, and no other`() throws {
        var roster = roster()
        _ = roster.recognise(PeerIdentity(store: 7, bootCount: 1, boot: 1), at: 0)
        _ = roster.take(try roster.removal(of: 2), isConnected: false)
        #expect(roster.rejection(toJoining: 2, address: "b", store: 7) != nil)
        #expect(roster.rejection(toJoining: 2, address: "b", store: 8) == nil)
        #expect(roster.rejection(toJoining: 2, address: "b", store: nil) == nil)
    }

    @Test("all nodes get the same entry, in whatever order they hear what others say")
    func order() {
        var folders = [AdmittedFolder.unnamed]
        for store in [UInt64(0), 7, 8] {
            for isSuccessor in [false, true] {
                folders.append(.init(store: store, isAwaited: true, isSuccessor: isSuccessor))
                if store > 0 { folders.append(.init(store: store, isSuccessor: isSuccessor)) }
            }
        }
        for a in folders {
            for b in folders {
                #expect(a.merged(with: b) == b.merged(with: a), "\(a) \(b)")
                for c in folders {
                    let (left, right) = (a.merged(with: b).merged(with: c), b.merged(with: c))
                    #expect(left == a.merged(with: right), "\(a) \(b) \(c)")
                }
            }
        }
    }

    @Test("a node that joins again may have another folder, which then counts as a successor")
    func joinsAgain() throws {
        var roster = roster()
        _ = roster.recognise(PeerIdentity(store: 7, bootCount: 1, boot: 1), at: 0)
        _ = roster.take(try roster.removal(of: 2), isConnected: true)
        _ = roster.take(roster.admission(of: 2, address: "b"), isConnected: false)
        #expect(!roster.isUnknownFolder(8, at: 0) && !roster.isUnknownFolder(7, at: 0))
        let same = try #require(roster.arrival(of: 7, at: 0))
        #expect(!same.folder.isSuccessor)
        let other = try #require(roster.arrival(of: 8, at: 0))
        #expect(other.folder.isSuccessor && other.generation == 2)
        _ = roster.take(other, isConnected: true)
        #expect(roster.isUnknownFolder(7, at: 0) && !roster.isUnknownFolder(8, at: 0))
        #expect(roster.arrival(of: 8, at: 0) == nil)
        #expect(roster.update(in: same) == nil, "if both come at once, all choose this one")
    }

    @Test("a node that has met a folder names it, if an earlier version has let it in unnamed")
    func unnamed() throws {
        func whoHasMet(_ store: UInt64) -> Roster {
            var roster = roster()
            _ = roster.recognise(PeerIdentity(store: store, bootCount: 1, boot: 1), at: 0)
            let entry = RosterEntry(node: 2, address: "b", generation: 2)
            _ = roster.take(entry, isConnected: true)
            return roster
        }
        #expect(whoHasMet(0).arrival(of: 8, at: 0) == nil, "it may be any folder")
        let named = try #require(whoHasMet(8).arrival(of: 8, at: 0))
        #expect(named.folder == AdmittedFolder(store: 8))
        // One that was away knows another folder, and its groups may still count on that.
        let update = try #require(whoHasMet(7).update(in: named))
        #expect(update.folder == AdmittedFolder(store: 8, isSuccessor: true))
        #expect(whoHasMet(8).update(in: named) == named)
    }

    @Test("who missed an entry still learns that there was another folder")
    func missed() {
        var old = RosterEntry(node: 2, address: "b", generation: 2, folder: .init(store: 7))
        let new = RosterEntry(node: 2, address: "b", generation: 4, folder: .init(store: 8))
        #expect(old.merged(with: new).folder.isSuccessor)
        #expect(new.merged(with: old).folder.isSuccessor)
        old.folder = .init(store: 8, isSuccessor: true)
        #expect(old.merged(with: new).folder.isSuccessor)
        old.folder = .init(store: 8)
        #expect(!old.merged(with: new).folder.isSuccessor)
    }

    @Test("a node is looked for wherever it may be, but its address is steady")
    func places() {
        var roster = roster()
        // The cluster has moved, and this node was told so, but not by the log.
        let entry = RosterEntry(node: 2, address: "old", generation: 1)
        _ = roster.take(entry, isConnected: false)
        var tried: [String] = []
        for _ in 0..<3 {
            tried.append(roster[0].reachableAddress)
            roster.notReached(at: 0)
        }
        #expect(tried == ["old", "b", "old"])
        let isUpdate = roster.announced("new", at: 0, isReached: false)
        #expect(isUpdate && roster[0].reachableAddress == "new")
        roster.notReached(at: 0)
        #expect(roster[0].reachableAddress == "b" && roster[0].lastAddress == "new")
        // Others say where it went, but not that it is where it always was.
        #expect(roster.entries { _ in false }[1] == entry)
        #expect(roster.entries { _ in true }[1].movedTo == "new")
        let isBack = roster.announced("old", at: 0, isReached: false)
        #expect(isBack && roster[0].reachableAddress == "old" && roster[0].record == entry)
    }

    @Test("an entry without a folder is written as earlier versions do")
    func format() throws {
        let folder = AdmittedFolder(store: 7, isSuccessor: true)
        var moved = RosterEntry(node: 2, address: "b", generation: 3, folder: folder)
        moved.movedTo = "c"
        for entry in [
            RosterEntry(node: 2, address: "b", generation: 3, hasLeft: true),
            RosterEntry(node: 2, address: "b", generation: 3, folder: folder), moved,
        ] {
            var writer = ByteWriter()
            entry.encode(into: &writer)
            let hasMoved = !entry.movedTo.isEmpty
            #expect(
                writer.count == 4 + 8 + 1 + 4 + 1 + (entry.folder.isNamed ? 8 : 0)
                    + (hasMoved ? 4 + 1 : 0))
            #expect(writer.bytes[12] == (entry.folder.isNamed ? 2 + 8 : 1) + (hasMoved ? 16 : 0))
            let again = try writer.bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                return try RosterEntry(from: &reader)
            }
            #expect(again == entry)
        }
    }
}
