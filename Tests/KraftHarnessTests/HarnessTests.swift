import Foundation
import KraftSeeds
import Testing

@testable import KraftHarness

@Suite("The books of a load")
struct WriteLedgerTests {
    private let ok = RedisReply.text("OK")

    /// A ledger with one place, after writes with these answers, and its first key.
    private func key(isCounter: Bool, after replies: RedisReply...) -> WriteLedger.Key {
        var ledger = WriteLedger(values: isCounter ? 0 : 1, counters: isCounter ? 1 : 0) {
            "k\($0)"
        }
        for reply in replies {
            ledger.begin(0)
            _ = ledger.settle(0, reply)
        }
        return ledger.keys.first { $0.name == "k0" } ?? ledger[0]
    }

    /// For nothing, 1, 2, 3 and 4.
    private func verdicts(_ key: WriteLedger.Key) -> [WriteLedger.Verdict] {
        ([.missing] + (1...4).map { .number($0) }).map(key.judge)
    }

    @Test("a key holds what was acknowledged last, and nothing that was refused")
    func acknowledged() {
        let value = key(isCounter: false, after: ok, ok, .refused(""))
        let counter = key(isCounter: true, after: .number(1), .refused(""), .number(2))
        for key in [value, counter] {
            #expect(verdicts(key) == [.lost, .lost, .right, .wrong, .wrong])
            #expect(key.judge(found: .text("x")) == .wrong)
        }
        let refused = key(isCounter: false, after: .refused(""))
        #expect(verdicts(refused) == [.right, .wrong, .wrong, .wrong, .wrong])
    }

    @Test("a write with an unknown outcome may be there once, and its key isn't used again")
    func open() {
        let value = key(isCounter: false, after: ok, ok, .outcomeUnknown, ok)
        let counter = key(
            isCounter: true, after: .number(1), .number(2), .outcomeUnknown, .number(1))
        for key in [value, counter] {
            #expect(verdicts(key) == [.lost, .lost, .right, .right, .wrong])
            #expect(key.details(found: .missing) == "k0: found nothing, acknowledged 2, open 3")
        }
    }

    @Test("a lost and a repeated increment are noticed at once, whatever is read later")
    func checkedByAnswer() {
        let lost = key(isCounter: true, after: .number(1), .number(1), .number(2))
        #expect(Set(verdicts(lost)) == [.lost])
        #expect(lost.details(found: .number(2)).hasSuffix("lost already in an earlier answer"))
        #expect(Set(verdicts(key(isCounter: true, after: .number(2)))) == [.wrong])
        #expect(Set(verdicts(key(isCounter: false, after: .missing))) == [.wrong])
    }

    @Test("what a lost connection leaves unanswered stays open; what was never sent is refused")
    func outcomes() {
        #expect(WriteLoad.replies([ok], to: 2) == [ok, .outcomeUnknown])
        #expect(WriteLoad.replies(nil, to: 1) == [.refused("UNSENT")])
    }

    @Test("a load finds a store that forgets: in answers, in reads, and when it reads back")
    func forgetfulStore() async {
        let ledger = WriteLedger(values: 1, counters: 1) { "k\($0)" }
        let wire: @Sendable (Int) -> CommandWire = { _ in
            { $0.map { ["SET": .text("OK"), "INCR": .number(1)][$0[0]] ?? .missing } }
        }
        let load = WriteLoad([ledger], .init(readInterval: 3), wire: wire)
        await load.write { load.tally.acknowledged < 4 }
        #expect(
            load.tally.problems == [
                "k0: found nothing, acknowledged 3", "k1: write 2 was answered with number(1)",
            ])
        let found = await Readback.of(load.books, through: [1], timeLimit: .zero, wire: wire)
        #expect(found.lost == ["k0", "k1"] && !found.isClean)
        let silent = await Readback.of(load.books, through: [1], timeLimit: .milliseconds(1)) { _ in
            { _ in nil }
        }
        #expect(silent.unreadable == ["k0", "k1"] && !silent.isClean)
    }
}

@Suite("The harness's Redis client and processes")
struct HarnessValueTests {
    private let answers = """
        +OK\r\n$-1\r\n:-12\r\n$3\r\n345\r\n$5\r\nh\r\nlo\r\n$0\r\n\r\n*2\r\n:1\r\n*-1\r\n\
        -ERR no leader\r\n-UNKNOWNOUTCOME the leader died\r\n
        """

    private func replies(_ parts: ArraySlice<UInt8>...) -> [RedisReply] {
        var parts = parts[...]
        var reader = RedisReplyReader { parts.popFirst().map { Array($0) } }
        return reader.next(100)
    }

    @Test("answers are the same however the bytes are cut")
    func cuts() {
        let bytes = Array(answers.utf8)
        let expected: [RedisReply] = [
            .text("OK"), .missing, .number(-12), .number(345), .text("h\r\nlo"), .text(""),
            .list([.number(1), .missing]), .refused("ERR no leader"), .outcomeUnknown,
        ]
        for cut in bytes.indices { #expect(replies(bytes[..<cut], bytes[cut...]) == expected) }
    }

    @Test(
        "what isn't an answer ends the connection",
        arguments: [
            "OK\r\n", "\r\n", "\n", "+OK\n", ":x\r\n", "$-2\r\n", "$99999999999\r\n", "*2\r\n",
            String(repeating: "*1\r\n", count: 9), String(repeating: "+", count: 70_000),
        ])
    func malformed(text: String) { #expect(replies(Array((text + ":1\r\n").utf8)[...]) == []) }

    @Test("random bytes never trap")
    func fuzz() {
        var mutator = ByteMutator(seed: 1)
        for _ in 0..<2_000 {
            var bytes = Array(answers.utf8)
            mutator.mutate(&bytes)
            _ = replies(bytes[...])
        }
    }

    @Test("the ports are read from the ready line")
    func readyLine() {
        let line = "ready id=1 http=127.0.0.1:8001 peer=x:1 redis=[::1]:2"
        #expect(LocalCluster.ports(inReadyLine: line) == ["http": 8001, "peer": 1, "redis": 2])
    }

    @Test("a run's processes end, and its data go unless it failed", arguments: [false, true])
    func remains(hasFailed: Bool) throws {
        let remains = try Remains("kraft-test")
        defer { try? FileManager.default.removeItem(atPath: remains.folder) }
        let process = try remains.start { try NodeProcess([], of: "/bin/cat") }
        remains.end(keepsData: hasFailed)
        #expect(process.exitStatus == 128 + SIGKILL)
        #expect(FileManager.default.fileExists(atPath: remains.folder) == hasFailed)
        #expect(throws: CancellationError.self) { try remains.start { process } }
    }

    @Test("a process that has ended keeps its status while it is being reaped")
    func statusStays() async throws {
        // Until its input closes, `cat` holds the socket by which Foundation notices the exit.
        let process = try NodeProcess(["-c", "exec 9<&0; cat <&9 & exit 3"], of: "/bin/sh")
        defer { try? process.input.fileHandleForWriting.close() }
        try await waitFor("the shell to end") { process.exitStatus == 3 }
        waitpid(process.pid, nil, WNOHANG)
        #expect(process.exitStatus == 3)
    }
}
