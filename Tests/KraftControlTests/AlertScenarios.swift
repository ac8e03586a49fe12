import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

/// A command writes its key. The key `due` holds a deadline that writes `z`.
private struct Notes: RecordStateMachine {
    struct Note: Codable, BinaryCodable { var key: String }
    var records = Records<String>()

    static func key(of note: Note) -> String { note.key }
    mutating func apply(_ note: Note, at context: ApplyContext) -> Bool {
        records[note.key] = String(repeating: "x", count: 200)
        return true
    }
    func answer(_ key: String) -> Bool { records[key] != nil }

    var nextDeadline: GroupTime? { records["due"].map { _ in GroupTime(milliseconds: 1) } }
    mutating func advance(at context: ApplyContext) {
        guard records["due"] != nil else { return }
        records["due"] = nil
        records["z"] = "expired"
    }
}

extension Notes: PostponableStateMachine {
    mutating func postpone(by span: Duration) {}
}

private struct Stock: RecordStateMachine {
    struct Item: BinaryCodable {
        var count: Int
        init(count: Int) { self.count = count }
        init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
            count = try Int(from: &reader)
            guard count >= 0 else { throw ByteReader.Malformed() }
        }
        func encode(into writer: inout ByteWriter) { count.encode(into: &writer) }
    }
    var records = Records<Item>()

    static func key(of count: Int) -> String { "glue" }
    mutating func apply(_ count: Int, at context: ApplyContext) -> Bool {
        records["glue"] = Item(count: count)
        return true
    }
    func answer(_ key: String) -> Int? { records[key]?.count }
}

@Suite struct AlertScenarios {
    @Test func `an unreadable record is named, until it is overwritten`() throws {
        try SimulatedCluster.runQuietly(isPlaced: true) { cluster in
            let stock = try await cluster.node(1).keyspace("s", .range(borders: []), copies: 1) {
                Stock()
            }
            _ = try await stock.propose(-1)
            // The first snapshot of the split's child finds the record.
            try await cluster.node(1).cluster.split("s.1", at: "b", into: "s.2").wait()
            await cluster.sleep(for: .seconds(3))
            try await cluster.expectAlert(.unreadableRecords, of: "s.2", naming: #""glue""#)
            let refusal = await #expect(throws: KraftError.self) { try await stock.read("glue") }
            #expect(refusal?.code == .badRequest)
            _ = try await stock.propose(2)
            await cluster.expectHealthSoon()
            #expect(try await stock.read("glue") == 2)
        }
    }

    @Test(arguments: [false, true])
    func `each node names an advance that is undone, until the groups are merged`(isPlaced: Bool)
        throws
    {
        try SimulatedCluster.runQuietly(isPlaced: isPlaced) { cluster in
            let notes = try await cluster.node(1).keyspace("n", .range(borders: ["m"]), copies: 1) {
                Notes()
            }
            _ = try await notes.propose(.init(key: "due"))
            await cluster.sleep(for: .seconds(2))
            try await cluster.expectAlert(.advanceRefused, of: "n.1", naming: #""z""#)
            // The pauses between the retries outgrow an alert's lifetime.
            await cluster.sleep(for: .seconds(13))
            try await cluster.expectAlert(.advanceRefused, of: "n.1", naming: #""z""#)

            try await cluster.node(1).cluster.merge("n.2", into: "n.1").wait()
            await cluster.expectHealthSoon()
            #expect(try await notes.read("z"))
        }
    }
}

extension SimulatedCluster {
    /// Runs a test on three nodes that open no keyspace by themselves, without faults.
    static func runQuietly(isPlaced: Bool, _ test: @escaping Test) throws {
        let cluster = SimulatedCluster(try #require(.init(text: "1 nodes=3")), isPlaced: isPlaced)
        let result: Result<Void, any Error>? = cluster.run {
            await cluster.sleep(for: .seconds(2))
            try await test(cluster)
        }
        try #require(result, "\(cluster.simulation.violations)").get()
    }

    func expectAlert(
        _ code: Explanation.Code, of group: String, naming key: String,
        verdict: ClusterHealth.Verdict = .degraded
    ) async throws {
        for id in nodes where simulation.isRunning(id) {
            let cluster: KraftCluster = node(id).cluster
            let health: ClusterHealth = await cluster.health()
            #expect(health.verdict == verdict && health.isReady)
            #expect(health.reasons.contains { $0.contains(group) && $0.contains(key) })
            let limited: String = await cluster.health(showsKeys: false).reasons.joined()
            #expect(limited.contains(group) && !limited.contains(key))
            for explanation in [
                try await cluster.explain(), try await cluster.explain(group: group),
            ] {
                let finding = explanation.findings.first { $0.code == code }
                #expect(finding?.group == group && finding?.text.contains(key) == true)
            }
        }
    }

    func expectHealthSoon() async {
        let deadline: Duration = now + .seconds(10)
        var reasons: [String] = []
        repeat {
            await sleep(for: .seconds(1))
            reasons = []
            for id in nodes { reasons += await node(id).cluster.health().reasons }
        } while !reasons.isEmpty && now < deadline
        #expect(reasons == [])
    }
}
