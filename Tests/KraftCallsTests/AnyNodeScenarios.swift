import KraftTestKit
import Testing

@Suite struct AnyNodeScenarios {
    @Test func `a transaction takes keyspaces whose nodes were drawn one by one`() throws {
        try Tickets.run { cluster, tickets in
            let others = try await cluster.keyspace("others", .hash(groups: 2)) { Tickets() }
            for _ in 0..<6 {
                try await tickets.onAnyNode.transaction {
                    let seen = try await $0.read("a", in: tickets.onAnyNode)
                    try $0.add(.init(key: "a"), to: tickets.onAnyNode)
                    try $0.add(.init(key: "a", amount: seen), to: others.onAnyNode)
                }
            }
            #expect(try await tickets.onClient.read("a") == 6)
            #expect(try await others.onClient.read("a") == 15)

            var mixed = SpanningTransaction()
            mixed.add(.init(key: "a"), to: tickets.on(1))
            mixed.add(.init(key: "a"), to: others.on(2))
            let error = await #expect(throws: KraftError.self) { try await mixed.commit() }
            #expect(error?.code == .badRequest)
        }
    }
}
