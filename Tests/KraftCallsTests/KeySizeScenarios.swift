import KraftTestKit
import Testing

@Suite struct KeySizeScenarios {
    @Test func `no command adds a key beyond the limits`() throws {
        try Tickets.run(plan: "1 nodes=1") { _, tickets in
            for sizeBytes in [0, 1, 4_096, 4_097] {
                let add = Tickets.Add(key: String(repeating: "k", count: sizeBytes))
                for caller in [tickets.on(1), tickets.onClient] {
                    for case .failure(let error) in await caller.propose([add, add]) {
                        #expect(error.message.contains("a key of \(sizeBytes) bytes"))
                    }
                }
            }
            let sums: [Int] = try await tickets.on(1).readAll("")
            #expect(sums.reduce(0, +) == 8)
        }
    }
}
