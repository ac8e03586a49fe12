import KraftTestKit
import Testing

@Suite struct KeySizeScenarios {
    @Test(arguments: [0, 1, 4_096, 4_097], ["one", "list", "client"])
    func `a key beyond the limits is stored, with one warning`(sizeBytes: Int, call: String) throws
    {
        var warnings: [String] = []
        func log(_ line: String) {
            if line.contains("which no transaction can use") { warnings.append(line) }
        }
        try SimulatedCluster.run(plan: "1 nodes=1", log: log) { cluster in
            let tickets = try await cluster.keyspace("tickets", .hash(groups: 1)) { Tickets() }
            let caller = call == "client" ? tickets.onClient : tickets.on(1)
            let add = Tickets.Add(key: String(repeating: "k", count: sizeBytes))
            for number in 1...2 {
                let reply =
                    call == "list"
                    ? try await caller.propose([add])[0].get() : try await caller.propose(add)
                #expect(reply == number)
            }
        }
        #expect(warnings.count == ((1...4_096).contains(sizeBytes) ? 0 : 1))
        #expect(
            warnings.allSatisfy { $0.contains("tickets: a command has a key of \(sizeBytes) ") })
    }
}
