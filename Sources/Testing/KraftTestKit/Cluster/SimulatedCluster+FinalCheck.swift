import KraftControl
import KraftDirectory

/// Ends a user's test with what production will do to the state machine sooner or later: a split, a
/// snapshot and a restart. So a machine that can't bear those fails under any seed.
extension SimulatedCluster {
    /// The simulated time that `finalCheck` may take.
    static let finalCheckLimit: Duration = .seconds(1_200)

    func finalCheck() async throws {
        guard plan.options.checks.endsWithRestart, !definitions.isEmpty else { return }
        isInFinalCheck = true
        // Before any restart, which would erase what a machine keeps beside its records.
        for process in allProcesses where process.isRunning { try process.checkMachines() }
        heal()
        for node in members { restart(node) }
        try await waitUntilServing(members)
        for definition in definitions { await splitLargestGroup(of: definition.name) }
        await takeSnapshots(on: members)
        try await deploy([], .allAtOnce)
    }

    /// A group without a middle is no mistake: it may hold the keys of a single tenant.
    private func splitLargestGroup(of keyspace: String) async {
        // A group takes part in one plan at a time, and even its creation may not have ended.
        await Backoff().poll(until: Environment.now + .seconds(30)) {
            directory?.plans.contains(where: \.isRunning) == false
        }
        var largest: (name: GroupName, middle: [UInt8], keyCount: Int)?
        for process in allProcesses where process.isRunning {
            for group in process.definedGroups
            where group.role == .leader && group.name.string.hasPrefix("\(keyspace).") {
                guard let part = group.owned, let box = process.loop.opened(group.name)?.box,
                    let middle = box.middle(of: part)
                else { continue }
                let keyCount: Int = box.measure()?.keyCount ?? 0
                if keyCount > largest?.keyCount ?? -1 { largest = (group.name, middle, keyCount) }
            }
        }
        guard let (name, middle, _) = largest else { return }
        do throws(KraftError) {
            try await execute { table throws(KraftError) in
                .split(name, at: middle, into: table.newName(besides: name, 0) ?? name)
            }
        } catch {
            simulation.note("the final check doesn't split \(name): \(error)")
        }
    }
}

extension SimulatedProcess {
    fileprivate func checkMachines() throws(SimulationFailure) {
        for group in definedGroups where group.state == .running {
            guard let box = loop.opened(group.name)?.box,
                let mistake = definition(of: group.name)?.findMistake(box)
            else { continue }
            throw SimulationFailure("\(group.name): \(mistake)")
        }
    }
}
