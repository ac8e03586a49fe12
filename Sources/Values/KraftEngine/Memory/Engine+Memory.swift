import RaftCore

/// A group takes no more data while the node of one of its replicas is full. Only its leader decides that, before a
/// command is in the log: what is committed is applied everywhere.
extension Engine {
    package mutating func setMemory(_ level: MemoryLevel, now: Instant) {
        guard level != memory else { return }
        let isUpdate = level.isShort || memory.isShort
        if memory.isCrowded, !level.isCrowded {
            for slot in groups.slots where groups.isLive(slot) { queueApply(slot) }
        }
        memory = level
        memoryChanged()
        guard isUpdate else { return }
        for index in peers.indices { peers[index].liveness.beatSoon(now: now) }
        updateNodeDeadline()
    }

    mutating func memoryChanged() {
        isMemoryShort =
            memory.isShort
            || peers.indices.contains {
                peers[$0].liveness.isAlive && peers[$0].report.memory.isShort
            }
    }

    /// The levels of the nodes that have a group's data. One that is away takes up nothing, and keeps its setting.
    private func levels(of slot: GroupSlot) -> [(node: NodeID, level: MemoryLevel)] {
        let membership = groups[slot].raft.membership
        return membership.members.indices.filter { !membership.witnesses.contains($0) }.map {
            position in
            let member = membership.members[position]
            guard member.node != configuration.node else { return (member.node, memory) }
            guard let index = peers.position(of: member.node) else {
                return (member.node, MemoryLevel())
            }
            let told = peers[index].report.memory
            let isAlive = peers[index].liveness.isAlive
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

    /// Whether a full node refuses a proposal.
    func addsData(_ payload: UnsafeRawBufferPointer, _ kind: EntryKind, _ slot: GroupSlot) -> Bool {
        guard kind != .session, kind != .keyRange,
            // Without the directory and the tokens, nobody could help.
            !groups[slot].name.string.hasPrefix("kraft.")
        else { return false }
        let command = UnsafeRawBufferPointer(rebasing: payload[kind.proposalHeaderSize...])
        return checks.addsData(command, slot)
    }

    /// How many thousandths of its keys a group should evict now. 0 unless this node leads it, and the nodes of all its
    /// replicas allow that.
    package func evictionPerMille(of slot: GroupSlot) -> Int {
        guard isMemoryShort, groups[slot].raft.isLeader, formats.inUse >= .withMemoryLevels
        else { return 0 }
        let levels = levels(of: slot).map(\.level)
        return levels.allSatisfy(\.evicts) ? levels.map(\.evictionPerMille).max() ?? 0 : 0
    }

    /// While a snapshot is written, what is overwritten stays in memory. A replica that replays its log or catches up
    /// can't refuse commands, so on a crowded node it applies them when the snapshot is done.
    @inline(never)
    func waitsForCapture(_ slot: GroupSlot) -> Bool {
        groups[slot].capture != nil
            && !(groups[slot].raft.isLeader && groups[slot].hasAppliedOwnTerm)
    }

    /// Frees the part of the log that is in memory only to save reading it again. For a node that has little to do.
    /// Returns whether that was much.
    package mutating func releaseLogCache() -> Bool { log.releaseCache() }
}
