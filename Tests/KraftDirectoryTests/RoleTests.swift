import KraftEngineTypes
import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftDirectory

/// Read replicas, witnesses, and the limits of one rebalancing.
@Suite struct RoleTests {
    /// One group, on nodes with these datacenters.
    private func view(
        _ datacenters: [String], on members: [NodeID], witnesses: Int? = nil,
        readReplicas: [String: Int]? = nil
    ) -> ClusterView {
        var group = ClusterView.Group(
            "g", on: members, leader: members[0], wantedCopies: members.count)
        (group.wantedWitnesses, group.settings.readReplicas) = (witnesses, readReplicas)
        let nodes = datacenters.enumerated().map {
            ClusterView.Node(NodeID(UInt32($0 + 1)), datacenter: $1)
        }
        return ClusterView(nodes: nodes, groups: [group])
    }

    /// Executes actions until there are none, and returns the members: `1 2 3w 4r`.
    @discardableResult
    private func settle(_ view: inout ClusterView) throws -> String {
        for _ in 0..<200 {
            let actions = Placement.actions(for: view, policy: PlacementPolicy())
            guard !actions.isEmpty else {
                return view.groups[0].replicas.sorted { $0.node < $1.node }.map {
                    "\($0.node)" + ($0.kind == .witness ? "w" : $0.kind == .learner ? "r" : "")
                }.joined(separator: " ")
            }
            for action in actions {
                view.take(effectOf: action)
                let group = view.groups[action.place]
                let voters = group.replicas.count { $0.kind != .learner }
                try #require(view.livingVoters(group) > voters / 2, "\(action)")
                try #require(
                    group.replicas.count { $0.kind == .witness } <= voters / 2, "\(action)")
            }
        }
        Issue.record("placement doesn't come to rest")
        return ""
    }

    @Test func `read replicas are made in their datacenter, replaced there, and removed`() throws {
        var view = view(["eu", "eu", "eu", "us", "us"], on: [1, 2, 4], readReplicas: ["us": 2])
        #expect(try settle(&view) == "1 2 3 4r 5r")
        view.nodes.append(.init(6, datacenter: "eu"))
        view.nodes[4].silence = .seconds(400)
        #expect(try settle(&view) == "1 2 3 4r 5r")
        view.nodes.append(.init(7, datacenter: "us"))
        #expect(try settle(&view) == "1 2 3 4r 7r")
        view.groups[0].settings.readReplicas = [:]
        #expect(try !settle(&view).contains("r"))
    }

    @Test func `a lost copy takes the node of a read replica or a witness if there is no other`()
        throws
    {
        var read = view(["eu", "eu", "eu", "us"], on: [1, 2, 3], readReplicas: ["us": 1])
        #expect(try settle(&read) == "1 2 3 4r")
        read.nodes[2].silence = .seconds(400)
        #expect(try settle(&read) == "1 2 4")
        read.nodes[2].silence = nil
        #expect(try settle(&read) == "1 2 3 4r")

        var two = view(["", "", ""], on: [1, 2], witnesses: 1)
        #expect(try settle(&two) == "1 2 3w")
        two.nodes[1].silence = .seconds(10)
        #expect(try settle(&two) == "1 2 3w")
        two.nodes[1].silence = .seconds(400)
        #expect(try settle(&two) == "1 3")
        two.nodes[1].silence = nil
        #expect(try settle(&two) == "1 2w 3")
        two.nodes[2].mode = .leaving
        #expect(try settle(&two) == "1 2")
    }

    @Test func `a witness leaves for a read replica's node, and few groups lose theirs at once`()
        throws
    {
        var four = view(["", "", "", ""], on: [1, 2], witnesses: 1, readReplicas: ["*": 1])
        #expect(try settle(&four) == "1 2 3w 4r")
        four.nodes[2].mode = .leaving
        #expect(try settle(&four) == "1 2 4w")

        var many = view(["", "", ""], on: [1, 2], witnesses: 1)
        try settle(&many)
        many.groups = Array(repeating: many.groups[0], count: 20)
        many.nodes[1].mode = .leaving
        #expect(Placement.actions(for: many, policy: PlacementPolicy()).count == 2)
    }

    @Test func `a witness gives way to a third copy, and learners of an operator stay`() throws {
        var view = view(["", "", "", ""], on: [1, 2], witnesses: 1)
        view.groups[0].replicas.append(.init(4, .learner))
        #expect(try settle(&view) == "1 2 3w 4r")
        (view.groups[0].wantedCopies, view.groups[0].wantedWitnesses) = (3, 0)
        #expect(try settle(&view) == "1 2 3 4r")
    }

    @Test
    func `placement with roles comes to rest in any cluster, and costs no group its majority`()
        throws
    {
        for seed in 1...300 as ClosedRange<UInt64> {
            var random = SeededRandom(seed: seed, stream: 48)
            var view = ClusterView.random(&random)
            guard !view.groups.isEmpty else { continue }
            for index in view.groups.indices {
                let copies = view.groups[index].wantedCopies
                view.groups[index].wantedWitnesses = random.pick(nil, random.below(copies))
                view.groups[index].settings = KeyspaceSettings(
                    readReplicas: random.pick(
                        nil, [:], ["*": 1], ["dc0": 2], ["dc1": 1, "*": 1, "moon": 1]))
                view.groups[index].settings.isDividing = false
            }
            try settle(&view)
        }
    }

    @Test func `settings are checked, and keep their bytes without roles`() throws {
        func bytes(_ settings: KeyspaceSettings) -> [UInt8] { encoded(settings) }
        #expect(bytes(KeyspaceSettings(copies: 2, isDividing: true)) == [1, 2, 0, 0, 0, 1, 1])
        let roles = KeyspaceSettings(copies: 3, witnesses: 2, readReplicas: ["us": 2, "*": 1])
        for settings in [
            roles, KeyspaceSettings(witnesses: 0), KeyspaceSettings(readReplicas: [:]),
        ] {
            #expect(settings.fault == nil)
            #expect(
                try decoded(KeyspaceSettings.self, bytes(settings))
                    == settings)
        }
        for wrong in [
            KeyspaceSettings(copies: 2, witnesses: 2), KeyspaceSettings(witnesses: -1),
            KeyspaceSettings(readReplicas: ["": 1]),
            KeyspaceSettings(readReplicas: ["us": .max, "eu": 1]),
            KeyspaceSettings(copies: 8, readReplicas: ["us": 5]),
        ] { #expect(wrong.fault != nil, "\(wrong)") }
        #expect(KeyspaceSettings(copies: 3).replacing(KeyspaceSettings(copies: 2)).witnesses == 0)
        #expect(KeyspaceSettings().replacing(roles).readReplicas == [:])
    }

    @Test func `the limits of a rebalancing hold until its plan ends`() throws {
        var directory = smallDirectory()
        let limits = RebalanceLimits(migrationsAtOnce: 1, migrationBytesPerSecond: 2 << 20)
        let bytes = encoded(limits.command)
        #expect(try decoded(DirectoryCommand.self, bytes) == limits.command)
        directory.take(limits.command)
        let plan = try #require(directory.plans.first { $0.isRunning && $0.goal == .rebalance })
        var policy = PlacementPolicy()
        policy.migrationsAtOnce = 8
        directory.take(.setPolicy(policy))
        var view = ClusterView.even(nodes: 3, groups: 30)
        view.nodes.append(.init(4, datacenter: "dc0"))
        func migrationCount() -> Int {
            Placement.actions(for: view, policy: directory.table.policy).count {
                if case .change = $0.order { true } else { false }
            }
        }
        #expect(migrationCount() == 1)
        #expect(directory.table.policy.inForce.migrationBytesPerSecond == 2 << 20)
        #expect(directory.apply(limits.command) != .done(at: directory.table.version))
        directory.take(.end(plan.id, .cancelled))
        #expect(directory.table.policy == policy && migrationCount() == 8)
        #expect(RebalanceLimits(migrationsAtOnce: 0).fault != nil)
        #expect(RebalanceLimits(migrationBytesPerSecond: 5).fault != nil)
    }
}
