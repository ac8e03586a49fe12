import KraftRouting
import RaftCore

/// The follower's side of a snapshot transfer. `Engine+Serve` is the sender's side.
///
/// A leader doesn't push a snapshot. It sends an *offer* that names the file, and the follower
/// pulls the file in parts, so that the follower's own limits apply. The parts travel over a
/// separate *bulk* connection, so that Raft messages never wait behind them.
///
/// Each part is checked when it arrives, and the driver writes it to a file. The file gets its name
/// only when it is complete and valid. Then `install` replaces the replica's state. A `number` here
/// is the index of a `SnapshotFetch` in `snapshots.fetches`.
extension Engine {
    private var limits: EngineConfiguration.Snapshots { configuration.snapshots }

    // MARK: Offers

    /// Queues a fetch for an offered snapshot, or redirects the group's running fetch to the
    /// sender.
    mutating func onOffer(
        _ slot: GroupSlot, _ offer: Message.Snapshot, _ reference: SnapshotReference?,
        from node: NodeID,
        now: Instant
    ) {
        rare.offersReceived += 1
        if groups[slot].isWitness {
            return installWitness(slot, offer, now: now)
        }
        // A split on this node is about to give the replica its first state, or a group that was
        // split off this one still needs its log. The leader will make another offer.
        if pendingSplits.isUnderWay(groups[slot].id) || keepsForChild(slot) { return }
        // Fetching an unusable snapshot again wouldn't help, and a stub holds no data.
        guard let reference, reference.name != groups[slot].unusable, !reference.name.isStub
        else { return }
        groups[slot].snapshotOffered(reference, by: node)
        guard let number = snapshots.fetches.number(of: slot, groups[slot].serial) else {
            snapshots.fetches.add(slot, isVoter: isVoter(in: slot))
            return startFetches(now: now)
        }
        let (fetched, source) = (
            snapshots.fetches[number].reference, snapshots.fetches[number].source
        )
        if fetched == reference, source != node {
            endAtSource(snapshots.fetches[number])
            snapshots.fetches[number].resume(from: node)
            continueFetch(number, now: now)
        } else if fetched != reference, !links.peers.isReady(source) {
            abandon(number, reason: "node \(source) can't be reached", now: now)
            startFetches(now: now)
        }
        // Otherwise the current fetch is newer than this replica's state, so let it finish.
    }

    func isFetching(_ slot: GroupSlot) -> Bool {
        snapshots.fetches.number(of: slot, groups[slot].serial) != nil
    }

    private func isVoter(in slot: GroupSlot) -> Bool {
        let membership = groups[slot].raft.membership
        return membership.position(of: configuration.node).map { membership.isVoter($0) } ?? false
    }

    mutating func startFetches(now: Instant) {
        while let slot = snapshots.fetches.next(limit: limits.installLimit) {
            guard let offer = groups[slot].offer else { continue }
            groups[slot].forgetOffer()
            let name = offer.reference.name
            // While the offer was waiting, the log may have caught up. Or the last file of this
            // name may not have been removed yet.
            guard name.position.index > groups[slot].raft.commitIndex, groups[slot].mayInstall,
                !snapshots.fetches.uses(name)
            else { continue }
            rare.fetchesBegun += 1
            let number = snapshots.fetches.begin(
                SnapshotFetch(
                    slot: slot, serial: groups[slot].serial, offer,
                    partSizeBytes: limits.chunkSizeBytes,
                    now: now))
            continueFetch(number, now: now)
        }
        updateNodeDeadline()
    }

    // MARK: Requesting

    private mutating func continueFetch(_ number: Int, now: Instant) {
        guard snapshots.fetches[number].mayRequest(now: now),
            let index = links.peers.readyPosition(of: snapshots.fetches[number].source)
        else { return }
        if !links.peers[index].bulk.isReady {
            openBulk(index, now: now)
            // If the other side has to dial, the request makes it do so.
            guard configuration.node > links.peers[index].node else { return }
        }
        while let (offset, count) = snapshots.fetches[number].nextRequest() {
            var out = FieldWriter(reserve(NodeMessage.Fetch.size, to: index), .fetch)
            out.put(snapshots.fetches[number].reference.name)
            out.put(offset)
            out.put(UInt32(count))
        }
    }

    /// Parts requested on a lost connection are requested again on the next one.
    mutating func suspendFetches(from node: NodeID, now: Instant) {
        for number in snapshots.fetches.indices where snapshots.fetches[number].source == node {
            if snapshots.fetches[number].disconnected(now: now) { rare.fetchesResumed += 1 }
        }
    }

    mutating func resumeFetches(from node: NodeID, now: Instant) {
        for number in snapshots.fetches.indices where snapshots.fetches[number].source == node {
            continueFetch(number, now: now)
        }
    }

    // MARK: Receiving

    /// Checks a part that has arrived from the peer at `index`, and queues it for the disk.
    mutating func onChunk(
        _ index: Int, _ name: SnapshotName, _ offset: UInt64, _ bytes: UnsafeRawBufferPointer,
        now: Instant
    ) {
        let node = links.peers[index].node
        guard let number = snapshots.fetches.number(of: name, from: node),
            snapshots.fetches[number].expects(offset, count: bytes.count)
        else { return }
        counters.snapshotBytesReceived += UInt64(bytes.count)
        do throws(SnapshotDecoder.Damage) {
            if let state = try snapshots.fetches[number].check(bytes) {
                let decoded = try engineState(state, of: name)
                snapshots.fetches[number].note(decoded)
            }
        } catch {
            if error.isOfAnotherVersion {
                let (slot, serial) = (
                    snapshots.fetches[number].slot, snapshots.fetches[number].serial
                )
                if groups.holds(slot, serial) { groups[slot].noteUnusableSnapshot(name) }
            } else {
                rare.fetchesDamaged += 1
                sendFetchEnd(name, .damaged, to: index)
            }
            return abandon(number, reason: "node \(node) has it \(error)", now: now)
        }
        snapshots.fetches[number].take(bytes, now: now)
        continueWriting(number)
    }

    /// The engine's own state in a snapshot, if it belongs to the group in the snapshot's name.
    func engineState(
        _ bytes: [UInt8], of name: SnapshotName
    ) throws(SnapshotDecoder.Damage) -> EngineState {
        let state = try? bytes.withUnsafeBytes {
            try EngineState.decode($0, at: name.position)
        }
        guard let state, let slot = groups.slot(of: name.group), groups[slot].name == state.name,
            groups[slot].incarnation == state.incarnation
        else {
            // The checksums are valid, so another version of this program must have written it.
            var damage = EngineState.rejection(to: bytes)
            damage.isOfAnotherVersion = true
            throw damage
        }
        return state
    }

    private mutating func continueWriting(_ number: Int) {
        guard snapshots.fetches[number].hasWrite else { return }
        effects.snapshotWrites.append(snapshots.fetches[number].beginWrite(snapshots.nextID()))
    }

    /// The driver has written a part. Installs the snapshot if that was the last part.
    mutating func snapshotWritten(_ id: SnapshotWrite.ID, now: Instant) {
        guard !isFenced, let number = snapshots.fetches.number(writing: id) else { return }
        snapshots.fetches[number].writeEnded()
        guard !snapshots.fetches[number].isAbandoned else { return endFetch(number, now: now) }
        guard let state = snapshots.fetches[number].wrote(now: now) else {
            continueWriting(number)
            continueFetch(number, now: now)
            return
        }
        let fetch = snapshots.fetches.remove(number)
        if groups.holds(fetch.slot, fetch.serial) {
            groups[fetch.slot].forgetOffer()
            install(fetch.slot, fetch.reference, state, now: now)
        } else {
            release(fetch.reference.name)
        }
        startFetches(now: now)
    }

    mutating func snapshotWriteFailed(_ id: SnapshotWrite.ID, reason: String, now: Instant) {
        guard !isFenced, let number = snapshots.fetches.number(writing: id) else { return }
        snapshots.fetches[number].writeEnded()
        abandon(number, reason: reason, now: now)
    }

    // MARK: Giving up

    /// Handles a peer's message that ends or delays a transfer, in either direction.
    mutating func onFetchEnd(_ index: Int, _ end: NodeMessage.FetchEnd, now: Instant) {
        if end.reason == .damaged { return onDamagedSnapshot(index, end.name) }
        let node = links.peers[index].node
        guard let number = snapshots.fetches.number(of: end.name, from: node) else {
            return endServes(to: node, of: end.name, now: now)
        }
        if end.reason == .gone {
            return abandon(number, reason: "the sender no longer has it", now: now)
        }
        // The sender is busy with other transfers, so retry in 250 to 500 ms.
        rare.fetchesHeldBack += 1
        let pause = Nanoseconds(250_000_000 + dice.next() % 250_000_000)
        snapshots.fetches[number].postpone(pause, now: now)
        updateNodeDeadline()
    }

    /// Gives up a fetch, and queues a newer offer if there is one. Otherwise the leader will make
    /// another offer.
    private mutating func abandon(_ number: Int, reason: String, now: Instant) {
        snapshots.fetches[number].abandon()
        let fetch = snapshots.fetches[number]
        endAtSource(fetch)
        if groups.holds(fetch.slot, fetch.serial) {
            rare.fetchesAbandoned += 1
            effects.notices.append(
                .snapshotFailed(slot: fetch.slot, reason: reason))
            if let offer = groups[fetch.slot].offer, offer.reference != fetch.reference {
                snapshots.fetches.add(fetch.slot, isVoter: isVoter(in: fetch.slot))
            } else {
                groups[fetch.slot].forgetOffer()
            }
        }
        if fetch.writing == nil { endFetch(number, now: now) }
    }

    /// Tells the node that sent the snapshot, so that it can serve others instead.
    private mutating func endAtSource(_ fetch: SnapshotFetch) {
        guard let index = links.peers.readyPosition(of: fetch.source) else { return }
        sendFetchEnd(fetch.reference.name, .gone, to: index)
    }

    /// Called when nothing more will be written to the file.
    private mutating func endFetch(_ number: Int, now: Instant) {
        release(snapshots.fetches.remove(number).reference.name)
        startFetches(now: now)
    }

    /// The group was removed from this node.
    mutating func dropFetches(of slot: GroupSlot, now: Instant) {
        groups[slot].forgetOffer()
        while let number = snapshots.fetches.number(of: slot, groups[slot].serial) {
            abandon(number, reason: "the group is gone", now: now)
        }
    }

    /// Requests overdue parts again, and abandons the fetches that are obsolete or have timed out.
    mutating func tickFetches(now: Instant) {
        var number = 0
        while number < snapshots.fetches.indices.count {
            let fetch = snapshots.fetches[number]
            guard !fetch.isAbandoned, now >= fetch.nextCheck else {
                number += 1
                continue
            }
            let isObsolete =
                !groups.holds(fetch.slot, fetch.serial)
                || groups[fetch.slot].raft.commitIndex >= fetch.reference.name.position.index
            if isObsolete || fetch.isTimedOut(now: now) {
                let count = snapshots.fetches.indices.count
                let reason: String =
                    isObsolete ? "it is no longer needed" : "no data has arrived for too long"
                abandon(number, reason: reason, now: now)
                if snapshots.fetches.indices.count == count { number += 1 }
                continue
            }
            snapshots.fetches[number].retryOverdue(now: now)
            continueFetch(number, now: now)
            number += 1
        }
    }
}
