/// Ends the division of a keyspace's group, if one of the two groups was never used.
///
/// Release 0.5.0 founded a second group of the same name, a twin, for a program with more `copies`.
/// Neither serves once they have met. If both have data, both stay, and the operator decides.
extension KraftClusterNode {
    /// Asks the other nodes about these groups, in the background, until all have answered once.
    func removeUnusedTwins(of names: [GroupName], on adapter: AdapterControl) {
        guard !names.isEmpty else { return }
        Environment.spawn { [host] in
            await Backoff(from: .milliseconds(200), upTo: .seconds(30)).poll {
                let unused: [ExistingGroup]? = await adapter.inspect { engine in
                    names.compactMap { engine.existingGroup($0) }.filter { !$0.isUsed }
                }
                guard let unused, !unused.isEmpty, host.adapters != nil else { return true }
                return await host.removeIfTwins(unused, on: adapter)
            }
        }
    }

    /// Returns false unless all other nodes have answered.
    private func removeIfTwins(_ unused: [ExistingGroup], on adapter: AdapterControl) async -> Bool
    {
        let others: [PeerStatus] = await peers().filter { !$0.hasLeft }
        guard others.allSatisfy(\.isAlive) else { return false }
        var found: [ExistingGroup] = []
        for peer in others {
            let call = ClusterCall.existing(unused.map(\.name), adapter: adapter.name)
            let deadline: ContinuousClock.Instant = Environment.now + extended(.seconds(1))
            guard
                let answer: [ExistingGroup] = try? await cluster.attempt(
                    call, .node(peer.node), deadline)
            else { return false }
            found += answer
        }
        for own in unused where own.yields(to: found.filter { $0.name == own.name }) {
            guard let name = GroupName(own.name),
                await adapter.withdrawIfUnused(name, id: own.id)
            else { return false }
            logger.warning(
                "an unused second group of this name is removed here",
                metadata: ["group": "\(name)"])
            _ = await others.mapAtOnce {
                try? await cluster.call(
                    .endDivision(own.name), .node($0.node), cluster.deadline(nil), answer: Bool.self
                )
            }
        }
        return true
    }

    /// Lets a divided replica serve again. It is divided once more if a twin is left.
    func endDivision(of name: GroupName) async throws(KraftError) {
        try await adapter(of: name).change(name) { engine, slot, now in
            if engine.status(of: slot).state == .divided { engine.startGroup(slot, now: now) }
        }
    }
}

extension AdapterControl {
    /// Returns whether the replica is gone.
    fileprivate func withdrawIfUnused(_ name: GroupName, id: UInt64) async -> Bool {
        let done: Void? = try? await request(about: name) { [self] token throws(KraftError) in
            let slot: GroupSlot = try slot(of: name)
            try host.change { engine, now throws(KraftError) in
                guard let group = engine.existingGroup(name), group.id == id, !group.isUsed else {
                    throw KraftError(.conflict, "the group has changed", group: name)
                }
                engine.withdraw(slot, token: token, now: now)
            }
        }
        return done != nil
    }
}

extension ExistingGroup {
    /// Whether this unused replica gives way to a twin among the other nodes' replicas of its name. Of
    /// two unused groups the smaller one stays.
    fileprivate func yields(to others: [ExistingGroup]) -> Bool {
        !others.contains { $0.id == id && $0.isUsed }
            && others.contains {
                $0.id != id && ($0.isUsed || ($0.members.count, $0.id) < (members.count, id))
            }
    }
}
