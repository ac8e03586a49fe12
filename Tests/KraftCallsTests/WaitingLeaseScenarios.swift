import KraftCalls
import KraftQueue
import KraftQueueMachine
import KraftTestKit
import Testing

@Suite struct WaitingLeaseScenarios {
    @Test func `a waiting lease wakes through any node, and waiting writes nothing`() throws {
        let definition = try KeyspaceDefinition("queues", .hash(groups: 1)) { QueueShard() }
        try CallStage.run(more: [definition]) { stage in
            let (cluster, timeout) = (stage.cluster, Duration.seconds(20))
            let nodes = cluster.nodes.map {
                KeyspaceQueues(stage.keyspace("queues", of: QueueShard.self, on: $0))
            }
            func enqueue(_ number: UInt8, on index: Int = 0, delay: UInt64? = nil) async throws {
                var job = NewJob(content: [number])
                job.delayMilliseconds = delay
                _ = try await nodes[index].enqueue([job], to: "q", creates: true, timeout)
            }
            /// The content of each job, and how often it was delivered.
            @Sendable func lease(
                on index: Int, visibility: UInt64 = 600_000, wait: Duration = .seconds(60)
            ) async throws -> [[Int]] {
                let request = LeaseRequest(count: 1, visibilityMilliseconds: visibility, nonce: 0)
                return try await nodes[index].lease(
                    request, from: "q", wait: wait, mustExist: false, timeout
                )
                .map { [Int($0.job.content[0]), Int($0.job.deliveries)] }
            }
            try await enqueue(9)
            #expect(try await lease(on: 0) == [[9, 1]])
            let before = try stage.entryCount(of: "queues.1")
            for index in 0..<3 { #expect(try await lease(on: index, wait: .seconds(3)).isEmpty) }
            #expect(try stage.entryCount(of: "queues.1") == before)

            for index in 0..<3 {
                async let jobs = lease(on: index)
                await cluster.sleep(for: .milliseconds(200))
                let (start, count) = (cluster.now, try stage.entryCount(of: "queues.1"))
                try await enqueue(UInt8(index))
                #expect(try await jobs == [[index, 1]])
                #expect(cluster.now - start < .milliseconds(100))
                // One entry is enough for a worker on the producer's node.
                #expect(try stage.entryCount(of: "queues.1") == count + (index == 0 ? 1 : 2))
            }
            // A delay ends, and then a lease.
            try await enqueue(4, delay: 300)
            #expect(try await lease(on: 1, visibility: 300) == [[4, 1]])
            #expect(try await lease(on: 2) == [[4, 2]])

            await stage.lead("queues.1", by: 1)
            async let jobs = lease(on: 1)
            await cluster.sleep(for: .milliseconds(200))
            cluster.crash(1)
            try await enqueue(5, on: 1)
            #expect(try await jobs == [[5, 1]])
        }
    }
}
