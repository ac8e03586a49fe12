import RaftCore

/// The faults that concern snapshots and program versions: snapshots at random moments, failing
/// snapshot IO, followers that fall so far behind that they need a snapshot, and bad upgrades.
extension FaultInjector {
    func injectIntoSnapshots(_ fault: Fault) {
        let group = someGroup
        switch fault {
        case .snapshotAsked: simulation.snapshot(group, on: someNode)
        case .snapshotsOfAll:
            for group in simulation.groupNames.prefix(64) where random.chance(500) {
                for node in nodes where random.chance(700) {
                    simulation.snapshot(group.string, on: node)
                }
            }
        case .failedCapture:
            let node = someNode
            simulation.failNextCapture(node)
            simulation.snapshot(group, on: node)
        case .failedSnapshotWrite: simulation.failNextSnapshotWrite(someNode)
        case .failedSnapshotRead: simulation.failNextSnapshotRead(someNode)
        default: stayAway(from: group)
        }
    }

    /// Restarts nodes with a program that can't use their snapshots, and later with the previous
    /// one.
    func changeProgram(of nodes: [NodeID]) {
        end(nodes) { $0.simulation.changeProgram(of: $1, refusesSnapshots: true) }
        after(plan.repairTime...plan.repairTime * 2) { injector in
            injector.end(nodes) { $0.simulation.changeProgram(of: $1, refusesSnapshots: false) }
        }
    }

    /// Restarts nodes with another version of the program, and later with the current one. Then
    /// starts the groups that have trapped in the meantime.
    func upgrade(_ nodes: [NodeID], from program: ProgramVersion) {
        end(nodes) { $0.simulation.install(program, on: $1) }
        after(plan.repairTime...plan.repairTime * 2) { injector in
            injector.end(nodes) { $0.simulation.install(.current, on: $1) }
            injector.after(injector.plan.repairTime...injector.plan.repairTime * 2) { injector in
                for group in injector.simulation.groupNames {
                    for node in nodes { injector.simulation.startGroup(group.string, on: node) }
                }
            }
        }
    }

    /// Keeps a node away while the others continue and compact their logs.
    private func stayAway(from group: String) {
        let node = someNode
        let others = nodes.filter { $0 != node }
        guard !others.isEmpty else { return }
        simulation.pastCoverage.count(.longAbsences)
        let isCut = random.chance(500)
        if isCut { simulation.partition([node]) } else { simulation.kill(node) }
        let span = random.number(in: plan.repairTime / 2...plan.repairTime * 2)
        // Send eight bursts of writes during the absence. The last four also request a snapshot.
        for number in 1...8 {
            let moment = span / 9 * UInt64(number)
            after(moment...moment) { injector in
                let other = injector.random.pick(others)
                injector.crowd(group, other, 8, 0)
                if number > 4 { injector.simulation.snapshot(group, on: other) }
            }
        }
        after(span...span) { injector in
            if isCut { injector.simulation.heal() } else { injector.simulation.restart(node) }
        }
    }
}
