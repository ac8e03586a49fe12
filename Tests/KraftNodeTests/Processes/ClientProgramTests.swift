import Foundation
import Testing

/// Runs the programs in `Tests/Checks/Clients` with the packages that `make` has installed for them.
private enum Python {
    static let root = URL(filePath: #filePath + "/../../../..").standardized.path
    /// `make release-checks ONLY=clients` sets it, and installs more.
    static let isThorough = ProcessInfo.processInfo.environment["KRAFT_ALL_CLIENTS"] != nil
    static let program = "\(root)/.build/\(isThorough ? "all-clients" : "clients")/bin/python"

    static func start(_ script: String, _ arguments: [String]) throws -> NodeProcess {
        try #require(FileManager.default.fileExists(atPath: program), "run: make setup-tests")
        return try NodeProcess(
            ["-B", "\(root)/Tests/Checks/Clients/\(script)"] + arguments, of: program)
    }

    static func finish(_ process: NodeProcess) async throws {
        defer { process.destroy() }
        #expect(
            try await process.waitForExit(HangLimit.run) == 0,
            "\(process.output)\(process.errors.suffix(4_000))")
        print(process.output, terminator: "")
    }
}

extension ProcessTests {
    @Suite struct ClientPrograms {
        @Test func `boto3 works with a token's signature`() async throws {
            try await SecuredNode.with { node in
                let token = try await node.tokens.create(
                    "sqs", role: .write, prefixes: ["in"],
                    timeout: .milliseconds(TestCluster.longTimeout))
                try await Python.finish(
                    Python.start("sqs_quick.py", ["http://\(node.http)", token.id, token.secret]))
            }
        }

        @Test(.needsLua)
        func `redis-py makes the largest calls that the port takes`() async throws {
            try await TestCluster.with(
                flags: RedisProcessTests.redis + TestCluster.longRedisTimeout
            ) { cluster in
                let ports = try (1...3).map { "\(try cluster.port("redis", of: $0))" }
                try await Python.finish(Python.start("redis_bulk.py", ports))
                try await cluster.waitForEqualDigests()
            }
        }

        @Test(.needsLua)
        func `redis-py works with its default settings`() async throws {
            try await TestCluster.with(flags: RedisProcessTests.redis + TestCluster.slowElections) {
                cluster in
                let ports = try (1...3).map { "\(try cluster.port("redis", of: $0))" }
                try await Python.finish(Python.start("redis_quick.py", ports))
                if Python.isThorough {
                    try await Python.finish(Python.start("redis_frameworks.py", ports))
                }
                try await cluster.waitForEqualDigests()
            }
        }

        @Test(.needsLua)
        func `locks and counting scripts hold while leaders are killed`() async throws {
            try await TestCluster.with(started: []) { cluster in
                let ports = FreePorts.find(3).map { "\($0)" }
                func start(_ id: Int) async throws {
                    let redis = ["--redis", "127.0.0.1:\(ports[id - 1])"]
                    try await cluster.start(id, arguments: cluster.arguments(id) + redis)
                }
                for id in 1...3 { try await start(id) }
                try await cluster.waitUntilReady()
                let stop = "\(cluster.directory)/stop"
                let script = try Python.start("redis_under_kills.py", [stop] + ports)
                defer { script.destroy() }
                _ = try await script.line(startingWith: "working", HangLimit.run)
                func waitForCounts() async throws {
                    func count() async throws -> Int? {
                        try await Int(cluster.get("count", from: cluster.running[0]).text)
                    }
                    let before = try await eventually("the count", count)
                    try await waitFor("more counts") { try await count() ?? 0 >= before + 30 }
                }
                for round in 0..<(Python.isThorough ? 12 : 3) {
                    try await waitForCounts()
                    let leader = try await cluster.leader(of: "kv-\(round % 4)", seenFrom: 1)
                    try cluster.kill9(leader)
                    try await waitForCounts()
                    try await start(leader)
                    try await cluster.waitUntilReady()
                }
                try await waitForCounts()
                try Data().write(to: URL(fileURLWithPath: stop))
                try await Python.finish(script)
            }
        }

        @Test func `random calls of Qdrant's client get the answers of its model`() async throws {
            try await TestCluster.with(groups: 1, flags: ["--placement", "automatic"]) { cluster in
                let urls = try (1...3).map(cluster.url)
                try await Python.finish(
                    Python.start("qdrant_beside_local.py", [Python.isThorough ? "60" : "3"] + urls))
            }
        }

        @Test(.enabled(if: Python.isThorough))
        func `mem0, LangChain and LlamaIndex work with their defaults`() async throws {
            try await TestCluster.with(groups: 1, flags: ["--placement", "automatic"]) { cluster in
                try await Python.finish(
                    Python.start("qdrant_frameworks.py", (1...3).map(cluster.url)))
            }
        }

        @Test func `dead letters go back in order while leaders are killed`() async throws {
            let cluster = TestCluster(
                "test", nodes: 3, groups: 1, flags: [], fixesPorts: true, errors: .memory,
                try Remains("kraft-test"))
            defer { cluster.remains.end() }
            try await cluster.start(all: [1, 2, 3])
            let script = try Python.start("sqs_dead_letters.py", (1...3).map(cluster.url))
            defer { script.destroy() }
            for phase in ["failing", "moving"] {
                _ = try await script.line(startingWith: phase, HangLimit.run)
                let leader = try await cluster.leader(of: cluster.busiestQueueGroup(), seenFrom: 1)
                // The script starts the move on node 1.
                let victims: [Int] = phase == "moving" && leader != 1 ? [leader, 1] : [leader]
                for victim in victims { try cluster.kill9(victim) }
                try await cluster.start(all: [leader])
            }
            try await Python.finish(script)
        }

        @Test(.enabled(if: Python.isThorough))
        func `random calls of SQS get the answers of moto`() async throws {
            try await TestCluster.with(groups: 1) { cluster in
                try await Python.finish(Python.start("sqs_beside_moto.py", [cluster.url(1)]))
            }
        }

        @Test(.enabled(if: Python.isThorough))
        func `boto3 and Celery run each task while leaders are killed`() async throws {
            let cluster = TestCluster(
                "test", nodes: 3, groups: 1, flags: [], fixesPorts: true, errors: .memory,
                try Remains("kraft-test"))
            defer { cluster.remains.end() }
            try await cluster.start(all: [1, 2, 3])
            let script = try Python.start(
                "sqs_workers.py", [cluster.directory] + (1...3).map(cluster.url))
            defer { script.destroy() }
            _ = try await script.line(startingWith: "working", HangLimit.run)
            var killCount = 0
            while script.exitStatus == nil, killCount < 8 {
                try await Task.sleep(for: .seconds(2))
                let leader = try await cluster.leader(of: cluster.busiestQueueGroup(), seenFrom: 1)
                try cluster.kill9(leader)
                killCount += 1
                try await Task.sleep(for: .seconds(2))
                try await cluster.start(all: [leader])
            }
            try await Python.finish(script)
            print("summary: \(killCount) leaders were killed meanwhile")
            #expect(killCount >= 3)
        }
    }
}
