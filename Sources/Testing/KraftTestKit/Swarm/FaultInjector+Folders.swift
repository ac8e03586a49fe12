import KraftEngine
import RaftCore

/// Injects operators' mistakes with data folders: a start without the log or the snapshots, and a
/// rollback to an older copy. `Simulation+Folders.swift` executes them.
///
/// They aren't cases of `Fault`, because users' programs may switch over all cases of that public
/// enum. A plan without faults has none of these mistakes either.
extension FaultInjector {
    /// Draws whether this seed has each of the two mistakes, and schedules them.
    func startOnFolders() {
        var random = SeededRandom(seed: plan.seed, stream: 19)
        let duration = plan.duration.rawValue
        guard !plan.faults.isEmpty, duration > 0 else { return }
        if random.chance(150) {
            let (node, isLog) = (random.pick(nodes), random.chance(500))
            after(0...duration) { injector in
                injector.restartLater(node) { injector, node in
                    guard injector.simulation.startWithoutPart(node, isLog: isLog) else { return }
                    injector.partsEmptied += 1
                }
            }
        }
        // Roll back only the one node that may lose data, and only if no state machine's disk can
        // fail. Otherwise a majority could lose its data.
        guard random.chance(300), nodes.count > 2, nodes.contains(plan.decayingNode),
            plan.options.machines.failurePerMillion == 0
        else { return }
        after(0...duration / 3) { injector in
            guard let copy = injector.simulation.copyFolder(of: injector.plan.decayingNode) else {
                return
            }
            injector.rollBack(to: copy, triesLeft: 12)
        }
    }

    /// Retries until the cluster can do without the node, and its peers can detect the rollback.
    private func rollBack(to copy: SimulatedDisk, triesLeft: Int) {
        after(200_000_000...1_000_000_000) { injector in
            let node = injector.plan.decayingNode
            if injector.simulation.rollBack(node, to: copy) {
                injector.foldersRolledBack += 1
                injector.restartLater(node) { _, _ in }
            } else if triesLeft > 0 {
                injector.rollBack(to: copy, triesLeft: triesLeft - 1)
            }
        }
    }
}
