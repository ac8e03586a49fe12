import KraftEngine
import RaftCore

/// Simulates mistakes that operators make with a node's data folder: a volume that isn't mounted,
/// an old backup that is put back, or an emptied disk.
///
/// Such a node has forgotten votes and entries. It must refuse to start, or its peers must refuse
/// it until it is readmitted. `FaultInjector+Folders.swift` and tests call these methods.
extension Simulation {
    /// Kills a node, and starts an engine on a copy of its disk that lacks the log or the
    /// snapshots. Reports a violation unless the engine refuses to start. Returns false if the node
    /// was down.
    func startWithoutPart(_ id: NodeID, isLog: Bool) -> Bool {
        let node = nodes[position(of: id)]
        guard node.isUp else { return false }
        kill(id)
        note("node \(id) starts without its \(isLog ? "log" : "snapshots")")
        var directory = PartlyMounted(disk: node.disk.copy(random: diskRandom), lacksLog: isLog)
        do throws(KraftError) {
            _ = try Engine(
                configuration(of: node), directory: &directory, boot: 1, seed: 1, now: .zero)
            report((.durability, "node \(id) starts although a part of its folder is missing"))
        } catch {
            if directory.isChanged { report((.durability, "node \(id) replaces a missing part")) }
        }
        return true
    }

    /// A crash-consistent copy of a running node's disk, like a volume snapshot. Nil if the node is
    /// down or its log was damaged.
    func copyFolder(of id: NodeID) -> SimulatedDisk? {
        let node = nodes[position(of: id)]
        guard node.isUp, !node.disk.hasDecayed else { return nil }
        let copy = node.disk.copy(random: diskRandom)
        copy.losePower()
        return copy
    }

    /// Cuts a node's power and puts an older copy of its folder back. Returns whether that was
    /// done.
    ///
    /// It is done only if each group can do without the node, and every peer has logged more about
    /// the node than the copy holds, so that the peers can detect the rollback.
    func rollBack(_ id: NodeID, to copy: SimulatedDisk) -> Bool {
        let node = nodes[position(of: id)]
        guard canSpare(node), !hasDecayed, let older = reopened(copy, of: node) else {
            return false
        }
        // A group that is empty on all nodes starts again with the same replicas. The invariant
        // checks would wrongly treat this node's replica as lost.
        guard let box = node.box,
            box.engine.slots.allSatisfy({ box.engine.summary(at: $0).lastIndex > .zero })
        else { return false }
        let isKnown = nodes.allSatisfy { other in
            other === node
                || reopened(other.disk, of: other)?.engine.knowsMore(than: older.engine) == true
        }
        guard isKnown else { return false }
        crash(id)
        node.disk.rollBack(to: copy)
        (decayingNode, rolledBack) = (node.position, node.position)
        note("node \(id) gets an older copy of its folder")
        trace(node, 48, 1)
        readmitWhenRefused(node)
        return true
    }

    /// Cuts a node's power and empties its disk, if each group can do without the node, and all
    /// others know its folder. Returns whether that was done. The peers then refuse the node until
    /// `readmit`.
    package func emptyDisk(of id: NodeID) -> Bool {
        let node = nodes[position(of: id)]
        guard canSpare(node), !hasDecayed, let box = node.box,
            box.engine.slots.allSatisfy({ box.engine.summary(at: $0).lastIndex > .zero }),
            peers(of: id).allSatisfy({ $0.isConnected && $0.isAlive })
        else { return false }
        loseDisk(of: id)
        return true
    }

    /// Like `emptyDisk`, but the groups whose only member the node is are lost.
    package func loseDisk(of id: NodeID) {
        let node = nodes[position(of: id)]
        let groups: [GroupStatus] =
            node.box.map { box in box.engine.slots.map { box.engine.status(of: $0) } } ?? []
        crash(id)
        for group in groups where group.members.map(\.node) == [id] { oracles.lose(group.id) }
        node.disk.rollBack(to: SimulatedDisk(random: diskRandom))
        (decayingNode, rolledBack) = (node.position, node.position)
        note("the disk of node \(id) is emptied")
        trace(node, 48, 2)
    }

    /// Tells node `id` to accept a refused peer again. `store` is the id of the peer's data folder.
    private func readmit(_ peer: NodeID, store: UInt64, on id: NodeID) {
        let node = nodes[position(of: id)]
        guard node.isUp, !node.isPaused, !node.isFenced else { return }
        let token = begin(.readmission, on: node, group: 0)
        do throws(KraftError) {
            try node.box?.engine.readmit(
                peer, address: "", store: store, token: token, now: instant(node))
        } catch {
            end(Int(token) - 1, .unknown)
        }
        touch(node)
    }

    /// Starts a separate engine on the durable part of a disk, to inspect it. Nil if that fails.
    private func reopened(_ disk: SimulatedDisk, of node: SimulatedNode<Machine>) -> EngineBox? {
        var copy = disk.copy(random: diskRandom)
        copy.losePower(.lost)
        copy.sizeBytes = .max
        var configuration = configuration(of: node)
        configuration.newestFormat = options.newestFormat
        return try? EngineBox(
            Engine(configuration, directory: &copy, boot: .max, seed: 1, now: .zero))
    }

    /// Polls the peers, and readmits the node as soon as one of them has refused it, as a real
    /// cluster's directory does. Polling never ends, because later damage to the log can make the
    /// node forget its folder id and be refused again.
    private func readmitWhenRefused(_ node: SimulatedNode<Machine>) {
        after(.milliseconds(300)) { [self] in
            // Damage has erased the id under which the node was readmitted, so it keeps its entries
            // apart. An operator follows its advice, and gives it an empty folder.
            if node.box?.engine.rejectionOfAll != nil, coverage[.logsDecayed] > 0 {
                crash(node.id)
                node.disk.rollBack(to: SimulatedDisk(random: diskRandom))
                rolledBack = node.position
                note("the folder of node \(node.id) is moved aside")
                restart(node.id)
            }
            let peers = node.box?.engine.peerStatus(now: instant(node)) ?? []
            guard !peers.contains(where: \.isConnected) else {
                rolledBack = nil
                return readmitWhenRefused(node)
            }
            for other in nodes where !other.isPaused && !other.isFenced {
                let seen = other.box?.engine.peerStatus(now: instant(other))
                // A stranger may have used the node's id too.
                guard let refused = seen?.first(where: { $0.node == node.id })?.unknownPeer,
                    refused.store == node.box?.engine.storeID
                else { continue }
                rolledBack = node.position
                readmit(node.id, store: refused.store, on: other.id)
                break
            }
            readmitWhenRefused(node)
        }
    }
}

/// A disk on which either the log or the snapshot folder appears empty.
private struct PartlyMounted: LogDirectory {
    let disk: SimulatedDisk
    let lacksLog: Bool
    /// Whether something was written into the empty part.
    var isChanged = false

    func segmentNumbers() throws(KraftError) -> [UInt64] {
        lacksLog ? [] : try disk.segmentNumbers()
    }

    func snapshotNames() throws(KraftError) -> [SnapshotName] {
        lacksLog ? try disk.snapshotNames() : []
    }

    func marks() throws(KraftError) -> FolderMarks? {
        var marks = try disk.marks()
        if !lacksLog { marks?.snapshots = nil }
        return marks
    }

    mutating func mark(store: UInt64) { isChanged = true }

    mutating func prepare(_ segment: SegmentPreparation) throws(KraftError) {
        isChanged = isChanged || lacksLog
        try disk.prepare(segment)
    }

    func load(segment number: UInt64) throws(KraftError) -> Block { try disk.load(segment: number) }

    func rewrite(
        segment number: UInt64, offset: Int, _ bytes: UnsafeRawBufferPointer
    ) throws(KraftError) {
        try disk.rewrite(segment: number, offset: offset, bytes)
    }

    func sync() throws(KraftError) { try disk.sync() }
}
