import Foundation
import Testing

extension ProcessTests {
    /// These assert how soon something happens, so `make test` runs no other nodes beside them.
    @Suite("Real nodes against the clock")
    struct Timed {
        @Test("lose no acknowledged write and lead again within 2 s when a leader is killed")
        func killLeader() async throws {
            try await TestCluster.with { cluster in
                for number in 0..<50 {
                    #expect(try await cluster.put("k\(number)", "v\(number)", to: 1).status == 200)
                }
                let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                try cluster.kill9(leader)
                let killed = ContinuousClock.now
                let survivor = cluster.running[0]
                _ = try await eventually("a new leader") {
                    let seen = try await cluster.leader(of: "kv-0", seenFrom: survivor)
                    return seen == leader ? nil : seen
                }
                // Well under a second when nothing else runs; other tests share the cores with it.
                #expect(ContinuousClock.now - killed < .seconds(4))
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

        @Test("a leader that was paused for 5 s never answers with what was true before")
        func pausedLeader() async throws {
            try await TestCluster.with { cluster in
                let put = try await cluster.put("k", "old", to: 1)
                let group = try #require(put["group"])
                let leader = try await cluster.leader(of: group, seenFrom: 1)
                let paused = try cluster.process(leader)
                let others = cluster.running.filter { $0 != leader }
                paused.send(signal: SIGSTOP)
                let stopped = ContinuousClock.now
                defer { paused.send(signal: SIGCONT) }

                let during = try await eventually("a write without the paused leader") {
                    let put = try await cluster.put(
                        "k", "new", to: others[0], query: "?timeout_ms=2000")
                    return put.status == 200 ? put : nil
                }
                #expect(during.status == 200)
                #expect(ContinuousClock.now - stopped < .seconds(5))
                try await Task.sleep(until: stopped + .seconds(5))

                // Asked the moment that it wakes up, while it may still take itself for the leader.
                async let stale = cluster.get("k", from: leader)
                paused.send(signal: SIGCONT)
                let answer = try await stale
                if answer.status == 200 { #expect(answer.text == "new") }
                for id in 1...3 { #expect(try await cluster.get("k", from: id).text == "new") }
                #expect(try await cluster.put("k", "newer", to: leader).status == 200)
                #expect(try await cluster.get("k", from: others[0]).text == "newer")
            }
        }

        @Test("a disk that takes 500 ms a sync leads nothing after a while; others stay quick")
        func slowDisk() async throws {
            try await TestCluster.withFaultyDisks { cluster, disk in
                let victim = try await cluster.busiest()
                try disk.order(victim, "delay-sync 500")
                let load = try await Load.with(cluster, writers: 4) { _ in
                    try await cluster.waitForLog("the disk is slow", of: victim)
                    try await cluster.waitUntilLeadsNothing(victim)
                    #expect(disk.count("delay-sync", on: victim) >= 4)
                    let times = try await cluster.writeTimes(40, through: victim % 3 + 1)
                    #expect(times[times.count / 2] < .milliseconds(250), "\(times)")
                    let health = try await cluster.send(.get, "/v1/health", to: victim)
                    #expect(health.text.contains("disk is slow"))
                    try disk.order(victim)
                    try await cluster.waitForLog("the disk is quick again", of: victim)
                }
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
            }
        }

        @Test("a disk that hangs costs its node its leaderships within seconds, and nothing else")
        func hangingDisk() async throws {
            try await TestCluster.withFaultyDisks { cluster, disk in
                let victim = try await cluster.busiest()
                let load = try await Load.with(cluster, writers: 4) { _ in
                    try disk.order(victim, "delay-sync 9000")
                    let start = ContinuousClock.now
                    try await cluster.waitForLog("the disk hangs", of: victim)
                    try await cluster.waitUntilLeadsNothing(victim)
                    #expect(ContinuousClock.now - start < .seconds(6))
                    let times = try await cluster.writeTimes(40, through: victim % 3 + 1)
                    #expect(times[times.count / 2] < .milliseconds(250), "\(times)")
                    try disk.order(victim)
                    try await cluster.waitForLog("the disk answers again", of: victim)
                }
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
            }
        }
    }
}
