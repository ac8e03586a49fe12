/// Makes the call that opens a group fail if this program can't decode the group's snapshot.
extension AdapterControl {
    /// Waits until these open groups have read their snapshots. A damaged file is no error, because
    /// other nodes repair it.
    ///
    /// - Throws: `configuration` if this program can't decode one of the snapshots.
    package func checkSnapshots(of groups: [GroupName], for type: (some StateMachine).Type)
        async throws(KraftError)
    {
        guard type.isCheckedAtOpening, !groups.isEmpty else { return }
        var reading: [GroupName] = groups
        let hasEnded: Bool = try await Backoff(from: .milliseconds(1), upTo: .milliseconds(20)).poll
        { () throws(KraftError) in
            let result = await run { [reading] in $0.groupsReadingSnapshots(among: reading) }
            reading = try (result ?? .failure(.notRunning())).get()
            return reading.isEmpty
        }
        guard hasEnded else { throw .cancelledInFlight(reading[0]) }
    }

    private func groupsReadingSnapshots(among groups: [GroupName])
        -> Result<[GroupName], KraftError>
    {
        guard host.acceptsRequests else { return .failure(.notRunning()) }
        var reading: [GroupName] = []
        for name in groups {
            guard let slot = host.inspect({ $0.slot(of: name) }) else { continue }
            if case .undecodable(let reason)? = host.snapshotRefusal(of: slot) {
                let message: String =
                    "this program can't read the snapshot of \(name), which stays as it is for the "
                    + "program that wrote it: \(reason)"
                return .failure(KraftError(.configuration, message, group: name))
            }
            if host.inspect({ $0.isReadingSnapshot(slot) }) { reading.append(name) }
        }
        return .success(reading)
    }

    /// Stops those of a refused keyspace's groups that could be restored. They would otherwise store
    /// snapshots that the earlier program can't read.
    func stopRestoredGroups(of table: KeyspaceTable) async {
        try? await change { engine, now in
            for slot in engine.candidates(for: table)
            where table.isNamed(engine.name(of: slot)) && engine.unrestoredSnapshot(of: slot) == nil
            {
                engine.stopGroup(slot, now: now)
            }
        }
    }
}

extension StateMachine {
    /// False for the machines of Kraft's own services. Their snapshots belong to the format, and a
    /// server must start without one of its groups.
    static var isCheckedAtOpening: Bool { traits.fingerprinting != .none && !isOnDisk }
}
