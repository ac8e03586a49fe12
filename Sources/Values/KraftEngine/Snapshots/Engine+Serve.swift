import KraftRouting
import RaftCore

/// The sender's side of a snapshot transfer. `Engine+Fetch` is the receiver's side.
///
/// A follower pulls a snapshot by requesting one part after another. The engine has the driver read
/// each part from the file, and sends it over the *bulk* connection, a second connection that keeps
/// snapshot data away from Raft messages. The number of transfers and their rate are limited.
/// *Migrations*, which only move a replica of a healthy group, have a rate limit of their own. A
/// `number` here is the index of a transfer in `snapshots.serves`.
extension Engine {
    private var limits: EngineConfiguration.Snapshots { configuration.snapshots }

    /// The largest part that may be requested.
    static let chunkLimit = 1 << 20
    /// How many bytes may be queued on a bulk connection before reading pauses.
    private static let bulkQueueBytes = 1 << 20

    /// Changes `Snapshots.migrationBytesPerSecond`, the rate limit for moving replicas.
    ///
    /// - Throws: `configuration` if the rate is below half of `chunkSizeBytes`.
    package mutating func limitMigrations(bytesPerSecond: Int) throws(KraftError) {
        try limits.checkMigrations(bytesPerSecond: bytesPerSecond)
        snapshots.serves.limitMigrations(bytesPerSecond: bytesPerSecond)
    }

    /// Queues a peer's request for a part, or answers that the snapshot is gone or this node is
    /// busy.
    mutating func onFetch(_ index: Int, _ fetch: NodeMessage.Fetch, now: Instant) {
        let node = links.peers[index].node
        guard let reference = heldSnapshot(fetch.name), fetch.count > 0,
            fetch.count <= Engine.chunkLimit,
            fetch.offset + UInt64(fetch.count) <= reference.byteCount
        else { return sendFetchEnd(fetch.name, .gone, to: index) }
        let number = transfer(of: reference, to: node, now: now)
        guard let number else { return sendFetchEnd(fetch.name, .busy, to: index) }
        let part = SnapshotServe.Part(offset: fetch.offset, count: Int(fetch.count))
        guard snapshots.serves[number].request(part, now: now) else { return }
        if let slot = groups.slot(of: fetch.name.group) {
            groups[slot].raft.snapshotMoves(to: node, now: now)
        }
        continueServing(now: now)
    }

    /// The number of the transfer to a node; starts one if there is none. Transfers to unreachable
    /// nodes are ended to make room. Nil if there are too many others.
    private mutating func transfer(
        of reference: SnapshotReference, to node: NodeID, now: Instant
    ) -> Int? {
        let slot = groups.slot(of: reference.name.group)
        // A snapshot that has been replaced isn't throttled as a migration, because its file and
        // the log after it will soon be removed.
        let isMigration =
            slot.map {
                groups[$0].snapshot == reference
                    && groups[$0].isMigrating(to: node, alive: aliveMembers(of: $0))
            } ?? false
        let limit = limits.serveLimit
        let known = snapshots.serves.number(
            of: reference, to: node, isMigration: isMigration, limit: limit, now: now)
        if let known { return known }
        let lost = snapshots.serves.indices.first {
            !links.peers.isReady(snapshots.serves[$0].node)
        }
        guard let lost else { return nil }
        endServes(to: snapshots.serves[lost].node, now: now)
        return snapshots.serves.number(
            of: reference, to: node, isMigration: isMigration, limit: limit, now: now)
    }

    /// A snapshot on this node that others may fetch.
    private func heldSnapshot(_ name: SnapshotName) -> SnapshotReference? {
        if let old = snapshots.retired.find(name) { return old }
        guard let slot = groups.slot(of: name.group), let newest = groups[slot].snapshot,
            newest.name == name
        else { return nil }
        return newest
    }

    /// Reads the requested parts, as far as the rate limit and the connections allow.
    mutating func continueServing(now: Instant) {
        guard !isFenced else { return }
        var isBlocked = false
        while !isBlocked {
            isBlocked = true
            for number in snapshots.serves.inTurn
            where now >= snapshots.serves.nextRead(for: number) {
                if readNext(number, now: now) { isBlocked = false }
            }
        }
        updateNodeDeadline()
    }

    /// False if this transfer must wait for something other than the rate limit.
    private mutating func readNext(_ number: Int, now: Instant) -> Bool {
        guard snapshots.serves[number].wantsRead,
            let index = links.peers.readyPosition(of: snapshots.serves[number].node)
        else { return false }
        guard links.peers[index].bulk.isReady else {
            openBulk(index, now: now)
            return false
        }
        guard links.peers[index].bulk.queuedBytes < Engine.bulkQueueBytes else { return false }
        let read = snapshots.serves[number].beginRead(snapshots.nextID())
        snapshots.serves.spend(
            read.count, for: number, perSecond: limits.bytesPerSecond, now: now)
        effects.snapshotReads.append(read)
        return true
    }

    /// The driver has read a part. Sends it, if the bulk connection is still there.
    mutating func snapshotRead(
        _ id: SnapshotRead.ID, _ bytes: UnsafeRawBufferPointer, now: Instant
    ) {
        guard !isFenced, let number = snapshots.serves.number(reading: id),
            let part = snapshots.serves[number].reading?.part
        else { return }
        guard bytes.count == part.count else {
            return snapshotReadFailed(id, reason: "the file was truncated", now: now)
        }
        let isDone = snapshots.serves[number].readEnded()
        if let index = links.peers.position(of: snapshots.serves[number].node),
            links.peers[index].bulk.isReady
        {
            counters.snapshotBytesSent += UInt64(bytes.count)
            let size = 1 + NodeMessage.Fetch.nameSize + 8 + 4 + bytes.count
            var out = FieldWriter(links.peers.reserveBulk(size, to: index), .chunk)
            out.put(snapshots.serves[number].reference.name)
            out.put(part.offset)
            out.put(UInt32(bytes.count))
            out.put(bytes)
        }
        if isDone { snapshots.serves.complete(number) }
        continueServing(now: now)
    }

    /// The file has changed or can't be read. The state is still in memory, so take a new snapshot.
    mutating func snapshotReadFailed(_ id: SnapshotRead.ID, reason: String, now: Instant) {
        guard !isFenced, let number = snapshots.serves.number(reading: id) else { return }
        let serve = snapshots.serves.remove(number)
        if let index = links.peers.readyPosition(of: serve.node) {
            sendFetchEnd(serve.reference.name, .gone, to: index)
        }
        retakeSnapshot(serve.reference.name, reason: reason)
        continueServing(now: now)
    }

    private mutating func retakeSnapshot(_ name: SnapshotName, reason: String) {
        guard let slot = groups.slot(of: name.group), groups[slot].snapshot?.name == name else {
            return
        }
        rare.snapshotsRenewed += 1
        effects.notices.append(.snapshotFailed(slot: slot, reason: reason))
        groups[slot].requireFreshSnapshot()
        considerCapture(slot)
        touch(slot)
    }

    /// The node that fetched the snapshot found it damaged.
    mutating func onDamagedSnapshot(_ index: Int, _ name: SnapshotName) {
        // There is no transfer any more if the damage was in the last part.
        _ = snapshots.serves.remove(name, to: links.peers[index].node)
        retakeSnapshot(name, reason: "node \(links.peers[index].node) found the snapshot damaged")
    }

    mutating func sendFetchEnd(
        _ name: SnapshotName, _ reason: NodeMessage.FetchEnd.Reason, to index: Int
    ) {
        var out = FieldWriter(reserve(NodeMessage.FetchEnd.size, to: index), .fetchEnd)
        out.put(name)
        out.put(reason.rawValue)
    }

    /// The node no longer fetches this snapshot, or fetches none at all. Until they time out, its
    /// transfers would keep other nodes waiting.
    mutating func endServes(to node: NodeID, of name: SnapshotName? = nil, now: Instant) {
        guard snapshots.serves.remove(name, to: node) else { return }
        removeRetired(now: now)
        continueServing(now: now)
    }

    /// Parts requested on a lost connection will be requested again.
    mutating func suspendServing(to node: NodeID) {
        for number in snapshots.serves.indices where snapshots.serves[number].node == node {
            snapshots.serves[number].disconnected()
        }
    }

    mutating func tickServes(now: Instant) {
        if snapshots.serves.expire(now: now) { removeRetired(now: now) }
        continueServing(now: now)
    }

    /// When the next transfer times out, or may read again under the rate limit.
    var serveDeadline: Instant {
        var deadline = Instant.never
        for number in snapshots.serves.indices {
            deadline = min(deadline, snapshots.serves[number].timeoutAt)
            guard snapshots.serves[number].wantsRead,
                let index = links.peers.position(of: snapshots.serves[number].node),
                links.peers[index].bulk.isReady,
                links.peers[index].bulk.queuedBytes < Engine.bulkQueueBytes
            else { continue }
            // Transfers that wait for anything other than the rate limit continue without a timer.
            deadline = min(deadline, snapshots.serves.nextRead(for: number))
        }
        return deadline
    }
}
