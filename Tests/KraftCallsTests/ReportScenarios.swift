import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct ReportScenarios {
    @Test(.secondTier) func `reports and transfers take turns, and every report adds up`() throws {
        try Tickets.run { cluster, tickets in
            _ = await tickets.on(1).propose((0..<6).map { .init(key: "a\($0)", amount: 100) })
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for number in 0..<9 {
                    tasks.addTask {
                        for _ in 0..<5 where number < 6 {
                            try await tickets.onAnyNode.transaction([
                                .init(key: "a\(number)", amount: -2), .init(key: "k"),
                                .init(key: "z\(number)"),
                            ])
                        }
                        for _ in 0..<5 where number >= 6 {
                            let sums = try await
                                (number == 6 ? tickets.onClient : tickets.onAnyNode).report("")
                            #expect(sums.reduce(0, +) == 600)
                        }
                    }
                }
                try await cluster.split("tickets.1", at: "a3")
                try await tasks.waitForAll()
            }
        }
    }

    @Test func `a report begins again if a pause has ended before its answer`() throws {
        try Tickets.run { cluster, tickets in
            var isFirst = true
            cluster.client.intercept = { node, request, send, reply in
                guard case .read(_, .report(.answer), _) = request.work,
                    request.group == "tickets.3", isFirst
                else { return send(reply) }
                isFirst = false
                cluster.simulation.after(.seconds(2)) {
                    cluster.client.ask(node, request, then: reply)
                }
            }
            async let sums = tickets.onClient.report("")
            await cluster.sleep(for: .seconds(1))
            try await tickets.on(1).transaction([.init(key: "a"), .init(key: "z")])
            #expect(try await sums == [1, 0, 1])
        }
    }
}
