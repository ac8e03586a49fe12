import Foundation
import KraftQueue
import KraftVectors
import Testing

/// How much of each service's data has one position. The release's check `restore-limits` sets the
/// variable.
private enum Scale {
    static let isFull = ProcessInfo.processInfo.environment["KRAFT_FULL_SIZE"] != nil
    /// Items have about 1 MiB, the most that each service takes. A queue holds 1 GiB.
    static let jobCount = isFull ? 1_024 : 4
    /// More than one slice holds.
    static let itemCount = isFull ? 300 : 4
    static let limit = isFull ? Duration.seconds(900) : HangLimit.run
}

extension TestCluster {
    fileprivate var queues: TaskQueues {
        get throws {
            try TaskQueues(
                nodes: ["127.0.0.1:\(httpPort(1))"], timeout: .milliseconds(TestCluster.longTimeout)
            )
        }
    }

    fileprivate var vectors: VectorStore {
        get throws {
            try VectorStore(
                nodes: ["127.0.0.1:\(httpPort(1))"], timeout: .milliseconds(TestCluster.longTimeout)
            )
        }
    }

    /// Runs a command that must succeed, and returns what it has said.
    @discardableResult
    fileprivate static func succeed(_ arguments: String...) async throws -> String {
        let ended = try await command(arguments, within: Scale.limit)
        try #require(ended.status == 0, "\(ended)")
        return ended.output + ended.errors
    }
}

extension ProcessTests {
    @Suite struct RestoreLimits {
        private static let text = String(repeating: "x", count: (1 << 20) - 1_024)

        /// The longest keys, with one hash tag.
        private static func key(_ number: Int) -> String {
            "{tag}" + String(repeating: "k", count: 4_087) + "\(1_000 + number)"
        }

        private static func fill(_ cluster: TestCluster) async throws {
            let (queues, vectors) = (try cluster.queues, try cluster.vectors)
            let value = String(repeating: "v", count: 1 << 20)
            try await vectors.create("c", size: 2, sharding: .byHash(of: "tenant", shards: 2))
            for number in 0..<Scale.itemCount {
                let put = try await cluster.put(
                    key(number), value, to: 1, query: TestCluster.longQuery)
                try #require(put.status == 200, "\(put.text)")
                let point = VectorPoint(
                    PointID(UInt64(number)), [Float(number), 1],
                    payload: ["tenant": "t", "text": .string(text)])
                try await vectors.upsert([point], in: "c")
            }
            for _ in 0..<Scale.jobCount { _ = try await queues.enqueue(JobRequest(text), to: "q") }
        }

        /// A version of a key and an id of a job, given out now.
        private static func identifiers(_ cluster: TestCluster) async throws -> [UInt64] {
            let version = try await cluster.put("later", "", to: 1)["version"]
            let id = try await cluster.queues.enqueue(JobRequest(0), to: "q")
            return [
                try #require(version.flatMap { UInt64($0) }), try #require(UInt64(id.dropFirst(2))),
            ]
        }

        @Test func `each service restores at its limits, and gives no id or version out again`()
            async throws
        {
            try await TestCluster.with(nodes: 1, groups: 2) { old in
                let folder = "\(old.directory)/backup"
                try await Self.fill(old)
                try await TestCluster.succeed("backup", "--url", old.url(1), "--to", folder)
                for _ in 0..<Scale.itemCount + 20 { _ = try await Self.identifiers(old) }
                let given = try await Self.identifiers(old)
                try old.kill9(1)

                try await TestCluster.with(nodes: 1, groups: 2) { cluster in
                    let url = try cluster.url(1)
                    for said in [
                        try await TestCluster.succeed("restore", "--verify", "--from", folder),
                        try await TestCluster.succeed(
                            "restore", "--dry-run", "--from", folder, "--url", url),
                    ] {
                        #expect(said.contains(" \(Scale.itemCount) keys"), "\(said)")
                        #expect(said.contains(" \(Scale.jobCount) jobs"), "\(said)")
                        #expect(said.contains(" \(Scale.itemCount) points"), "\(said)")
                    }
                    #expect(try await cluster.vectors.names() == [])
                    try await TestCluster.succeed("restore", "--from", folder, "--url", url)

                    // The keys of one position and the whole queue go to another group at once.
                    let (name, other) = try await Self.queueGroups(of: cluster)
                    for (first, second) in [("kv-0", "kv-1"), (name, other)] {
                        try await TestCluster.succeed(
                            "group", "merge", first, "--with", second, "--wait", "--timeout",
                            "60000", "--url", url)
                    }
                    let last = try await cluster.get(Self.key(Scale.itemCount - 1), from: 1)
                    #expect(last.status == 200 && last.body.count == 1 << 20)
                    #expect(try await cluster.queues.stats(of: "q").ready == Scale.jobCount)
                    #expect(try await cluster.vectors.count(in: "c") == Scale.itemCount)
                    let fresh = try await Self.identifiers(cluster)
                    #expect(fresh[0] > given[0] && fresh[1] > given[1])
                }
            }
        }

        /// A group without the queue, and the one with it.
        private static func queueGroups(of cluster: TestCluster) async throws -> (String, String) {
            let busiest = try await cluster.busiestQueueGroup()
            let names = try await cluster.queueGroups().compactMap { $0["name"] as? String }
            return (try #require(names.first { $0 != busiest }), busiest)
        }
    }
}
