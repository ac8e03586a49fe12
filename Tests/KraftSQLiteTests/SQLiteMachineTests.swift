import Foundation
import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftSQLite

struct SQLiteMachineTests {
    private let scratch = Scratch()
    private let all = KeyPart(allOf: .key)

    private func fill(_ machine: SQLiteMachine<Shelves>, _ numbers: Range<Int>, size: Int = 100)
        throws
    {
        for number in numbers {
            _ = try machine.execute(
                .put("k\(number)", slots: [0], content: Array(repeating: 1, count: size)))
        }
    }

    @Test(
        "Commands, crashes, snapshots, splits and merges agree with a model",
        arguments: UInt64(1)...6)
    func agreesWithModel(seed: UInt64) throws {
        var dice = SeededGenerator(source: SeededRandom(seed: seed))
        var (machine, primary) = (try scratch.open(Shelves(), "0"), "0")
        var (model, durable) = ([String: Shelves.Shelf](), [String: Shelves.Shelf]())
        var last: DiskCheckpoint?
        for step in 1...250 {
            switch dice.next() % 24 {
            case 0:
                try machine.persist(checkpoint(step))
                (durable, last) = (model, checkpoint(step))
            case 1:
                machine.close()
                machine = SQLiteMachine(Shelves(), cacheSizeBytes: 0)
                #expect(try machine.open(in: scratch.folder(primary)) == last)
                model = durable
            case 2:
                let copy = try scratch.open(Shelves(), "\(step)")
                try fill(copy, 0..<3)
                try copy.restore(machine.snapshot().pieces())
                #expect(copy.digest() == machine.digest())
                (machine, primary, durable, last) = (copy, "\(step)", [:], nil)
            case 3, 4:
                let part = try #require(
                    [
                        KeyPart(.key, from: Array("5".utf8)), KeyPart(.key, from: [], to: [0xC3]),
                        KeyPart(.hash, from: KeyPart.position(of: dice.next())), all,
                        KeyPart(only: [Array("1".utf8), Array("a\0b3".utf8)]),
                        KeyPart(noneOf: .key),
                    ].randomElement(using: &dice)!)
                let digest = machine.digest()
                let taken = machine.split(off: part)
                #expect(
                    try taken.answer(()).get() == model.filter { part.contains($0.key.keyBytes) })
                #expect(
                    try machine.answer(()).get() == model.filter { !part.contains($0.key.keyBytes) }
                )
                if dice.next() % 2 == 0 {
                    machine.absorb(taken)
                } else {
                    #expect(try taken.open(in: scratch.folder("\(step)")) == nil)
                    taken.absorb(machine)
                    (machine, primary, durable, last) = (taken, "\(step)", [:], nil)
                }
                #expect(machine.digest() == digest)
            default:
                let command = Shelves.Command.random(using: &dice)
                #expect((try? machine.execute(command)) == command.apply(to: &model))
            }
            try #require(try machine.answer(()).get() == model, "seed \(seed), step \(step)")
            #expect((machine.stateSize?.keyCount == 0) == model.isEmpty)
        }
    }

    @Test("The digest depends on the rows, and not on their history")
    func digest() throws {
        let (one, other) = (SQLiteMachine(Shelves()), try scratch.open(Shelves()))
        #expect(one.digest() == other.digest())
        try fill(one, 0..<20)
        try fill(other, 10..<21)
        try fill(other, 0..<10)
        #expect(one.digest() != other.digest())
        _ = try other.execute(.drop("k20"))
        #expect(one.digest() == other.digest())
    }

    @Test("A snapshot keeps its view while the machine commits, closes and loses its folder")
    func snapshotIsStable() throws {
        let machine = try scratch.open(Shelves())
        try fill(machine, 0..<200, size: 2_000)
        try fill(machine, 200..<201, size: 3 << 20)
        try machine.persist(checkpoint(1))
        #expect(try machine.store?.openReader() != nil)
        let (digest, snapshot) = (machine.digest(), machine.snapshot())
        _ = machine.split(off: all)
        try fill(machine, 300..<303, size: 3 << 20)
        try machine.persist(checkpoint(2))
        machine.close()
        try FileManager.default.removeItem(atPath: scratch.folder())

        let (pieces, copy) = (try snapshot.pieces(), SQLiteMachine(Shelves()))
        #expect(pieces.allSatisfy { $0.count <= 1 << 20 })
        try copy.restore(pieces)
        #expect(copy.digest() == digest)
    }

    @Test("A bad snapshot is refused, and what it leaves is never persisted")
    func badSnapshots() throws {
        let machine = try scratch.open(Shelves())
        try fill(machine, 0..<2, size: 3)
        let bytes = Array(try machine.snapshot().pieces().joined())
        let twice = Array(bytes.dropLast(4) + bytes.dropFirst(9))
        let other = Array(try SQLiteMachine(Console()).snapshot().pieces().joined())
        for bad in bytes.indices.map({ Array(bytes[..<$0]) }) + [bytes + [0], twice, other] {
            #expect(throws: ByteReader.Malformed.self) { try machine.restore([bad]) }
        }
        try machine.restore(bytes.map { [$0] })
        try machine.persist(checkpoint(1))
        try? machine.restore([twice])
        #expect(throws: DatabaseError.self) { try machine.persist(checkpoint(2)) }
    }

    @Test("A part's file goes when the part is dropped or moved, or at the next open")
    func partFiles() throws {
        let machine = try scratch.open(Shelves())
        try fill(machine, 0..<30)
        var dropped: SQLiteMachine? = machine.split(off: KeyPart(only: [Array("k1".utf8)]))
        #expect(try dropped != nil && scratch.parts() == 1)
        dropped = nil
        #expect(try scratch.parts() == 0)

        let moved = machine.split(off: KeyPart(only: [Array("k2".utf8)]))
        _ = try moved.open(in: scratch.folder("b"))
        #expect(try scratch.parts() == 0 && moved.answer(()).get().count == 1)
        moved.close()
        #expect(try scratch.open(Shelves(), "b").stateSize?.keyCount == 0, "it was never persisted")

        let orphan = machine.split(off: all)
        machine.close()
        _ = try scratch.open(Shelves())
        #expect(try scratch.parts() == 0)
        _ = try orphan.open(in: scratch.folder("c"))
        try orphan.persist(checkpoint(1))
        orphan.close()
        #expect(try scratch.open(Shelves(), "c").answer(()).get().count == 28)
    }

    @Test("Values of all types move unchanged, whatever the type of their key")
    func oddValues() throws {
        let machine = SQLiteMachine(Console())
        _ = try machine.execute([
            """
            INSERT INTO t VALUES (x'', ''), ('', x''), (7, 1.5), ('8', CAST(x'ff00fe' AS TEXT)),
                (x'39', NULL), (1.5, -9223372036854775808), ('3', 1e999)
            """
        ])
        let digest = machine.digest()
        let part = machine.split(off: try #require(KeyPart(.key, from: Array("5".utf8))))
        #expect(part.answer("SELECT group_concat(k) FROM t") == .value(#"text("7,8,9")"#))
        machine.absorb(part)
        #expect(machine.digest() == digest)
    }

    @Test("Middle and borders divide the data evenly", arguments: [KeyPart.Placement.key, .hash])
    func divides(placement: KeyPart.Placement) throws {
        let machine = SQLiteMachine(Console())
        _ = try machine.execute([
            """
            WITH RECURSIVE n(i) AS (SELECT 10000 UNION ALL SELECT i + 1 FROM n WHERE i < 29999)
            INSERT INTO t SELECT 'k' || i, zeroblob(82) FROM n
            """
        ])
        let whole = KeyPart(allOf: placement)
        #expect((1_800_000...2_600_000).contains(machine.stateSize?.byteCount ?? 0))
        #expect((9...10).contains(machine.borders(in: whole, every: 200_000).count))
        let middle = try #require(machine.middle(of: whole))
        let half = machine.split(off: try #require(KeyPart(placement, from: middle)))
        #expect(
            half.answer("SELECT count(*) BETWEEN 9500 AND 10500 FROM t") == .value("integer(1)"))
    }

    @Test("A command that throws is refused alone, or gets the model's reply")
    func refusals() throws {
        let commands = [
            ["INSERT INTO t VALUES ('a', 1)"],
            ["INSERT INTO t VALUES ('b', 1)", "INSERT OR FAIL INTO t VALUES ('c', 1), ('a', 2)"],
            ["INSERT INTO child VALUES ('nobody')"], ["INSERT INTO t VALUES ('d', 1)"],
        ]
        let machine = try scratch.open(Console())
        let replies = machine.replies(to: commands)
        #expect((0..<replies.count).map(replies.isRefusal) == [false, true, true, false])
        try machine.persist(checkpoint(1))
        #expect(machine.answer("SELECT group_concat(k) FROM t") == .value(#"text("a,d")"#))

        let telling = SQLiteMachine(Console(repliesWithErrors: true))
        let told = commands.map { telling.apply($0, at: ApplyContext(index: LogIndex(1))) }
        #expect(told[1].contains("UNIQUE") && telling.digest() == machine.digest())
    }

    @Test("A full disk stops the machine and gives no reply, even if the model ignores the error")
    func fullDisk() throws {
        let machine = try scratch.open(Console(ignoresErrors: true, repliesWithErrors: true))
        _ = try machine.execute(["INSERT INTO t VALUES ('a', 1)"])
        try machine.persist(checkpoint(1))
        try machine.store?.connection.run(script: "PRAGMA max_page_count = 20")
        let replies = machine.replies(to: [
            ["INSERT INTO t VALUES ('b', zeroblob(1000000))", "INSERT INTO t VALUES ('c', 1)"],
            ["INSERT INTO t VALUES ('d', 1)"],
        ])
        #expect(replies.count == 0 && "\(machine.failure as Any)".contains("full"))
        #expect(throws: DatabaseError.self) { try machine.persist(checkpoint(2)) }
        #expect(machine.snapshot().failure != nil && machine.split(off: all).failure != nil)
        machine.close()
        #expect(
            try scratch.open(Console()).answer("SELECT count(*) FROM t") == .value("integer(1)"))
    }

    @Test("A damaged file fails queries, snapshots and the next open")
    func damagedFile() throws {
        let machine = try scratch.open(Shelves())
        try fill(machine, 0..<300, size: 900)
        try machine.persist(checkpoint(1))
        let snapshot = machine.snapshot()
        let file = try #require(FileHandle(forWritingAtPath: scratch.folder() + "/state.sqlite"))
        try file.write(contentsOf: Data(repeating: 0xAB, count: 200_000))
        #expect(throws: DatabaseError.self) { try snapshot.pieces() }
        _ = machine.answer(())
        #expect(machine.failure != nil)
        machine.close()
        #expect(throws: DatabaseError.self) { try scratch.open(Shelves()) }
    }

    @Test("A folder with another schema isn't opened, and stays as it is")
    func otherSchema() throws {
        try scratch.open(Shelves()).persist(checkpoint(1))
        #expect(throws: DatabaseError.self) { try scratch.open(Console()) }
        #expect(try SQLiteMachine(Shelves()).open(in: scratch.folder()) == checkpoint(1))
    }
}
