import KraftMachines
import KraftRouting
import RaftCore
import Testing

@testable import KraftBase
@testable import KraftSQLite

/// The fingerprint of a replay in SQLite.
@Suite struct WrittenRowsTests {
    private static let update = "UPDATE t SET v = 3"

    /// Runs one command after a checkpoint, and the other one after a restart from that checkpoint.
    private func agree(_ first: [String], _ second: [String], hasKeys: Bool = true) throws -> Bool?
    {
        let scratch = Scratch()
        func run(_ command: [String], on machine: SQLiteMachine<Console>) {
            if hasKeys {
                machine.confine(to: KeyOwnership(part: KeyPart(allOf: .key), isEnforced: true))
            }
            _ = try? machine.execute(command)
        }
        let old = try scratch.open(Console())
        run(["INSERT INTO t VALUES ('', 1)"], on: old)
        try old.persist(checkpoint(4))
        run(first, on: old)
        let earlier = try #require(old.fingerprint(comparableTo: nil))
        old.close()
        let new = try scratch.open(Console())
        run(second, on: new)
        let present = new.fingerprint(comparableTo: earlier)
        try new.persist(checkpoint(5))
        #expect(new.fingerprint(comparableTo: earlier) == nil, "another checkpoint proves nothing")
        withExtendedLifetime(scratch) {}
        return present.map { $0.hash == earlier.hash }
    }

    @Test func onlyTheResultOfTheStatementsCounts() throws {
        #expect(try agree([Self.update], ["UPDATE t SET v = 2", "UPDATE t SET v = v + 1"]) == true)
        #expect(try agree([Self.update], ["REPLACE INTO t VALUES ('', 3)"]) == true)
        #expect(try agree([Self.update], ["UPDATE t SET v = 4"]) == false)
        #expect(try agree([], ["DELETE FROM t"]) == false)
    }

    @Test(arguments: [false, true]) func aRefusedCommandWritesNothing(hasKeys: Bool) throws {
        #expect(try agree([Self.update], [Self.update], hasKeys: hasKeys) == true)
        #expect(try agree([Self.update], [Self.update, "wrong"], hasKeys: hasKeys) == false)
        #expect(try agree([], [Self.update, "wrong"], hasKeys: hasKeys) == true)
    }

    @Test(arguments: [false, true]) func anAttemptCountsOnlyIfItIsKept(isKept: Bool) throws {
        let machine = SQLiteMachine(Shelves())
        let before = machine.fingerprint(comparableTo: nil)
        var command = ByteWriter()
        Shelves.Command.put("a", slots: [1], content: []).encode(into: &command)
        let step = Transaction.Step(
            key: try #require(KeyBytes("a".keyBytes)), command: command.bytes)
        _ = try machine.execute([step], at: ApplyContext(index: LogIndex(1)), isKept: { isKept })
            .get()
        #expect((machine.fingerprint(comparableTo: nil) != before) == isKept)
    }
}
