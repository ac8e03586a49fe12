import KraftControl
import KraftDirectory
import KraftTestKit
import Testing

@Suite struct SoleVoterScenarios {
    @Test(arguments: [true, false], [true, false])
    func `a lost group begins empty only if the program accepts that`(
        isPlaced: Bool, opensWhileShutOut: Bool
    ) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            try await cluster.openAlone("kept")
            try await cluster.openAlone("removed")
            try await cluster.node(3).removeGroup("removed")
            // The notes are on the peers' disks.
            for node: NodeID in [1, 2] {
                cluster.crash(node)
                cluster.restart(node)
            }
            try await cluster.replaceFolder {
                if opensWhileShutOut { try await cluster.openAlone("kept", serves: false) }
            }
            if opensWhileShutOut { #expect(await cluster.namesLoss(of: "kept")) }

            let error = await #expect(throws: KraftError.self, "a lost group began empty") {
                try await cluster.openAlone("kept")
            }
            #expect(error?.code == .configuration)
            #expect(error?.message.contains("acceptsLoss") == true)
            #expect(await cluster.namesLoss(of: "kept"))
            let findings = try await cluster.node(1).cluster.explain().findings
            #expect(findings.contains { $0.remedy.contains("acceptsLoss") })

            try await cluster.openAlone("first")
            try await cluster.openAlone("removed")
            try await cluster.openAlone("kept", acceptsLoss: true)
            #expect(await !cluster.namesLoss(of: "kept"))
            cluster.crash(3)
            cluster.restart(3)
            try await cluster.openAlone("kept")
        }
    }

    @Test func `a group that was created while its peers were down is remembered`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            await cluster.sleep(for: .seconds(2))
            cluster.partition([3])
            await cluster.sleep(for: .seconds(3))
            try await cluster.openAlone("kept")
            cluster.heal()
            await cluster.sleep(for: .seconds(15))
            try await cluster.replaceFolder()
            #expect(await errorCode { try await cluster.openAlone("kept") } == .configuration)
        }
    }

    @Test func `a keyspace with one copy is given up only on request`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            let tallies = try await cluster.openTallies(on: [3])
            _ = try await tallies.propose("a")
            try await cluster.replaceFolder {
                #expect(await errorCode { try await cluster.node(1).leave(3) } == .conflict)
            }
            #expect(
                await errorCode { try await cluster.node(3).tallies(on: [3]) } == .configuration)
            #expect(await cluster.namesLoss(of: "t.1"))
            let empty = try await cluster.node(3).tallies(on: [3], acceptsLoss: true)
            #expect(try await empty.propose("a") == 1)
        }
    }

    @Test func `a placed group with one copy isn't begun again`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.openAlone("kept")
            try await cluster.node(3).cluster.place("kept", copies: 1) { Tallies() }
            try await cluster.eventually("it is listed") {
                cluster.directory?.table.group(GroupName("kept")!) != nil
            }
            try await cluster.replaceFolder()
            let error = await #expect(throws: KraftError.self) {
                try await cluster.openAlone("kept")
            }
            #expect(error?.message.contains("the directory remembers") == true)
            try await cluster.openAlone("kept", acceptsLoss: true)
        }
    }

    @Test(arguments: [MemberKind.voter, .learner])
    func `a group that other nodes have never begins a second time`(kind: MemberKind) throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            try await cluster.openAlone("kept")
            try await cluster.node(3).cluster.changeMembers(
                of: "kept", add: [.init(1, kind), .init(2, kind)]
            ).wait(timeout: .seconds(20))
            // The others haven't opened the group, so no leader invites node 3.
            try await cluster.replaceFolder()
            let code = await errorCode {
                try await cluster.openAlone("kept", acceptsLoss: true, serves: false)
            }
            let state = try? await cluster.node(3).status(of: "kept").state
            #expect(kind == .voter ? state == .damaged : state == nil && code == .configuration)
        }
    }
}

extension SimulatedCluster {
    /// Opens a group whose only voter is node 3.
    fileprivate func openAlone(_ name: String, acceptsLoss: Bool = false, serves: Bool = true)
        async throws
    {
        var options = GroupOptions()
        options.acceptsLoss = acceptsLoss
        _ = try await node(3).openReplica(GroupName(checking: name), [3], options) { Tallies() }
        if serves { try await eventually("\(name) serves") { voters(of: name) == [3] } }
    }

    /// Gives node 3 an empty folder, and lets it in again after `whileShutOut`.
    fileprivate func replaceFolder(whileShutOut: () async throws -> Void = {}) async throws {
        await sleep(for: .seconds(3))
        simulation.loseDisk(of: 3)
        restart(3)
        await sleep(for: .seconds(3))
        try await whileShutOut()
        try await node(1).leave(3, force: true)
        try await node(1).join(3, address: "node-3")
        try await eventually("node 3 is back") { await node(3).livingPeers().count == 2 }
        await sleep(for: .seconds(3))
    }

    fileprivate func namesLoss(of group: String) async -> Bool {
        let health: ClusterHealth = await node(3).cluster.health()
        return health.verdict == .critical
            && health.reasons.contains { $0.contains("only voter of \(group)") }
    }
}
