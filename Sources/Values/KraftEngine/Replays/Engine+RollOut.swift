import KraftRouting
import RaftCore

/// Stops a roll-out at its first node, if that node's program gets other results from fresh entries.
///
/// No baseline of its own covers those entries, so the replica relies on comparisons. If it differs from a
/// majority whose leader was running before it started, it halts as after a replay that differs. It
/// takes no snapshot then, so the earlier program rebuilds the acknowledged state from the log.
extension Engine {
    /// For how long after a restart each change of a follower is compared.
    private static let probation = Nanoseconds.seconds(300)

    mutating func compareAfterNextChange(_ slot: GroupSlot) {
        guard turnTime < comparisons.start + Engine.probation, replays[slot].cost != .large else {
            return
        }
        replays[slot].hasAskedForComparison = false
    }

    /// Stands for the leader's baseline if outlines have proven the difference.
    private static let proof = ReplayBaseline(index: .zero, fingerprint: ReplayFingerprint(hash: 0))

    /// Whether an outvoted replica must halt, given its machine's answer to the leader's baseline.
    func isProof(_ leaders: ReplayFingerprint, answer: ReplayFingerprint?) -> Bool {
        leaders.basis.isEmpty && leaders.evidence.isEmpty || answer != nil
    }

    mutating func tellOutvoted(_ follower: NodeID, _ slot: GroupSlot, isProven: Bool) {
        guard let baseline = isProven ? Engine.proof : replays[slot].baseline,
            let peerIndex = links.peers.readyPosition(of: follower)
        else { return }
        var writer = ByteWriter()
        writer.write(MessageTag.outvoted.rawValue)
        writer.write(id(of: slot).rawValue)
        writer.write((turnTime - comparisons.start).rawValue)
        baseline.encode(into: &writer)
        send(writer, to: peerIndex)
    }

    /// Without the leader's proof, the machine must find that it encodes its state as the leader does.
    mutating func onOutvoted(_ peerIndex: Int, _ verdict: NodeMessage.Outvoted) {
        guard let slot = groups.slot(of: verdict.group), replays.isFingerprinted(slot),
            leader(of: slot).node == links.peers[peerIndex].node, !isUnchecked(slot),
            !replays[slot].isAccepted, turnTime + .seconds(1) - comparisons.start < verdict.uptime
        else { return }
        replays[slot].outvotedBy = verdict.baseline.fingerprint
        replays[slot].outvotedBy?.isOfSameEntry = false
        replayAdvanced(slot)
    }

    /// Halts the replica, and voids its baseline and expiry mark, which would refuse the earlier program.
    mutating func haltOutvoted(_ slot: GroupSlot, now: Instant) {
        replays.forgetBaseline(of: slot)
        replays[slot].expiryMark = nil
        _ = writeCheckpoint(of: slot, isReset: false)
        haltDifferentReplay(slot, at: appliedIndex(of: slot), now: now)
    }
}
