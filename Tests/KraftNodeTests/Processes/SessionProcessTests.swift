import Foundation
import KraftHTTPClient
import Testing

@testable import kraft_node

extension TestCluster {
    fileprivate func openSession(on id: Int, query: String = "") async throws -> String {
        let answer = try await send(.post, "/v1/sessions\(query)", to: id)
        #expect(answer.status == 201, "\(answer.text)")
        return try #require(answer["session"])
    }

    fileprivate func increment(
        _ key: String, _ session: String, _ sequence: Int, to id: Int, query: String = "",
        limit: Duration = HangLimit.step
    ) async throws -> Answer {
        try await send(
            .post, "/v1/kv/\(key)/increment\(query)", to: id,
            headers: [("Kraft-Session", session), ("Kraft-Sequence", "\(sequence)")],
            limit: limit)
    }
}

extension ProcessTests {
    @Suite("Sessions of real nodes")
    struct SessionProcessTests {
        @Test("a write takes effect once, and answers the same through every node")
        func everyNode() async throws {
            try await TestCluster.with { cluster in
                let opened = try await cluster.send(
                    .post, "/v1/sessions?ttl_ms=900000", to: 1)
                #expect(opened.status == 201)
                #expect(opened["ttl_ms"] == "900000")
                let session = try #require(opened["session"])
                // Keys of several groups share the session's numbers.
                for sequence in 1...12 {
                    let key = "n\(sequence % 6)"
                    let first = try await cluster.increment(
                        key, session, sequence, to: sequence % 3 + 1)
                    #expect(first.status == 200, "\(first.text)")
                    for id in [1, 2, 3, 1] {
                        let again = try await cluster.increment(key, session, sequence, to: id)
                        #expect(again.status == 200)
                        #expect(again.body == first.body)
                    }
                    let another = try await cluster.increment(
                        key, session, sequence, to: sequence % 3 + 1, query: "?by=2")
                    #expect(another.status == 400, "\(another.text)")
                }
                for number in 0..<6 {
                    #expect(try await cluster.get("n\(number)", from: 2).text == "2")
                }
                // Also what failed.
                let headers = [("Kraft-Session", session), ("Kraft-Sequence", "13")]
                let conflict = try await cluster.send(
                    .put, "/v1/kv/n0?if_version=0", to: 1, body: [1], headers: headers)
                #expect(conflict.status == 409)
                #expect(try await cluster.send(.delete, "/v1/kv/n0", to: 3).status == 200)
                let again = try await cluster.send(
                    .put, "/v1/kv/n0?if_version=0", to: 2, body: [1], headers: headers)
                #expect(again.status == 409 && again.body == conflict.body)
                #expect(try await cluster.get("n0", from: 1).status == 404)
                try await cluster.waitForEqualDigests()
                let metrics = try await cluster.send(.get, "/metrics", to: 1).text
                #expect(metrics.contains("kraft_group_sessions{group=\"kv-0\"} 1"))
            }
        }

        @Test("a write is settled by its retry when the leader is killed, and over restarts")
        func killedLeader() async throws {
            try await TestCluster.with { cluster in
                let session = try await cluster.openSession(on: 2)
                let first = try await cluster.increment("n", session, 1, to: 1)
                let group = try #require(first["group"])
                let leader = try await cluster.leader(of: group, seenFrom: 1)
                // One that the leader may or may not live to carry out.
                let asker = cluster.running.first { $0 != leader } ?? 1
                async let second = cluster.increment(
                    "n", session, 2, to: asker, query: TestCluster.longQuery)
                try cluster.kill9(leader)
                let settled = try await second
                #expect(settled.status == 200, "\(settled.text)")
                #expect(settled["value"] == "2")
                for id in cluster.running {
                    #expect(try await cluster.increment("n", session, 1, to: id).body == first.body)
                    #expect(
                        try await cluster.increment("n", session, 2, to: id).body == settled.body)
                }
                for id in cluster.running { try cluster.kill9(id) }
                for id in 1...3 { try await cluster.start(id) }
                try await cluster.waitUntilReady()
                for id in 1...3 {
                    #expect(try await cluster.increment("n", session, 1, to: id).body == first.body)
                    #expect(
                        try await cluster.increment("n", session, 2, to: id).body == settled.body)
                }
                #expect(try await cluster.get("n", from: 3).text == "2")
            }
        }

        @Test("an expired session is reported, and its writes no longer take effect")
        func expired() async throws {
            try await TestCluster.with { cluster in
                var (session, key) = ("", "")
                try await withGrowingLifetime(from: 1_000, "a session is used, and expires") {
                    ttl in
                    session = try await cluster.openSession(on: 1, query: "?ttl_ms=\(ttl)")
                    key = "n\(ttl)"
                    guard try await cluster.increment(key, session, 1, to: 1).status == 200 else {
                        return false
                    }
                    // Asking would keep it alive.
                    try await Task.sleep(for: .milliseconds(2 * ttl))
                    return try await cluster.increment(key, session, 1, to: 1).status != 200
                }
                for id in 1...3 {
                    for sequence in [1, 2] {
                        let late = try await cluster.increment(key, session, sequence, to: id)
                        #expect(late.status == 409)
                        #expect(late["error.code"] == "conflict")
                        #expect(late["error.reason"] == "session_expired")
                    }
                }
                #expect(try await cluster.get(key, from: 2).text == "1")
                let unknown = try await cluster.increment(
                    "n", "00000000000000ab-60000", 1, to: 1)
                #expect(unknown.status == 409)
            }
        }

        @Test("when a group has no room, sessions are brief, and their writes take effect once")
        func full() async throws {
            try await TestCluster.with(nodes: 1, groups: 1) { cluster in
                try await withThrowingTaskGroup(of: Void.self) { tasks in
                    for _ in 0..<64 {
                        tasks.addTask {
                            for _ in 0..<64 {
                                _ = try await cluster.openSession(on: 1, query: "?ttl_ms=3600000")
                            }
                        }
                    }
                    try await tasks.waitForAll()
                }
                for (query, status) in [("ttl_ms=3600000", 429), ("brief=yes", 400)] {
                    let answer = try await cluster.send(.post, "/v1/sessions?\(query)", to: 1)
                    #expect(answer.status == status, "\(answer.text)")
                }
                for query in ["", "?brief=true"] {
                    let session = try await cluster.openSession(on: 1, query: query)
                    for _ in 0..<2 {
                        #expect(try await cluster.increment("n", session, 1, to: 1).status == 200)
                    }
                }
                #expect(try await cluster.get("n", from: 1).text == "2")
            }
        }

        @Test("a session that is used in one group lives on in all")
        func keptAlive() async throws {
            try await TestCluster.with { cluster in
                try await withGrowingLifetime(from: 2_000, "the session lives on") { ttl in
                    let session = try await cluster.openSession(on: 1, query: "?ttl_ms=\(ttl)")
                    // One group gets the first 24 writes, which take longer than the session's lifetime.
                    // No write goes through the node that opened it.
                    for sequence in 1...32 {
                        let (key, node) = sequence <= 24 ? ("n", 2) : ("other-\(sequence - 25)", 3)
                        let answer = try await cluster.increment(key, session, sequence, to: node)
                        if answer["error.reason"] == "session_expired" { return false }
                        #expect(answer.status == 200, "\(answer.text)")
                        if sequence <= 24 { try await Task.sleep(for: .milliseconds(ttl / 16)) }
                    }
                    return true
                }
            }
        }

        @Test("what isn't a session or a sequence is a bad request; reads don't look")
        func malformed() async throws {
            try await TestCluster.with(nodes: 1) { cluster in
                let session = try await cluster.openSession(on: 1)
                let pairs: [[(String, String)]] = [
                    [("Kraft-Session", session)], [("Kraft-Sequence", "1")],
                    [("Kraft-Session", session), ("Kraft-Sequence", "0")],
                    [("Kraft-Session", session), ("Kraft-Sequence", "one")],
                    [("Kraft-Session", "x"), ("Kraft-Sequence", "1")],
                    [
                        ("Kraft-Session", session), ("Kraft-Sequence", "1"),
                        ("Kraft-Sequence", "2"),
                    ],
                ]
                for headers in pairs {
                    let answer = try await cluster.send(
                        .put, "/v1/kv/a", to: 1, body: [1], headers: headers)
                    #expect(answer.status == 400, "\(headers)")
                    #expect(
                        try await cluster.send(.get, "/v1/kv/a", to: 1, headers: headers).status
                            == 404)
                }
                for query in ["999", "86400001", "-1", "", "x"] {
                    let answer = try await cluster.send(
                        .post, "/v1/sessions?ttl_ms=\(query)", to: 1)
                    #expect(answer.status == 400)
                }
                #expect(try await cluster.send(.get, "/v1/sessions", to: 1).status == 400)
            }
        }

        @Test("a node that doesn't know the groups yet leaves a session to others")
        func notRouted() async throws {
            try await TestCluster.with(nodes: 2, founders: 1, groups: 1, started: []) { cluster in
                // It wants to join, but there is nobody yet.
                try await cluster.start(2)
                let alone = try await cluster.send(.post, "/v1/sessions?timeout_ms=500", to: 2)
                #expect(alone.status == 503, "\(alone.text)")
                try await cluster.start(1)
                let session = try await eventually("a session") {
                    try await cluster.send(.post, "/v1/sessions", to: 2)["session"]
                }
                #expect(try await cluster.increment("n", session, 1, to: 1).status == 200)
            }
        }

        @Test("without a quorum no session is opened")
        func noQuorum() async throws {
            try await TestCluster.with(started: [1]) { cluster in
                let answer = try await cluster.send(
                    .post, "/v1/sessions?timeout_ms=500", to: 1)
                #expect(answer.status == 503)
                #expect(answer["error.code"] == "unavailable")
            }
        }
    }
}
