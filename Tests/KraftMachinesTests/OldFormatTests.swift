import KraftRouting
import RaftCore
import Testing

@testable import KraftMachines

/// A command writes 1 to each of its keys. The first one routes it.
private struct Marks: RecordStateMachine {
    var records = Records<Int>()

    static func key(of keys: [String]) -> String { keys[0] }
    mutating func apply(_ keys: [String], at context: ApplyContext) -> Int {
        for key in keys { records[key] = 1 }
        return keys.count
    }
    func answer(_ key: String) -> Int? { records[key] }
}

@Suite struct OldFormatTests {
    private typealias Held = TransactionalMachine<Marks>

    @Test func `format 6 judges a command by the keys that it writes`() {
        var held = Held(Marks())
        let owned = KeyPart(.key, from: [], to: "m".keyBytes)
        #expect(held.run(["a", "x"], owning: owned).isRefusal(naming: "writes the key \"x\""))
        held.lock("b", for: ["b"])
        #expect(held.run(["a", "b"], owning: owned) == .locked)
        #expect(held.machine.records.count == 0)
        #expect(held.run(["a", "c"], owning: owned) == .applied && held.linkedKeys == [])
    }

    @Test func `a prepare of format 7 with a query takes its locks`() {
        var read = ByteWriter()
        TransactionMark.write(to: &read)
        read.write(UInt8(1))
        read.writeBlob(Held.encoding("a"))
        read.write(raw: KeySet(keys: ["b".keyBytes]).storedBytes)
        var share = Transaction()
        share.add(read.bytes, on: "a")
        share.add(ReadStep(.exclusive).command, on: "a")
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: "~", deadline: .never)
        let entries: [[UInt8]] =
            [Held.encoding(Held.Command.transaction(.prepare(head, share)))]
            + ["a", "b", "c"].map { Held.encoding([$0]) }
        var held = Held(Marks())
        let endings: [Held.Ending] = held.run(
            entries: entries, owning: KeyPart(allOf: .key), noting: ChangeLog(), format: 7)
        #expect(endings == [.applied, .locked, .locked, .applied])
    }

    @Test func `a baseline of format 6 has a summary and one value`() throws {
        let basis: [UInt8] = [3, 0, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 7, 9]
        let evidence = try #require(ReplayEvidence(in: ReplayFingerprint(hash: 1, basis: basis)))
        #expect(evidence.summary == 3 && evidence.totals == nil)
        #expect(
            evidence.samples.map(\.bytes) == [[7, 9]] && evidence.samples.allSatisfy(\.isWhole))
    }

    @Test(arguments: [6, 7])
    func `only format 6 lets a command read a locked key`(format: Int) {
        typealias Held = TransactionalMachine<Seats>
        var held = Held(Seats())
        held.lock("b", for: Seats.Call("b", .set("b", 1)))
        let endings = held.run(
            entries: [Held.encoding(Seats.Call("a", .get("b")))], owning: KeyPart(allOf: .key),
            noting: ChangeLog(), format: format)
        #expect(endings == [format == 6 ? .applied : .locked])
    }

    @Test func `format 6 lets a command delete a key of another group`() {
        var seats = Seats()
        seats.records["x"] = 1
        var held = TransactionalMachine(seats)
        let owned = KeyPart(.key, from: [], to: "m".keyBytes)
        #expect(held.run(Seats.Call("a", .set("x", nil)), owning: owned) == .applied)
    }
}
