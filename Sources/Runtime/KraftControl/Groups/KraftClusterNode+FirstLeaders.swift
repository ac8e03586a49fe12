import KraftDirectory
import KraftEngine
import KraftKeyspaces
import KraftRouting
import RaftCore

/// Spares groups that were just created the wait for an election timeout.
extension KraftClusterNode {
    /// Has one founder of each group campaign as soon as all founders have the group. Each founder makes
    /// this call, which returns at once.
    package func electFirstLeaders(of groups: [GroupName]) {
        Environment.spawn { [host, node] in
            let deadline: ContinuousClock.Instant =
                Environment.now + host.configuration.electionTimeout
            // The groups for which this node campaigns, each with the founders that may still lack it.
            var waiting: [(name: GroupName, lacking: [NodeID])] =
                await host.adapters?.inspect { engine in
                    groups.compactMap { name -> (GroupName, [NodeID])? in
                        guard let status = engine.slot(of: name).map({ engine.status(of: $0) }),
                            case let voters = status.voters,
                            status.term == .zero, !voters.isEmpty,
                            voters[Int(status.id.rawValue % UInt64(voters.count))] == node
                        else { return nil }
                        return (name, voters.filter { $0 != node })
                    }
                }?.flatMap(\.self) ?? []
            await Backoff(from: .milliseconds(1), upTo: .milliseconds(50)).poll(until: deadline) {
                for peer in Set(waiting.flatMap(\.lacking)).sorted() {
                    let asked: [Int] = waiting.indices.filter { waiting[$0].lacking.contains(peer) }
                    let answers: [Bool] =
                        await host.ask(peer, about: asked.map { waiting[$0].name }) { .areOpen($0) }
                        ?? []
                    for (index, isOpen) in zip(asked, answers) where isOpen {
                        waiting[index].lacking.removeAll { $0 == peer }
                    }
                }
                await host.campaign(in: waiting.filter(\.lacking.isEmpty).map(\.name))
                waiting.removeAll(where: \.lacking.isEmpty)
                return waiting.isEmpty
            }
        }
    }

    private func campaign(in groups: [GroupName]) async {
        for adapter in groups.isEmpty ? [] : host.adapters?.all ?? [] {
            try? await adapter.change { engine, now in
                for name in groups {
                    if let slot = engine.slot(of: name), engine.leader(of: slot).term == .zero {
                        _ = engine.forceElection(slot, now: now)
                    }
                }
            }
        }
        // The scheduler would give these orders two rounds later.
        let orders: [Action.Order] = groups.compactMap { agent.table.group($0)?.trackingOrder }
        guard !orders.isEmpty else { return }
        Environment.spawn { [cluster, timeout = configuration.electionTimeout] in
            _ = await orders.mapAtOnce { try? await cluster.perform($0, timeout: timeout) }
        }
    }
}
