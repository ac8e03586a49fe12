import Foundation
import Testing

extension ProcessTests {
    @Suite struct Serving {
        /// Runs a blocking client on a thread of its own.
        private static func onThread<Value: Sendable>(_ body: @escaping @Sendable () -> Value) async
            -> Value
        {
            await withCheckedContinuation { continuation in
                Thread.detachNewThread { continuation.resume(returning: body()) }
            }
        }

        @Test func `many readers of long answers stay within the memory limit`() async throws {
            try await TestCluster.with(nodes: 1, flags: MemoryLimits.flags) { cluster in
                let keys = try await MemoryLimits.offer(8 << 20, cluster).taken
                let port = try cluster.port("redis", of: 1)
                let served = try await withThrowingTaskGroup(of: Bool.self) { tasks in
                    for _ in 0..<16 {
                        tasks.addTask {
                            await Self.onThread {
                                let reply = try? RedisConnection(port: port).ask([["MGET"] + keys])
                                    .first
                                if case .list(let values)? = reply {
                                    return values.count == keys.count
                                }
                                return false
                            }
                        }
                        tasks.addTask {
                            try await cluster.send(.get, "/v1/kv" + TestCluster.longQuery, to: 1)
                                .status == 200
                        }
                    }
                    return try await tasks.reduce(0) { $0 + ($1 ? 1 : 0) }
                }
                #expect(served > 8, "they wait for each other")
                try MemoryLimits.checkPeaks(cluster, "after long answers")
            }
        }

        @Test func `a planned stop gives Redis clients answers or an end, and is remembered`()
            async throws
        {
            try await TestCluster.with(flags: RedisProcessTests.redis) { cluster in
                let port = try cluster.port("redis", of: 1)
                async let replies = Self.onThread { () -> (count: Int, wrong: [RedisReply]) in
                    var (count, wrong) = (0, [RedisReply]())
                    let connection = try? RedisConnection(port: port)
                    while let reply = connection?.ask([["MSET", "a", "1", "b", "2", "c", "3"]])
                        .first
                    {
                        if reply == .text("OK") { count += 1 } else { wrong.append(reply) }
                    }
                    return (count, wrong)
                }
                _ = try await eventually("a write") {
                    try await cluster.get("a", from: 2).status == 200 ? true : nil
                }
                #expect(try await cluster.terminate(1) == 0)
                let (count, wrong) = await replies
                #expect(count > 0 && wrong.isEmpty, "\(wrong.prefix(1))")
                try await cluster.start(1)
                _ = try await eventually("the outage among the events") {
                    let text = try await cluster.send(.get, "/v1/overview", to: 2).text
                    return text.components(separatedBy: "it has started").count > 3
                        && text.contains("it leads") ? true : nil
                }
            }
        }
    }
}
