/// Keeps a group with one voter from beginning empty after that voter has lost its data folder.
///
/// No other replica can tell whether such a group has existed. So its voter tells its peers, and each
/// stores a note. A keyspace gets one note for all its groups, or none if the directory lists them.
extension KraftClusterNode {
    /// Decides whether a node that has replaced a lost folder may begin a group whose only first voter it is.
    ///
    /// - Parameter isCreating: False if the caller only opens a replica that is here.
    /// - Throws: `configuration` if the group was in the lost folder; `unavailable` if the directory or a
    ///   node doesn't answer.
    func checkSoleVoter(
        of name: GroupName, isCreating: Bool, _ options: GroupOptions, on adapter: AdapterControl
    ) async throws(KraftError) {
        guard !name.isInternal, let start = host.adapters?.listensUntil else { return }
        let contactDeadline: ContinuousClock.Instant = start + configuration.requestTimeout
        if isCreating, configuration.joins {
            // A node that joins learns from its seed whether it has had another folder.
            await Backoff().poll(until: contactDeadline) {
                await adapter.run { adapter in
                    adapter.host.peers.isEmpty
                        && adapter.host.inspect { !$0.isSuccessor && $0.slot(of: name) == nil }
                } != true
            }
        }
        let doubt: (store: UInt64, wasRemoved: Bool)?? = await adapter.inspect { engine in
            let isMissing: Bool =
                engine.slot(of: name).map { engine.awaitsVouching($0) } ?? isCreating
            return isMissing && engine.isSuccessor && !engine.isShutOut && !engine.isForgetful
                ? (engine.storeID, engine.hasEnded(name)) : nil
        }
        guard case (let store, let wasRemoved)?? = doubt else { return }
        if agent.table.version == Epoch(0), await cluster.hasDirectory() {
            await agent.catchUp(until: cluster.deadline(nil))
            guard agent.table.version > Epoch(0) else {
                throw KraftError(.unavailable, "the directory doesn't answer", group: name)
            }
        }
        // Only the directory begins the groups of its keyspaces.
        guard agent.table.group(name)?.keyspace == nil else { return }
        await Backoff().poll(until: contactDeadline) {
            await peers().allSatisfy { $0.isAlive || $0.hasLeft }
        }
        var memories: [(node: NodeID, memory: SoleVoterMemory)] = []
        for peer in await peers() where !peer.hasLeft {
            memories.append((peer.node, try await ask(peer.node, aboutSoleVoterOf: name)))
        }
        host.control.soleVoters.note(nil, of: name)
        switch SoleVoterVerdict(
            memories, store: store, isListed: agent.table.group(name) != nil,
            wasRemoved: wasRemoved, acceptsLoss: options.acceptsLoss)
        {
        case .refuse(let cause, let remedy):
            let loss = SoleVoterGroups.Loss(group: name, cause: cause, remedy: remedy)
            host.control.soleVoters.note(loss, of: name)
            throw KraftError(.configuration, "this node \(loss.text). \(remedy)", group: name)
        case .begin:
            logger.warning(
                "the group begins empty; restore it if it was in this node's lost folder",
                metadata: ["group": "\(name)"])
            try await adapter.change { engine, now in engine.vouchForSoleVoter(of: name, now: now) }
        case .awaitRepair: break
        }
    }

    private func ask(_ peer: NodeID, aboutSoleVoterOf name: GroupName) async throws(KraftError)
        -> SoleVoterMemory
    {
        let call = ClusterCall.soleVoter(node, of: name.string, note: noteName(of: name).string)
        do throws(KraftError) {
            return try await cluster.attempt(call, .node(peer), cluster.deadline(nil))
        } catch {
            throw KraftError(
                .unavailable,
                "this node has lost a data folder, and node \(peer) must confirm that the group wasn't in it",
                group: name)
        }
    }

    /// Answers another node's `checkSoleVoter`.
    func memory(ofSoleVoter voter: NodeID, of name: GroupName, note: GroupName) async
        -> SoleVoterMemory
    {
        var memory = SoleVoterMemory(store: await host.note(ofSoleVoter: voter, of: note))
        guard let own = try? await status(of: name.string) else { return memory }
        // A program may have a separate group of this name on each node.
        let isSeparate: Bool =
            own.beganAlone(on: node) && !own.members.contains { $0.node == voter }
        if !isSeparate { memory.replica = own.voters == [voter] ? .learner : .shared }
        return memory
    }

    /// The groups that this node doesn't serve because they were in its lost folder, or may have been.
    func lostGroups() async -> [SoleVoterGroups.Loss] {
        let refused: [SoleVoterGroups.Loss] = host.control.soleVoters.losses
        let waiting: [[GroupName]]? = await host.adapters?.inspect { engine in
            guard engine.isSuccessor, !engine.isShutOut else { return [] }
            return engine.slots.filter { engine.awaitsVouching($0) }.map { engine.name(of: $0) }
        }
        return refused
            + (waiting ?? []).joined().filter { name in
                !name.isInternal && !refused.contains { $0.group == name }
                    && agent.table.group(name)?.keyspace == nil
            }.prefix(ClusterHealth.reasonLimit).map {
                SoleVoterGroups.Loss(
                    group: $0, cause: "the group may have been in that folder",
                    remedy: SoleVoterVerdict.acceptance)
            }
    }

    // MARK: Notes

    /// Has the peers remember an open group, if this node was its only first voter. If no peer does, one
    /// task goes on trying, also for peers that join later.
    func announceSoleVoter(of name: GroupName, on adapter: AdapterControl) async {
        guard !name.isInternal else { return }
        let store: UInt64?? = await adapter.inspect { [node] engine in
            engine.slot(of: name).map { engine.status(of: $0).beganAlone(on: node) } == true
                ? engine.storeID : nil
        }
        guard case let store?? = store else { return }
        if keyspaces.table(of: name) != nil, await cluster.hasDirectory() { return }
        let (note, groups): (GroupName, SoleVoterGroups) = (
            noteName(of: name), host.control.soleVoters
        )
        guard groups.add(note), await !tellPeers(store, of: note),
            groups.postpone(note, store: store)
        else { return }
        Environment.spawn { [weak host] in
            await Backoff(from: .milliseconds(100), upTo: .seconds(10)).poll {
                guard let host, host.adapters != nil else { return true }
                while let (note, store) = groups.nextUntold() {
                    guard await host.tellPeers(store, of: note) else { return false }
                    groups.noteTold(note)
                }
                return true
            }
        }
    }

    /// Has the living peers forget a group that was removed here. A keyspace's note stays until the
    /// keyspace is discarded.
    func retractSoleVoter(of group: GroupStatus) async {
        guard group.beganAlone(on: node) else { return }
        host.control.soleVoters.forget(group.name)
        await retractSoleVoter(note: group.name)
    }

    func retractSoleVoter(note: GroupName) async { _ = await tellPeers(nil, of: note) }

    /// Returns whether any peer has taken the note.
    private func tellPeers(_ store: UInt64?, of note: GroupName) async -> Bool {
        let call = ClusterCall.noteSoleVoter(node, of: note.string, store: store)
        let answers: [Bool?] = await livingPeers().mapAtOnce {
            try? await self.cluster.attempt(
                call, .node($0), Environment.now + self.extended(.seconds(1))) as Bool
        }
        return answers.contains(true)
    }

    /// Answers another node's `tellPeers`. The first folder stays on record, because a later one may have only
    /// some of a keyspace's groups.
    func takeNote(ofSoleVoter voter: NodeID, of note: GroupName, store: UInt64?) async {
        if store != nil, await host.note(ofSoleVoter: voter, of: note) != nil { return }
        await host.setNote(store, ofSoleVoter: voter, of: note)
    }

    private func noteName(of group: GroupName) -> GroupName {
        keyspaces.table(of: group).flatMap { GroupName($0.name) } ?? group
    }
}

extension GroupStatus {
    /// Whether the group was created with this node as its only voter.
    fileprivate func beganAlone(on node: NodeID) -> Bool {
        id == Engine.firstID(of: name, voters: [node], incarnation: incarnation)
    }
}
