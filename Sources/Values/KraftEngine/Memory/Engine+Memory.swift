import RaftCore

/// Protects nodes from running out of memory.
///
/// The driver reports this node's `MemoryLevel`, and nodes tell each other their levels in their
/// periodic beats. A leader refuses commands that add data while the node of any replica is full.
/// The decision must be made before a command is in the log, because every replica has to apply a
/// committed command. A leader may also evict keys to make room.
extension Engine {
    /// Stores this node's level. Peers are told at once if memory is or was short.
    package mutating func setMemory(_ level: MemoryLevel, now: Instant) {
        guard level != memory else { return }
        let isUpdate = level.isShort || memory.isShort
        if memory.isCrowded, !level.isCrowded {
            // Resumes the groups that were held back by `waitsForCapture`.
            for slot in groups.slots where groups.isLive(slot) { queueApply(slot) }
        }
        memory = level
        memoryChanged()
        guard isUpdate else { return }
        for index in links.peers.indices { links.peers[index].liveness.beatSoon(now: now) }
        updateNodeDeadline()
    }

    /// Whether this node evicts keys to make room.
    package var evicts: Bool { memory.evicts }

    mutating func memoryChanged() {
        isMemoryShort =
            memory.isShort
            || links.peers.indices.contains {
                links.peers[$0].liveness.isAlive && links.peers[$0].report.memory.isShort
            }
    }

    /// The levels of the nodes that hold a group's data. A node that is down counts as empty, but
    /// keeps its eviction setting.
    private func levels(of slot: GroupSlot) -> [(node: NodeID, level: MemoryLevel)] {
        let membership = groups[slot].raft.membership
        return membership.members.indices.filter { !membership.witnesses.contains($0) }.map {
            position in
            let member = membership.members[position]
            guard member.node != configuration.node else { return (member.node, memory) }
            guard let index = links.peers.position(of: member.node) else {
                return (member.node, MemoryLevel())
            }
            let told = links.peers[index].report.memory
            let isAlive = links.peers[index].liveness.isAlive
            return (member.node, isAlive ? told : MemoryLevel(percent: 0, evicts: told.evicts))
        }
    }

    /// The node that has no room for a proposal; nil if all have.
    @inline(never)
    func fullNode(
        for payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot
    ) -> NodeID? {
        guard let full = levels(of: slot).first(where: \.level.isFull) else { return nil }
        return addsData(payload, kind, slot) ? full.node : nil
    }

    /// Whether a proposal may grow the group's state, so that it is refused when a node is full.
    func addsData(_ payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot) -> Bool {
        guard kind != .session, kind != .keyRange,
            // Kraft's own groups (the directory, access tokens) are needed to fix a full node.
            !groups[slot].name.string.hasPrefix("kraft.")
        else { return false }
        let command = UnsafeRawBufferPointer(rebasing: payload[kind.headerSize(of: payload)...])
        return checks.addsData(command, slot)
    }

    /// How many thousandths of its keys a group should evict now. 0 unless this node leads it, and
    /// the nodes of all its replicas allow that.
    package func evictionPerMille(of slot: GroupSlot) -> Int {
        guard isMemoryShort, groups[slot].raft.isLeader else { return 0 }
        let levels = levels(of: slot).map(\.level)
        return levels.allSatisfy(\.evicts) ? levels.map(\.evictionPerMille).max() ?? 0 : 0
    }

    /// Whether a replica should stop applying until its snapshot is written, if its node is crowded
    /// (at the process's memory limit). While a snapshot is written, overwritten data stays in
    /// memory. A leader that is up to date refuses commands instead, but other replicas can't.
    @inline(never)
    func waitsForCapture(_ slot: GroupSlot) -> Bool {
        groups[slot].capture != nil
            && !(groups[slot].raft.isLeader && groups[slot].hasAppliedOwnTerm)
    }

    /// Frees the cached part of the log, which can be read again from disk. Call this when the node
    /// is nearly idle. Returns whether more than one block was freed.
    package mutating func releaseLogCache() -> Bool { log.releaseCache() }
}
