import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct RefusalScenarios {
    private enum Refusal: Codable, BinaryCodable { case soldOut(left: Int) }

    @Test func `a refusal arrives as its value on every path`() throws {
        try Tickets.run { cluster, tickets in
            _ = try await tickets.on(1).propose(.init(key: "z", amount: 2))
            let tooMany = Tickets.Add(key: "z", amount: -3)
            for caller in cluster.nodes.map(tickets.on) + [tickets.onClient] {
                let errors = [
                    await #expect(throws: KraftError.self) { try await caller.propose(tooMany) },
                    await #expect(throws: KraftError.self) {
                        try await caller.propose([tooMany])[0].get()
                    },
                    await #expect(throws: KraftError.self) {
                        try await caller.transaction([.init(key: "a"), tooMany])
                    },
                    await #expect(throws: KraftError.self) {
                        try await caller.transaction {
                            try $0.add(
                                .init(key: "a", amount: try await $0.read("k", in: caller)),
                                to: caller)
                            try $0.add(tooMany, to: caller)
                        }
                    },
                ].compactMap { $0 }
                #expect(errors.map(\.code) == [.badRequest, .badRequest, .conflict, .conflict])
                #expect(errors.map(\.commandIndex) == [nil, nil, 1, 1])
                #expect(errors[0].message == "soldOut(left: 2)")
                for error in errors {
                    #expect(error.refusal(as: Tickets.Refusal.self) == .soldOut(left: 2))
                    #expect(error.refusal(as: Refusal.self) == nil && error.reason == .refused)
                }
            }
        }
    }

    @Test func `a retry gets the first refusal, although the command would succeed now`() throws {
        try Tickets.run { cluster, tickets in
            var isFirst = true
            cluster.client.intercept = { _, request, send, reply in
                guard case .propose = request.work, isFirst else { return send(reply) }
                isFirst = false
                send { _ in cluster.simulation.after(.seconds(1)) { reply(CallStage.lostAnswer) } }
            }
            async let results = tickets.onClient.propose([.init(key: "z", amount: -1)])
            await cluster.sleep(for: .milliseconds(500))
            _ = try await tickets.on(1).propose(.init(key: "z"))
            let result = await results[0]
            let error = #expect(throws: KraftError.self) { try result.get() }
            #expect(error?.refusal(as: Tickets.Refusal.self) == .soldOut(left: 0))
        }
    }
}
