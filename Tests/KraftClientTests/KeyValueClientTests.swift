import KraftClient
import Testing

@Suite(.hangLimit) struct KeyValueClientTests {
    /// The code of the error; nil if there is none.
    private func code<Answer>(
        _ body: () async throws(KraftError) -> Answer
    ) async -> KraftError.Code? {
        do throws(KraftError) {
            _ = try await body()
            return nil
        } catch {
            return error.code
        }
    }

    @Test func `each call is one request, and returns what its answer says`() async throws {
        let nodes = ScriptedNodes([
            .answer(200, #"{"group":"g","index":7,"version":18446744073709551615}"#),
            .answer(200, #"{"group":"g","index":7,"version":8}"#),
            .answer(200, #"{"group":"g","index":7,"existed":true}"#),
            .answer(200, #"{"group":"g","index":7,"version":9,"value":-9223372036854775808}"#),
            .answer(200, #"{"group":"g","index":7,"version":9,"length":3}"#),
            .answer(200, #"{"txn":"00","committed":true}"#),
            .answer(200, "é"), .answer(404, "{}"),
        ])
        let keys = try nodes.client()
        let version = try await keys.set("a/b", to: "é", ifVersion: 0, ttl: .seconds(2))
        #expect(version == UInt64.max)
        #expect(try await keys.set("a", to: [65]) == 8)
        #expect(try await keys.delete("a", ifVersion: 8))
        #expect(try await keys.increment("a", by: -3) == Int.min)
        #expect(try await keys.append("one", to: "a") == 3)
        try await keys.transact([.set("a", to: "\"")], if: ["a": 9])
        let value = try await keys.get("a")
        #expect(value?.text == "é" && value?.version == 7)
        #expect(try await keys.get("a") == nil)
        #expect(
            nodes.asked == [
                "PUT a:1/v1/kv/a%2fb?if_version=0&ttl_ms=2000 s1/1 é",
                "PUT a:1/v1/kv/a s1/2 A",
                "DELETE a:1/v1/kv/a?if_version=8 s1/3",
                "POST a:1/v1/kv/a/increment?by=-3 s1/4",
                "POST a:1/v1/kv/a/append s1/5 one",
                "POST a:1/v1/txn s1/6 "
                    + #"{"conditions":[{"key":"a","version":9}],"#
                    + #""writes":[{"put":{"key":"a","value":"\""}}]}"#,
                "GET a:1/v1/kv/a", "GET a:1/v1/kv/a",
            ])
    }

    // MARK: Taking effect once

    @Test func `a write without an answer is sent again with its number, through the next node`()
        async throws
    {
        let nodes = ScriptedNodes([
            .lost, .unavailable, .answer(502, "a proxy"), .answer(200, #"{"value":5}"#),
        ])
        #expect(try await nodes.client().increment("n", by: 5) == 5)
        #expect(
            nodes.asked
                == ["a", "b", "a", "b"].map { "POST \($0):1/v1/kv/n/increment?by=5 s1/1" })
    }

    @Test func `an error after a lost answer says only what is certain`() async throws {
        let cases: [([ScriptedNodes.Step], KraftError.Code)] = [
            ([.conflict()], .conflict), ([.answer(413, "")], .tooLarge),
            // What the session remembers is true of the first attempt, too.
            ([.lost, .conflict()], .conflict),
            ([.lost, .answer(413, "")], .outcomeUnknown),
            ([.lost, .answer(409, "a proxy")], .outcomeUnknown),
            // An older node may refuse what a newer one has carried out.
            ([.lost, .answer(400, "")], .outcomeUnknown),
            ([.lost, .conflict("session_expired")], .outcomeUnknown),
        ]
        for (steps, expected) in cases {
            let keys = try ScriptedNodes(steps).client()
            let found = await code { () throws(KraftError) in try await keys.increment("n") }
            #expect(found == expected, "\(steps)")
        }
    }

    @Test func `when the time is up, the outcome is unknown only if a node may have it`()
        async throws
    {
        let cases: [([ScriptedNodes.Step], KraftError.Code)] = [
            ([.unavailable], .unavailable), ([.unreachable], .unavailable),
            ([.conflict("locked")], .unavailable), ([.conflict("divided")], .unavailable),
            ([.lost], .outcomeUnknown), ([.lost, .unavailable], .outcomeUnknown),
            ([.answer(503, "a proxy")], .outcomeUnknown),
            ([.lost, .conflict("divided")], .outcomeUnknown),
        ]
        for (steps, expected) in cases {
            let keys = try ScriptedNodes([.answer(200, #"{"value":1}"#)] + steps).client()
            // Opens the session.
            try await keys.increment("n")
            let found = await code { () throws(KraftError) in
                try await keys.increment("n", timeout: .milliseconds(50))
            }
            #expect(found == expected, "\(steps)")
        }
    }

    @Test func `a cancelled write that a node may have has an unknown outcome`() async throws {
        let nodes = ScriptedNodes([.lost])
        let keys = try nodes.client()
        let task = Task { try await keys.increment("n") }
        while nodes.asked.isEmpty { try await Task.sleep(for: .milliseconds(1)) }
        task.cancel()
        let error = await #expect(throws: KraftError.self) { try await task.value }
        #expect(error?.code == .outcomeUnknown)
    }

    @Test func `a write that met a transaction gets the next number`() async throws {
        let nodes = ScriptedNodes([.lost, .conflict("locked"), .answer(200, #"{"value":1}"#)])
        #expect(try await nodes.client().increment("n") == 1)
        #expect(nodes.asked.map { $0.suffix(4) } == ["s1/1", "s1/1", "s1/2"])
    }

    @Test func `when its session has ended, a write that had no effect opens another`() async throws
    {
        let nodes = ScriptedNodes([.conflict("session_expired"), .answer(200, #"{"value":1}"#)])
        #expect(try await nodes.client().increment("n") == 1)
        #expect(nodes.asked.map { $0.suffix(4) } == ["s1/1", "s2/1"])
    }

    @Test func `writes that begin together share a session`() async throws {
        let nodes = ScriptedNodes([.answer(200, #"{"value":1}"#)])
        let keys = try nodes.client()
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for _ in 0..<400 { tasks.addTask { try await keys.increment("n") } }
            try await tasks.waitForAll()
        }
        #expect(nodes.sessionCount == 1)
        #expect(Set(nodes.asked).count == 400)
    }

    @Test func `without a session, no write is sent`() async throws {
        let nodes = ScriptedNodes([.answer(200, #"{"value":1}"#)], sessions: .refused)
        let keys = try nodes.client()
        let found = await code { () throws(KraftError) in
            try await keys.increment("n", timeout: .milliseconds(300))
        }
        #expect(found == .unavailable && nodes.asked.isEmpty)
    }

    @Test func `after a young brief session was refused, the next one is opened`() async throws {
        let nodes = ScriptedNodes(
            [.conflict("session_expired"), .answer(200, #"{"value":1}"#)], sessions: .brief)
        #expect(try await nodes.client().increment("n") == 1)
        #expect(nodes.asked.map { $0.suffix(4) } == ["b1/1", "s2/1"])
    }

    // MARK: Scans

    @Test func `a scan reads page after page, and keys of any bytes`() async throws {
        let nodes = ScriptedNodes([
            .answer(200, #"{"items":[{"key":"YQ==","value":"MQ==","version":3}],"next":"Yg=="}"#),
            // The answer to a read may get lost.
            .lost, .answer(200, #"{"items":[],"next":"/w=="}"#),
            .answer(200, #"{"items":[{"key":"/w==","value":"","version":4}],"next":null}"#),
        ])
        var items: [KeyValueClient.Item] = []
        for try await item in try nodes.client().scan(prefix: "", from: "a", upTo: "é") {
            items.append(item)
        }
        #expect(items.map(\.keyBytes) == [[97], [255]])
        #expect(items.map(\.value.text) == ["1", ""] && items.map(\.value.version) == [3, 4])
        #expect(items.first?.key == "a")
        let starts = [("a", "YQ%3d%3d"), ("a", "Yg%3d%3d"), ("b", "Yg%3d%3d"), ("b", "%2fw%3d%3d")]
        #expect(
            nodes.asked
                == starts.map { node, start in
                    "GET \(node):1/v1/kv?encoding=base64&start=\(start)&prefix=&end=w6k%3d"
                })
    }

    @Test func `a scan ends with its first error`() async throws {
        let keys = try ScriptedNodes([.answer(400, ""), .answer(200, "{}")]).client()
        var items = keys.scan().makeAsyncIterator()
        let found = await code { () throws(KraftError) in try await items.next() }
        let next = try await items.next()
        #expect(found == .badRequest && next == nil)
    }
}
