import Foundation
import Testing

extension ProcessTests {
    /// `ElectionTests` of the engine shows in simulated time how soon another node leads.
    @Suite("Real nodes that lose a leader")
    struct FailoverProcessTests {
        @Test("lose no acknowledged write and lead again when a leader is killed")
        func killLeader() async throws {
            try await TestCluster.with { cluster in
                for number in 0..<50 {
                    #expect(try await cluster.put("k\(number)", "v\(number)", to: 1).status == 200)
                }
                let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                try cluster.kill9(leader)
                let survivor = cluster.running[0]
                _ = try await eventually("a new leader") {
                    let seen = try await cluster.leader(of: "kv-0", seenFrom: survivor)
                    return seen == leader ? nil : seen
                }
                try await cluster.waitUntilReady()
                for number in 0..<50 {
                    #expect(
                        try await cluster.get("k\(number)", from: survivor).text == "v\(number)")
                }
                for number in 50..<80 {
                    #expect(
                        try await cluster.put("k\(number)", "v\(number)", to: survivor).status
                            == 200)
                }
                try await cluster.start(leader)
                try await cluster.waitUntilReady()
                try await cluster.waitForEqualDigests()
                #expect(try await cluster.get("k79", from: leader).text == "v79")
            }
        }

        @Test("a leader that was paused and replaced never answers with what was true before")
        func pausedLeader() async throws {
            try await TestCluster.with { cluster in
                let put = try await cluster.put("k", "old", to: 1)
                let group = try #require(put["group"])
                let leader = try await cluster.leader(of: group, seenFrom: 1)
                let paused = try cluster.process(leader)
                let others = cluster.running.filter { $0 != leader }
                paused.send(signal: SIGSTOP)
                defer { paused.send(signal: SIGCONT) }

                let during = try await eventually("a write without the paused leader") {
                    let put = try await cluster.put(
                        "k", "new", to: others[0], query: "?timeout_ms=2000")
                    return put.status == 200 ? put : nil
                }
                #expect(during.status == 200)

                // The read waits in its socket, so it wakes up to it while it may still take itself for the leader.
                let socket = try RawSocket(port: cluster.httpPort(leader))
                socket.write("GET /v1/kv/k HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
                paused.send(signal: SIGCONT)
                let answer = String(decoding: socket.readToEnd().bytes, as: UTF8.self)
                #expect(answer.hasPrefix("HTTP/1.1 50") || answer.hasSuffix("\r\nnew"), "\(answer)")
                for id in 1...3 { #expect(try await cluster.get("k", from: id).text == "new") }
                #expect(try await cluster.put("k", "newer", to: leader).status == 200)
                #expect(try await cluster.get("k", from: others[0]).text == "newer")
            }
        }
    }
}
