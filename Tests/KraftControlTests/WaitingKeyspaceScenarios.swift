import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

extension SimulatedCluster {
    @discardableResult
    fileprivate func open(_ name: String, on ids: [NodeID]) async throws -> Keyspace<Tallies> {
        let opened = await ids.map(node).mapAtOnce {
            try? await $0.keyspace(name, .hash(groups: 1)) { Tallies() }
        }
        return try #require(opened[0])
    }

    fileprivate func failure(ofWriteTo keyspace: Keyspace<Tallies>) async -> KraftError? {
        await #expect(throws: KraftError.self) {
            try await keyspace.propose("a", timeout: .seconds(1))
        }
    }
}

@Suite struct WaitingKeyspaceScenarios {
    @Test func `more waiting keyspaces than there may be plans hold up nothing`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.open("first", on: [1, 2, 3])
            _ = await Array(0..<1_100).mapAtOnce(limit: 1_100) {
                try? await cluster.open("t\($0)", on: [1])
            }
            #expect(cluster.directory?.plans.contains(where: \.isRunning) == false)
            let health = await cluster.node(1).cluster.health()
            #expect(health.verdict == .degraded && health.reasons.count == 21)
            #expect(health.reasons.last == "1100 keyspaces wait for nodes to open them")

            let start = cluster.now
            #expect(try await cluster.open("second", on: [1, 2, 3]).propose("a") == 1)
            #expect(try await cluster.open("t999", on: [2, 3]).propose("a") == 1)
            #expect(cluster.now - start < .seconds(1))
            try await cluster.node(1).deleteKeyspace("first").wait()
            try await cluster.node(1).cluster.setMaintenance(of: 2, true)
        }
    }

    @Test func `a write and health name the nodes that haven't opened a keyspace`() throws {
        try SimulatedCluster.runPlainly { cluster in
            await cluster.sleep(for: .seconds(3))
            let tenant = try await cluster.open("t", on: [1])
            for (missing, opener): (String, NodeID) in [
                ("nodes 2 and 3 haven't", 2), ("node 3 hasn't", 3),
            ] {
                let reason = "the keyspace t isn't created yet, because \(missing) opened it"
                let error = await cluster.failure(ofWriteTo: tenant)
                #expect(error?.code == .unavailable && error?.message == reason)
                #expect(await cluster.node(1).cluster.health().reasons == [reason])
                try await cluster.open("t", on: [opener])
            }
            #expect(try await tenant.propose("a") == 1)
            await cluster.expectHealthSoon()
        }
    }

    @Test func `a waiting keyspace is created when the node that it waits for dies`() throws {
        try SimulatedCluster.runPlainly { cluster in
            await cluster.sleep(for: .seconds(3))
            let tenant = try await cluster.open("t", on: [1, 2])
            cluster.crash(3)
            #expect(try await tenant.propose("a", timeout: .seconds(20)) == 1)
        }
    }

    @Test(arguments: [false, true])
    func `deleting a waiting keyspace closes it on all nodes`(isForced: Bool) throws {
        try SimulatedCluster.runPlainly { cluster in
            await cluster.sleep(for: .seconds(3))
            let tenant = try await cluster.open("t", on: [2, 1])
            let caller = cluster.node(isForced ? 3 : 1)
            try await caller.deleteKeyspace("t", force: isForced).wait()
            #expect(await cluster.failure(ofWriteTo: tenant)?.code == .notFound)
            await cluster.expectHealthSoon()
            #expect(await errorCode { try await caller.deleteKeyspace("t") } == .notFound)

            let again = try await cluster.open("t", on: [3])
            #expect(await cluster.failure(ofWriteTo: again)?.code == .unavailable)
            #expect(try await cluster.open("t", on: [1, 2]).propose("a") == 1)
        }
    }
}
