import KraftControl
import KraftDirectory
import KraftTestKit

extension SimulatedCluster {
    /// Runs a swarm's program. It is a violation if that throws or doesn't end.
    func run(
        counting counts: @autoclosure () -> Counts, timeLimit: Duration = .seconds(600),
        _ program: @escaping @Sendable () async throws -> Void
    ) -> SeedReport {
        let result = run(timeLimit: timeLimit, program)
        if simulation.violations.isEmpty {
            switch result {
            case .success?: break
            case .failure(let error)?:
                simulation.report((.liveness, "the run has failed: \(error)"))
            case nil: simulation.report((.liveness, "the run doesn't end"))
            }
        }
        return SeedReport(simulation, counts())
    }

    /// Splits some group at one of these keys, or merges two groups. Returns the name of the counter
    /// for what was done, or nil if the node knows no group.
    func splitOrMerge(at keys: [String], seed: UInt64) async throws(KraftError) -> String? {
        var random = SeededRandom(seed: seed)
        let node: any KraftClusterNode = node(anyNode)
        let owners: [String] = await node.claims().filter { !$0.part.isEmpty }.map(\.group.string)
        guard let group = random.element(owners) else { return nil }
        if random.chance(400), let other = random.element(owners.filter { $0 != group }) {
            try await node.cluster.merge(group, into: other).wait(timeout: .seconds(2))
            return "merges"
        }
        try await node.cluster.split(group, at: random.pick(keys)).wait(timeout: .seconds(2))
        return "splits"
    }

    /// Whether the directory's record of a group has all of the group's splits and merges.
    func hasPresentEpoch(_ group: GroupRecord) -> Bool {
        nodes.allSatisfy {
            simulation.status(of: group.name.string, on: $0)?.epoch ?? .first <= group.epoch
        }
    }

    /// The machines of these groups. Nil unless each has a leader, and all its replicas are the same.
    func machines(of groups: [GroupName], without absent: [NodeID] = []) -> [AnyMachine]? {
        let machines = groups.map(\.string).compactMap { name in
            simulation.leader(of: name).flatMap {
                simulation.isInStep(name, without: absent)
                    ? simulation.machine(of: name, on: $0) : nil
            }
        }
        return machines.count == groups.count ? machines : nil
    }

    /// Waits until the groups are at rest and no transaction has left anything in them.
    ///
    /// The limit for leftovers is shorter than the sweeper's period for looking at all groups, which would hide a
    /// group that it has overlooked.
    func waitForSweepers(_ machines: () -> [AnyMachine]?) async {
        let unrest = "the groups don't come to rest"
        await wait(atMost: .seconds(120)) { machines() == nil ? unrest : nil }
        await wait(atMost: .seconds(30)) {
            guard let machines = machines() else { return unrest }
            return machines.flatMap { $0.leftovers(limit: 1) }.first.map {
                "this stays behind: \($0)"
            }
        }
    }
}
