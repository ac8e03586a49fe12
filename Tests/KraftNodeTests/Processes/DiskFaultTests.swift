import Foundation
import KraftHTTPClient
import Testing

@testable import kraft_node

extension ProcessTests {
    @Suite("Real nodes on disks that fail")
    struct DiskFaultTests {
        private static let paths = ["auto", "threads"]
        /// Whatever waits for such a sync doesn't end before the test withdraws the order.
        private static let hang = "delay-sync 3600000"

        @Test(
            "the first sync that fails ends the node with 74; others lead on, nothing is lost",
            arguments: paths)
        func failedSync(io: String) async throws {
            try await TestCluster.withFaultyDisks(flags: ["--disk-io", io]) { cluster, disk in
                let victim = try await cluster.busiest()
                let load = try await Load.with(cluster, writers: 6) { load in
                    try await load.waitForWrites(ofEachKey: 3)
                    let process = try cluster.process(victim)
                    // Only one fails; all later ones would succeed.
                    try disk.order(victim, "fail-sync 3")
                    #expect(try await process.waitForExit() == 74)
                    #expect(disk.count("fail-sync", on: victim) == 1)
                    #expect(process.errors.contains("node fenced"), "\(process.errors.suffix(500))")
                    #expect(process.errors.contains("i/o error"))
                    let tries =
                        disk.count("kernel-write", on: victim) + disk.count("no-aio", on: victim)
                    #expect(tries == (io == "auto" ? 1 : 0))
                    try cluster.kill9(victim)
                    for group in 0..<cluster.groups {
                        let other = victim % 3 + 1
                        _ = try await eventually("another leader of kv-\(group)") {
                            let leader = try await cluster.leader(
                                of: "kv-\(group)", seenFrom: other)
                            return leader != victim ? leader : nil
                        }
                    }
                    try disk.order(victim)
                    try await cluster.start(victim, environment: disk.environment(victim))
                    try await cluster.waitUntilReady()
                }
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
                #expect(load.acknowledged > 50, "\(load.summary)")
                // What it can't have done while its disk was broken, it does now.
                #expect(try await cluster.put("k", "v", to: victim).status == 200)
            }
        }

        @Test("a disk that fails while a node starts ends it with 74 as well")
        func failedStart() async throws {
            try await TestCluster.with(nodes: 1, groups: 8, started: []) { cluster in
                let disk = try FaultyDisk(for: cluster)
                var fences = 0
                for sync in 1...12 {
                    let folder = "\(cluster.directory)/start-\(sync)"
                    try disk.order(1, "fail-sync \(sync)")
                    // The start throws if the node ends first.
                    try? await cluster.start(
                        1, arguments: cluster.arguments(1, dataDirectory: folder),
                        environment: disk.environment(1, dataFolder: folder))
                    let process = try cluster.process(1)
                    defer { process.destroy() }
                    // It goes on if the file was one that it can make again.
                    try await cluster.waitUntilReady { !cluster.isAlive($0) }
                    if !cluster.isAlive(1) { _ = try await process.waitForExit() }
                    // The first syncs fail before there is a log.
                    guard process.errors.contains("node fenced") else { continue }
                    fences += 1
                    let status = try await process.waitForExit()
                    #expect(status == 74, "sync \(sync): \(process.errors.suffix(500))")
                }
                #expect(fences > 0)
            }
        }

        @Test func `a node that may not hand writes to the kernel uses threads`() async throws {
            try await TestCluster.with(nodes: 1, groups: 1, started: []) { cluster in
                let disk = try FaultyDisk(for: cluster)
                let environment = disk.environment(1).merging(["FAULT_NO_AIO": "1"]) { $1 }
                try await cluster.start(1, environment: environment)
                try await cluster.waitUntilReady()
                #expect(try await cluster.put("k", "v", to: 1).status == 200)
                #expect(disk.count("no-aio", on: 1) == 1 && disk.count("kernel-write", on: 1) == 0)
            }
        }

        @Test("a signal ends a node at once that is still starting")
        func stoppedStart() async throws {
            try await TestCluster.with(nodes: 1, started: []) { cluster in
                let disk = try FaultyDisk(for: cluster)
                try disk.order(1, Self.hang)
                let process = try NodeProcess(
                    cluster.arguments(1), environment: disk.environment(1))
                defer { process.destroy() }
                try await waitFor("a sync to hang") { disk.count("delay-sync", on: 1) > 0 }
                // Dispatch installs the handler on another thread.
                try await waitFor("the signal's handler") {
                    let status = try String(
                        contentsOfFile: "/proc/\(process.pid)/status", encoding: .utf8)
                    let caught = status.firstMatch(of: /SigCgt:\s*(\w+)/).flatMap {
                        UInt64($0.1, radix: 16)
                    }
                    return (caught ?? 0) & (1 << UInt64(SIGTERM - 1)) != 0
                }
                process.send(signal: SIGTERM)
                #expect(try await process.waitForExit() == 0)
            }
        }

        @Test(
            "writes that are cut short by the system are finished, and nobody notices",
            arguments: paths)
        func shortWrites(io: String) async throws {
            try await TestCluster.withFaultyDisks(flags: ["--disk-io", io]) { cluster, disk in
                for id in 1...3 { try disk.order(id, "short-write 2") }
                let load = try await Load.with(cluster, writers: 6) { load in
                    _ = try await eventually("some load, and short writes on all nodes") {
                        load.acknowledged > 50
                            && (1...3).allSatisfy { disk.count("short-write", on: $0) > 10 }
                            ? true : nil
                    }
                }
                for id in 1...3 { try cluster.kill9(id) }
                for id in 1...3 { try await cluster.start(id) }
                try await cluster.waitUntilReady()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
            }
        }

        @Test("a replica whose disk has lost its last writes without a trace is replaced")
        func lostWrites() async throws {
            try await TestCluster.with(groups: 1) { cluster in
                let leader = try await cluster.leader(of: "kv-0", seenFrom: 1)
                let victim = leader % 3 + 1
                for number in 0..<20 {
                    #expect(try await cluster.put("k\(number)", "v", to: leader).status == 200)
                }
                _ = try await eventually("node \(victim) to have them") {
                    try await cluster.get("k19", from: victim, query: "?consistency=local").text
                        == "v" ? true : nil
                }
                try cluster.kill9(victim)
                // Each write is in a block of its own.
                let segment = "\(cluster.directory)/\(victim)/wal/0000000000000001.seg"
                var bytes = try #require(FileManager.default.contents(atPath: segment))
                let end = try #require(bytes.lastIndex { $0 != 0 }) / 4_096 * 4_096 + 4_096
                bytes.replaceSubrange((end - 5 * 4_096)..<end, with: Data(count: 5 * 4_096))
                try bytes.write(to: URL(fileURLWithPath: segment))

                try await cluster.start(victim)
                _ = try await eventually("a new replica to be a voter", within: HangLimit.run) {
                    let group = try await cluster.group("kv-0", on: leader).text
                    let count = group.components(separatedBy: #""state":"replicate""#).count - 1
                    return count == 3 && !group.contains("learner")
                        && group.contains(#""joint":false"#) ? true : nil
                }
                // It counts again: the other one may go.
                try cluster.kill9(6 - leader - victim)
                _ = try await eventually("a write with its help") {
                    try await cluster.put("k", "v", to: victim).status == 200 ? true : nil
                }
            }
        }

        @Test(
            "a node whose disk is full lets others lead, and comes back by itself", arguments: paths
        )
        func oneFullDisk(io: String) async throws {
            try await TestCluster.withFaultyDisks(flags: ["--disk-io", io]) { cluster, disk in
                let victim = try await cluster.busiest()
                let load = try await Load.with(cluster, writers: 4) { _ in
                    try disk.order(victim, "no-space")
                    try await cluster.waitForLog("the disk is full", of: victim)
                    try await cluster.waitUntilLeadsNothing(victim)
                    #expect(disk.count("no-space", on: victim) > 0)
                    try await cluster.write(40, through: victim % 3 + 1)
                    let health = try await cluster.send(.get, "/v1/health", to: victim)
                    #expect(health.text.contains("disk is full"))
                    try disk.order(victim)
                    try await cluster.waitForLog("the disk has space again", of: victim)
                }
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
                #expect(try cluster.process(victim).process.isRunning)
            }
        }

        @Test("a disk that takes 500 ms a sync leads nothing after a while; others write on")
        func slowDisk() async throws {
            try await TestCluster.withFaultyDisks { cluster, disk in
                let victim = try await cluster.busiest()
                try disk.order(victim, "delay-sync 500")
                let load = try await Load.with(cluster, writers: 4) { _ in
                    try await cluster.waitForLog("the disk is slow", of: victim)
                    try await cluster.waitUntilLeadsNothing(victim)
                    #expect(disk.count("delay-sync", on: victim) >= 4)
                    try await cluster.write(40, through: victim % 3 + 1)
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

        @Test("a disk that hangs costs its node its leaderships, and nothing else")
        func hangingDisk() async throws {
            try await TestCluster.withFaultyDisks { cluster, disk in
                let victim = try await cluster.busiest()
                let load = try await Load.with(cluster, writers: 4) { _ in
                    try disk.order(victim, Self.hang)
                    try await cluster.waitForLog("the disk hangs", of: victim)
                    try await cluster.waitUntilLeadsNothing(victim)
                    try await cluster.write(40, through: victim % 3 + 1)
                    try disk.order(victim)
                    try await cluster.waitForLog("the disk answers again", of: victim)
                }
                try await cluster.waitForEqualDigests()
                try await load.readBack(from: [1, 2, 3])
                #expect(load.complaints == [])
            }
        }

        @Test("with all disks full writes are refused, reads are served, and space heals it")
        func allDisksFull() async throws {
            try await TestCluster.withFaultyDisks { cluster, disk in
                for number in 0..<20 {
                    #expect(try await cluster.put("k\(number)", "v", to: 1).status == 200)
                }
                for id in 1...3 { try disk.order(id, "no-space") }
                // A process uses its last orders for 5 ms. One that doesn't know would be handed what it
                // can't lead.
                try await Task.sleep(for: .milliseconds(10))
                // A disk is found out by writing; those writes may end in any way.
                for number in 0..<20 {
                    let query = "?timeout_ms=1000"
                    _ = try await cluster.put("x\(number)", "v", to: 1, query: query)
                }
                for id in 1...3 { try await cluster.waitForLog("the disk is full", of: id) }
                for id in 1...3 {
                    // A group without a leader gets none before a vote can be written; others have one.
                    _ = try await eventually("node \(id) to be read-only") {
                        let key = "x\(Int.random(in: 0..<20))"
                        let put = try await cluster.put(key, "v", to: id, query: "?timeout_ms=500")
                        return put["error.message"]?.contains("read-only") == true ? true : nil
                    }
                }
                var (readOnly, served) = (0, 0)
                for number in 0..<20 {
                    for id in 1...3 {
                        let query = "?timeout_ms=1000"
                        let refused = try await cluster.put("y\(number)", "w", to: id, query: query)
                        #expect([503, 504].contains(refused.status), "\(refused.text)")
                        if refused["error.message"]?.contains("read-only") == true { readOnly += 1 }
                        let got = try await cluster.get("k\(number)", from: id, query: query)
                        #expect(
                            got.status == 200 && got.text == "v" || got.status == 503,
                            "\(got.text)")
                        if got.status == 200 { served += 1 }
                    }
                }
                #expect(readOnly >= 20)
                #expect(served >= 30)
                for id in 1...3 { try disk.order(id) }
                for number in 0..<20 {
                    _ = try await eventually("k\(number) to be written") {
                        try await cluster.put("k\(number)", "new", to: 1 + number % 3).status == 200
                            ? true : nil
                    }
                }
                try await cluster.waitUntilHealthy()
                try await cluster.waitForEqualDigests()
                for id in 1...3 { try cluster.kill9(id) }
                for id in 1...3 { try await cluster.start(id) }
                try await cluster.waitUntilReady()
                for number in 0..<20 {
                    #expect(try await cluster.get("k\(number)", from: 2).text == "new")
                }
            }
        }
    }
}

extension TestCluster {
    func waitUntilLeadsNothing(_ id: Int) async throws {
        _ = try await eventually("node \(id) to lead nothing") {
            try await self.groupsLed(by: id) == 0 ? true : nil
        }
    }

    /// Throws unless each write is acknowledged.
    func write(_ count: Int, through id: Int) async throws {
        for number in 0..<count {
            let answer = try await put("beside\(number)", "v", to: id, query: TestCluster.longQuery)
            guard answer.status == 200 else {
                throw NodeProcess.Problem(description: "a write was answered \(answer.text)")
            }
        }
    }
}
