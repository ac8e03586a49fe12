import KraftMachines
import RaftCore
import Testing

@testable import KraftKeyValue
@testable import KraftRedis

@Suite("Reads of many thousands of keys")
struct RedisLongReadTests {
    private let missing = (0..<RedisLongRead.stepKeyCount).map { "k\($0)" }

    /// `a` and `b` are in different steps, and in different groups if there are two.
    private func command(_ name: String, last: String = "b") -> [UInt8] {
        resp(([name, "a"] + missing + [last]).map { Array($0.utf8) })
    }

    private func values(_ first: Int, _ last: Int, null: String = "$-1") -> [UInt8] {
        let nulls = String(repeating: "\(null)\r\n", count: missing.count)
        return Array("*\(missing.count + 2)\r\n$1\r\n\(first)\r\n\(nulls)$1\r\n\(last)\r\n".utf8)
    }

    /// Takes steps until a round begins. False if the command ends instead.
    private func beginRound(
        _ stream: inout RedisServerStream, mark: UInt64 = 0,
        route: (UnsafeRawBufferPointer) -> Int? = { LocalRedis.group(of: $0, among: 2) }
    ) -> Bool {
        while !stream.isRunning,
            stream.next(
                route: route, groups: { RedisGroups(numbers: [0, 1], mark: mark) },
                facts: { RedisFacts(time: .zero, connection: 1, information: []) })
        {}
        return stream.isRunning
    }

    /// Answers the round from a state in which `a` and `b` have this value.
    private func answerRound(_ stream: inout RedisServerStream, value: Int64) {
        var (store, edits, replies) = (KeyValueStore(tableSeed: 0), EditWriter(), ByteWriter())
        for key in ["a", "b"] {
            Array(key.utf8).withUnsafeBytes { edits.add(.increment, key: $0, number: value) }
        }
        let context = ApplyContext(index: LogIndex(UInt64(value)), time: .zero)
        _ = edits.bytes.withUnsafeBytes { store.applyEdits($0, at: context, &replies) }
        for call in stream.calls.indices { stream.answer(call: call, from: store, at: .zero) }
    }

    private func receiving(_ name: String) -> RedisServerStream {
        var stream = RedisServerStream()
        command(name).withUnsafeBytes { stream.receive($0) }
        return stream
    }

    @Test(arguments: [1, 2]) func `they keep their place in a pipeline`(groups: Int) {
        var server = LocalRedis(groups: groups)
        let commands = [
            resp("SET", "a", "1"), command("EXISTS"), resp("SET", "b", "2"), resp("GET", "c"),
            command("MGET"), resp("INCR", "b"),
        ]
        let expected = Array("+OK\r\n:1\r\n+OK\r\n$-1\r\n".utf8) + values(1, 2) + ":3\r\n".utf8
        #expect(server.receive(Array(commands.joined())) == expected)
        _ = server.pipeline("HELLO 3")
        #expect(server.receive(command("MGET")) == values(1, 3, null: "_"))
    }

    @Test func `keys of one group take one call, so writers can't make it fail`() {
        var stream = receiving("MGET")
        let isOneCall = beginRound(&stream) { _ in 0 } && stream.calls.count == 1
        answerRound(&stream, value: 4)
        let isCounted = stream.heldBytes > 2 * missing.count
        let isOver = !beginRound(&stream) { _ in 0 } && stream.heldBytes == 0
        let (output, counts) = (stream.output, stream.takeCounts())
        #expect(isOneCall && isCounted && isOver && output == values(4, 4))
        #expect(counts.hits == 2 && counts.misses == missing.count)
    }

    @Test
    func `keys of two groups are read until their stamps agree, without pauses after two rounds`() {
        var stream = receiving("EXISTS")
        var paced: [Bool] = []
        for value: Int64 in [1, 2, 3, 3, 4] where beginRound(&stream) {
            paced.append(stream.isPaced)
            answerRound(&stream, value: value)
        }
        let output = stream.output
        #expect(paced == [true, true, false, false] && output == Array(":2\r\n".utf8))
    }

    @Test func `the calls are built again when the routing changes`() {
        var stream = receiving("MGET")
        _ = beginRound(&stream)
        answerRound(&stream, value: 1)
        _ = beginRound(&stream, mark: 1) { _ in 1 }
        let groups = stream.calls.map(\.group)
        answerRound(&stream, value: 2)
        _ = beginRound(&stream, mark: 2)
        let output = stream.output
        #expect(groups == [1] && output == values(2, 2))
    }

    @Test func `a bad key, a lost group or an endless change gives one error`() {
        var server = LocalRedis(groups: 2)
        var mark: UInt64 = 0
        #expect(server.receive(command("MGET", last: "")).starts(with: "-ERR".utf8))
        server.lostGroup = 0
        #expect(
            server.receive(command("MGET") + resp("PING")) == Array("-ERR lost\r\n+PONG\r\n".utf8))
        server.holders = {
            mark += 1
            return RedisGroups(numbers: [0, 1], mark: mark)
        }
        #expect(server.receive(command("MGET")).starts(with: "-TRYAGAIN".utf8))
    }

    @Test func `nothing is sent without a routing, or after the stream was dropped`() {
        var stream = receiving("MGET")
        let isRefused =
            !beginRound(&stream) { _ in nil } && stream.output.starts(with: "-ERR unavailable".utf8)
        stream = receiving("MGET")
        _ = beginRound(&stream)
        answerRound(&stream, value: 1)
        stream.drop("ERR dropped")
        let isOver = !beginRound(&stream) && stream.output == Array("-ERR dropped\r\n".utf8)
        #expect(isRefused && isOver)
    }
}
