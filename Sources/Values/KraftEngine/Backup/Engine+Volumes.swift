import KraftRouting
import RaftCore

/// A running node's part in `kraft-node recover --snapshots`: it reports what it has, and freezes.
/// See `docs/decisions/0073-volume-snapshots.md`.
extension Engine {
    package var volumeReport: VolumeReport {
        let (record, succession): (BootRecord, Succession) = (
            bootEpochs.record, links.roster.succession
        )
        let known: [VolumeReport.Peer] = links.peers.indices.map {
            .init(
                node: links.roster[$0].node, hasLeft: links.roster[$0].hasLeft,
                boot: links.peers[$0].isReady ? links.peers[$0].report.boot : nil)
        }
        var ended: [String: UInt64] = [:]  // ordered: looked up only
        for case .ended(let name, let incarnation) in tombstones.logged(from: 0, limit: .max)
            .tombstones.map(\.fact) where !QuorumRecovery.isDraft(name)
        {
            ended[name.string] = incarnation
        }
        let isDurable: Bool = bootBatch <= log.completed
        return VolumeReport(
            node: configuration.node, address: configuration.address,
            clusterID: configuration.clusterID,
            founding: record.founding.isKnown ? "\(record.founding)" : nil, store: record.store,
            bootCount: record.bootCount, boot: record.boot,
            isFrozen: succession.isFrozen && isDurable, staysApart: succession.staysApart,
            generation: links.currentRoster.map(\.generation).reduce(
                links.roster.horizon.generation, max), peers: known,
            replicas: groups.map { VolumeReport.Replica($0) },
            tombstones: ended)
    }

    /// The snapshot of each replica in `volumeReport`.
    package var volumeSnapshots: [SnapshotName?] { groups.map { $0.snapshot?.name } }

    /// Stops all replicas and closes all connections, so that the node acknowledges nothing more.
    /// That lasts through restarts, until the folder has applied a `VolumePlan`.
    ///
    /// Does nothing while a group that was split off awaits its first snapshot, because the group
    /// can't be recovered without it. Call this until `VolumeReport.isFrozen` is true.
    package mutating func freezeForRecovery(now: Instant) {
        var succession: Succession = links.roster.succession
        guard !isFenced, !succession.isFrozen, !succession.staysApart,
            !groups.map({ $0.awaitsFirstSnapshot }).contains(true)
        else { return }
        succession.isFrozen = true
        links.roster.hadFolder(succession)
        effects.closes += links.handshakes.removeAll()
        for index in links.peers.indices where !links.peers[index].link.isDown {
            dropLink(index, now: now)
        }
        doubtReplicas(reason: "the node is frozen by 'kraft-node recover --snapshots'", now: now)
        bootBatch = writeRecord(.identity, succession.record, about: configuration.node)
    }

    /// The peers that are refused because they answer from a copy of their data folder.
    package var peersOnCopies: [NodeID] {
        links.peers.indices.filter {
            links.peers[$0].report.unknownPeer != nil && links.peers[$0].report.isOnCopy
        }
        .map { links.peers[$0].node }
    }
}

extension Group {
    fileprivate var awaitsFirstSnapshot: Bool { isUnsaved && isOpened && !isDamaged }
}

extension GroupTable {
    func map<Value>(_ transform: (borrowing Group) -> Value) -> [Value] {
        slots.filter { isLive($0) }.map { transform(self[$0]) }
    }
}
