import KraftCalls
import KraftTestKit
import Testing

@Suite struct NearestReplicaScenarios {
    /// `@unchecked Sendable`: a simulation and its tasks have one thread.
    private final class Asked: @unchecked Sendable { var nodes: [NodeID] = [] }

    @Test(arguments: [1, 2, 3] as [NodeID])
    func `a client's stale reads go to the nearest replica, and elsewhere when that is gone`(
        near: NodeID
    ) throws {
        try CallStage.run { stage in
            let (cluster, asked) = (stage.cluster, Asked())
            let loop = cluster.clientKeyspace("accounts")
            let accounts = Keyspace<CallAccounts>(loop.table, loop.caller)
            _ = try await accounts.propose(.init(account: "ada"))
            await cluster.sleep(for: .seconds(1))
            cluster.client.intercept = { node, _, send, reply in
                asked.nodes.append(node)
                send { answer in
                    cluster.client.after(.milliseconds(node == near ? 0 : 100)) { reply(answer) }
                }
            }
            _ = try await accounts.read(.balance("ada"), .bounded(.seconds(5)))
            await cluster.sleep(for: .milliseconds(200))
            asked.nodes = []
            for consistency in [ReadConsistency.local, .bounded(.seconds(5))] {
                #expect(try await accounts.read(.balance("ada"), consistency) == 1)
            }
            #expect(asked.nodes.first == near && asked.nodes.count { $0 == near } >= 2)
            cluster.crash(near)
            #expect(try await accounts.read(.balance("ada"), .local) == 1)
        }
    }
}
