import KraftCache
import KraftMultiRaft
import Testing

@Suite(.hangLimit) struct PartialWriteTests {
    @Test func `a put of many values that has stored some doesn't claim to have had no effect`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let cache = try await kraft.cache("words", .range(borders: ["m"]))
            try await cache.put(["a": "1", "z": "1"])
            try await kraft.stopGroup("words.2")

            let partly = await #expect(throws: KraftError.self) {
                try await cache.put(["a": "2", "z": "2"], timeout: .milliseconds(300))
            }
            #expect(try await cache.get("a") == "2")
            #expect(partly?.isSafeToRetry == false && partly?.isSafeToRetryIfIdempotent == true)

            let wholly = await #expect(throws: KraftError.self) {
                try await cache.put(["z": "3"], timeout: .milliseconds(100))
            }
            #expect(wholly?.isSafeToRetry == true)
        }
    }
}
