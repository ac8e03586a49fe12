import Foundation
import KraftBodies
import KraftHarness

/// The last part of `kraft-node demo`: it tries a task queue and a vector search on the demo's
/// cluster, and can keep the cluster running afterwards.
extension Demo {
    private static let jobCount = 200
    private static let pointCount = 500

    /// Uses both services, and throws if an answer is wrong.
    func useServices(_ cluster: DemoCluster) async throws {
        // A kept data folder may have the queue and collection of an earlier run, so use unique
        // names.
        let run =
            options.dataDirectory == nil
            ? "" : "-" + String(UInt32.random(in: .min ... .max), radix: 16)
        try await work(on: "emails" + run, cluster)
        try await search(in: "points" + run, cluster)
    }

    private func post(_ path: String, _ body: JSON, _ cluster: DemoCluster) async throws -> JSON {
        try JSON(
            parsing: Array(try await cluster.order(path, body.text, of: cluster.running.shuffled()))
        )
    }

    private func work(on queue: String, _ cluster: DemoCluster) async throws {
        setPhase("a task queue")
        let jobs = (0..<Int64(Demo.jobCount)).map {
            ["payload": .integer($0), "idempotency_key": .string("job-\($0)")] as JSON
        }
        _ = try await post("/v1/queues/\(queue)/enqueue", ["jobs": .array(jobs)], cluster)
        var done: Set<String> = []
        let deadline = ContinuousClock.now + Demo.timeLimit
        while done.count < Demo.jobCount {
            guard deadline > .now else {
                throw HarnessError(description: "only \(done.count) jobs came out of the queue")
            }
            let leased = try await post(
                "/v1/queues/\(queue)/lease",
                ["max_jobs": 50, "visibility_ms": 10_000, "wait_ms": 500], cluster
            ).items("jobs")
            guard !leased.isEmpty else { continue }
            let receipts = leased.map {
                ["job_id": $0["id"] ?? .null, "lease_id": $0["lease_id"] ?? .null] as JSON
            }
            _ = try await post("/v1/ack", ["jobs": .array(receipts)], cluster)
            done.formUnion(leased.compactMap { $0["payload"]?.text })
        }
        screen.say(
            "\(Demo.jobCount) jobs went into a queue, and workers on all nodes did each", .good)
    }

    private func search(in collection: String, _ cluster: DemoCluster) async throws {
        setPhase("a vector search")
        let path = "/collections/\(collection)"
        let points = (0..<Demo.pointCount).map { _ in (0..<32).map { _ in Float.random(in: -1...1) }
        }
        let settings: JSON = ["vectors": ["size": 32, "distance": "Cosine"], "shard_number": 2]
        let upsert: JSON = [
            "points": .array(
                points.enumerated().map { ["id": .integer(Int64($0)), "vector": .floats($1)] })
        ]
        try await wait("the collection to take its points") {
            // Ignore the result of creating the collection, because an earlier try may have created
            // it.
            let node = cluster.running.randomElement() ?? 1
            _ = await cluster.ask(node, .put, path, body: settings.text, timeout: .seconds(10))
            return await cluster.ask(
                node, .put, path + "/points?wait=true", body: upsert.text, timeout: .seconds(10))?
                .status == 200
        }
        // Search close to point 7, which must then be the nearest.
        let found = try await post(
            path + "/points/query", ["query": .floats(points[7].map { $0 + 0.01 }), "limit": 1],
            cluster)
        guard found["result"]?.items("points").first?["id"] == 7 else {
            throw HarnessError(description: "the search found another point: \(found.text)")
        }
        screen.say(
            "\(Demo.pointCount) vectors went into a collection of two shards, and a search found the nearest",
            .good)
    }

    func sayPage(_ cluster: DemoCluster) {
        screen.say(
            "the admin page: "
                + cluster.running.prefix(3).compactMap { try? cluster.nodes.url($0) + "/" }.joined(
                    separator: "  "))
    }

    /// Writes slowly, so that the admin page has something to show. Only a signal ends it.
    func keepRunning(_ cluster: DemoCluster) async {
        screen.say("")
        sayPage(cluster)
        screen.say("the cluster keeps running under a light load; Ctrl-C ends it", .dim)
        for number in 0... where !Task.isCancelled {
            _ = await cluster.ask(
                cluster.running.randomElement() ?? 1, .put, "/v1/kv/demo-\(number % 1_000)",
                body: "\(number)")
            guard (try? await Task.sleep(for: .milliseconds(20))) != nil else { return }
        }
    }
}
