import KraftEngine
import RaftCore

/// Byte streams between nodes. Delivery is in order, and nothing is lost while a connection lives.
/// Bytes that are held back by a cut link arrive after the cut, unless the connection is reset.
///
/// This is the simulator's TCP. `Simulation+Nodes.swift` calls `connect`, `send` and `close` for an
/// engine's effects, and the event loop calls `dial`, `readable` and `closeNotice`. Throughout,
/// `index` is a position in `connections`, and `side` is 0 for the dialler and 1 for the acceptor.
/// An end `isKnown` while its engine still uses it.
extension Simulation {
    /// The delay before something that waits for a cut link or a paused node is tried again.
    private var pollDelay: UInt64 { networkRandom.number(in: 10_000_000...50_000_000) }

    private func link(from: Int, to: Int) -> SimulatedLink { links[from * nodeCount + to] }

    private func isCut(between a: Int, and b: Int) -> Bool {
        link(from: a, to: b).isCut || link(from: b, to: a).isCut
    }

    func delay(from: Int, to: Int) -> UInt64 {
        var delay = networkRandom.number(in: options.network.delay)
        if networkRandom.chance(options.network.spikePermille) {
            pastCoverage.count(.latencySpikes)
            delay *= networkRandom.number(in: UInt64(10)...100)
        }
        return delay + link(from: from, to: to).extraDelay
    }

    // MARK: Dialling

    func connect(_ node: SimulatedNode<Machine>, id: ConnectionID, address: String) {
        trace(node, 20, id.rawValue)
        guard let other = nodes.first(where: { "node-\($0.id)" == address }) else {
            report((.interface, "node \(node.id) dials \(address), which it wasn't told"))
            return
        }
        let ends = [node, other].map { node in
            SimulatedConnection.End(
                node: node.position, bootEpoch: node.bootEpoch, id: id, isKnown: false)
        }
        connections.append(
            SimulatedConnection(
                ends: ends, dialDeadline: time + options.network.connectTimeout.rawValue))
        let index = connections.count - 1
        connections[index].ends[0].isKnown = true
        node.connections.append((id, index, 0))
        schedule(.dial(connection: index), after: delay(from: node.position, to: other.position))
    }

    /// A connection request reaches its target. It is accepted, refused, or retried until its
    /// deadline while the target is unreachable.
    func dial(_ index: Int) {
        let (dialler, target) = (connections[index].ends[0], nodes[connections[index].ends[1].node])
        guard dialler.isKnown, connections[index].state == .dialling else { return }
        guard !isCut(between: dialler.node, and: target.position), target.hasPower else {
            if time >= connections[index].dialDeadline {
                die(index)
            } else {
                schedule(.dial(connection: index), after: pollDelay)
            }
            return
        }
        guard target.isUp, !networkRandom.chance(options.network.refusePermille) else {
            pastCoverage.count(.connectionsRefused)
            die(index)
            return
        }
        guard !answerWithOldBytes(index) else { return }
        let isOverOld = connections[..<index].contains { old in
            (old.state == .open || old.state == .dying)
                && old.ends.allSatisfy { $0.node == dialler.node || $0.node == target.position }
                && old.streams.contains { $0.bytesInFlight > 0 }
        }
        if isOverOld { pastCoverage.count(.redialsOverOldBytes) }
        connections[index].state = .open
        connections[index].wasOpen = true
        connections[index].ends[1] = SimulatedConnection.End(
            node: target.position, bootEpoch: target.bootEpoch,
            id: ConnectionID(rawValue: target.nextInboundID), isKnown: true)
        target.connections.append((connections[index].ends[1].id, index, 1))
        // Inbound connections have odd ids. The engine gives even ones to outbound connections.
        target.nextInboundID += 2
        deliver(.accepted(connection: index), to: target, bootEpoch: target.bootEpoch)
        let delay = delay(from: target.position, to: dialler.node)
        // No bytes may reach the dialler before it learns that it is connected.
        connections[index].streams[1].lastArrival = time + delay
        schedule(
            .node(.connected(connection: index), node: dialler.node, bootEpoch: dialler.bootEpoch),
            after: delay)
    }

    func accept(_ index: Int, _ node: SimulatedNode<Machine>) {
        guard connections[index].ends[1].isKnown, let box = node.box else { return }
        box.engine.step(.accepted(connections[index].ends[1].id), now: instant(node))
    }

    // MARK: Sending

    func send(_ node: SimulatedNode<Machine>, id: ConnectionID, block: Block) {
        let hash = TraceHash.of(block.bytes)
        trace(node, 21, hash)
        pastCoverage.count(.messagesSent)
        guard let (_, index, side) = node.connections.first(where: { $0.id == id }) else {
            guard !node.closedInTurn.contains(id) else { return }
            report((.interface, "node \(node.id) sends to connection \(id.rawValue): not its own"))
            return
        }
        detail(
            """
            node \(node.id) sends \(block.count) bytes to node \
            \(connections[index].ends[1 - side].node + 1)
            """)
        if connections[index].state == .open, connections[index].ends[side].queue.isEmpty,
            hasRoom(index, side: side)
        {
            transmit(block, from: node, index, side: side)
        } else {
            connections[index].ends[side].queue.append((block, hash))
            pump(index, side: side)
        }
    }

    private func hasRoom(_ index: Int, side: Int) -> Bool {
        connections[index].streams[side].bytesInFlight < options.network.socketBufferBytes
    }

    /// The operating system takes a block, and soon tells the sender.
    private func transmit(
        _ block: Block, from node: SimulatedNode<Machine>, _ index: Int, side: Int
    ) {
        launch(block.bytes, index, side: side)
        let event = NodeEvent.sent(connection: index, side: side, byteCount: block.count)
        schedule(
            .node(event, node: node.position, bootEpoch: node.bootEpoch),
            after: networkRandom.number(in: 1_000...50_000))
    }

    /// Moves queued blocks into the stream while the socket buffer has room. Ends the stream if
    /// this side is closing and nothing is left.
    private func pump(_ index: Int, side: Int) {
        if connections[index].state == .dead || connections[index].state == .dying {
            // The connection was reset, and this end learns of it because it sends.
            connections[index].ends[side].queue.removeAll()
            if connections[index].ends[side].isKnown {
                schedule(.closeNotice(connection: index, side: side), after: pollDelay)
            }
            return
        }
        guard connections[index].state == .open else { return }
        while !connections[index].ends[side].queue.isEmpty, hasRoom(index, side: side) {
            let node = nodes[connections[index].ends[side].node]
            let (block, hash) = connections[index].ends[side].queue.removeFirst()
            guard TraceHash.of(block.bytes) == hash else {
                report((.interface, "node \(node.id) changed a block that it had sent"))
                return
            }
            transmit(block, from: node, index, side: side)
        }
        if connections[index].ends[side].isClosing, connections[index].ends[side].queue.isEmpty {
            connections[index].ends[side].isClosing = false
            launchEnd(index, side: side)
        }
    }

    /// Sends bytes in portions, as a network would split them.
    func launch(_ bytes: UnsafeRawBufferPointer, _ index: Int, side: Int) {
        let room = options.network.keptBytes - connections[index].kept[side].count
        if room > 0 {
            connections[index].kept[side] += UnsafeRawBufferPointer(rebasing: bytes.prefix(room))
        }
        var start = 0
        while start < bytes.count {
            let rest = bytes.count - start
            let size =
                switch options.network.portions {
                case .whole: rest
                case .mixed: networkRandom.chance(600) ? rest : 1 + networkRandom.below(rest)
                case .tiny: max(rest / 16, 1 + networkRandom.below(min(rest, 64)))
                }
            launch(portion: .init(rebasing: bytes[start..<start + size]), index, side)
            start += size
        }
    }

    /// Ends a stream after all bytes that were sent on it.
    func launchEnd(_ index: Int, side: Int) {
        launch(portion: UnsafeRawBufferPointer(start: nil, count: 0), index, side)
    }

    private func launch(portion: UnsafeRawBufferPointer, _ index: Int, _ side: Int) {
        let (from, to): (Int, Int) = connections[index].nodes(ofStream: side)
        let earliest: UInt64 = time + delay(from: from, to: to)
        let arrival: UInt64 = connections[index].streams[side].append(
            portion, sent: time, earliest: earliest)
        queue.add(.readable(connection: index, stream: side, isPoll: false), at: arrival)
    }

    // MARK: Receiving

    /// Delivers the bytes of a stream that have arrived, or retries later if the receiver can't
    /// read.
    func readable(_ index: Int, stream side: Int, isPoll: Bool) {
        if isPoll { connections[index].streams[side].isPolling = false }
        guard connections[index].state != .dead, !connections[index].streams[side].isEmpty else {
            return
        }
        // Bytes that arrive while a slow reader waits are read with the rest.
        guard isPoll || !connections[index].streams[side].isPolling else { return }
        let (sender, receiver) = (connections[index].ends[side], connections[index].ends[1 - side])
        let node = nodes[receiver.node]
        let mustWait =
            link(from: sender.node, to: receiver.node).isCut || !node.hasPower || node.isPaused
        guard !mustWait else {
            poll(index, side)
            return
        }
        let limit = link(from: sender.node, to: receiver.node).readLimitBytes
        let (bytes, isEnd) = take(from: index, side, limit: limit)
        guard !bytes.isEmpty || isEnd else { return }
        if bytes.count >= limit { poll(index, side) }
        guard receiver.isKnown else {
            // Nobody reads there any more, so the sender gets a reset.
            if connections[index].isAnsweredWithOldBytes { return }
            if !bytes.isEmpty { pastCoverage.count(.bytesForNobody) }
            if !isEnd { die(index) }
            return
        }
        if !bytes.isEmpty { receive(bytes, index, side: 1 - side) }
        if isEnd {
            deliver(
                .closed(connection: index, side: 1 - side), to: node, bootEpoch: receiver.bootEpoch)
        }
        if sender.isKnown || sender.isClosing { pump(index, side: side) }
    }

    /// Checks a stream again after a while.
    private func poll(_ index: Int, _ side: Int) {
        guard !connections[index].streams[side].isPolling else { return }
        connections[index].streams[side].isPolling = true
        schedule(.readable(connection: index, stream: side, isPoll: true), after: pollDelay)
    }

    /// Takes the bytes of a stream that have arrived, up to a limit.
    private func take(
        from index: Int, _ side: Int, limit: Int
    ) -> (bytes: ArraySlice<UInt8>, isEnd: Bool) {
        let (bytes, isEnd, lateCount) = connections[index].streams[side].take(
            arrivedBy: time, limit: limit, lateAfter: 2 * options.timing.electionTimeout.rawValue)
        if lateCount > 0 { pastCoverage.count(.bytesVeryLate, lateCount) }
        return (bytes, isEnd)
    }

    private func receive(_ bytes: ArraySlice<UInt8>, _ index: Int, side: Int) {
        let id: ConnectionID = connections[index].ends[side].id
        let node = nodes[connections[index].ends[side].node]
        guard let box = node.box else { return }
        trace(node, 22, UInt64(bytes.count))
        bytes.withUnsafeBytes { box.engine.step(.received(id, $0), now: instant(node)) }
        touch(node)
    }

    // MARK: Ending

    /// Closes a connection for the engine, after everything that it has sent.
    func close(_ node: SimulatedNode<Machine>, id: ConnectionID) {
        trace(node, 23, id.rawValue)
        guard let (_, index, side) = node.connections.first(where: { $0.id == id }) else { return }
        forget(index, side: side)
        guard connections[index].state == .open else {
            connections[index].state = .dead
            return
        }
        connections[index].ends[side].isClosing = true
        pump(index, side: side)
    }

    /// This end doesn't use the connection any more.
    func forget(_ index: Int, side: Int) {
        connections[index].ends[side].isKnown = false
        nodes[connections[index].ends[side].node].connections.removeAll { $0.connection == index }
    }

    /// Kills a connection. Bytes in flight are lost. Both ends learn of it sooner or later, the
    /// `untold` one only when it next sends something.
    func die(_ index: Int, untold: Int? = nil) {
        connections[index].state = .dead
        for side in 0...1 {
            let lost = connections[index].streams[side].truncate(keep: 0)
            if lost > 0 { pastCoverage.count(.bytesLostInFlight) }
            connections[index].ends[side].queue.removeAll()
            guard connections[index].ends[side].isKnown, side != untold else { continue }
            let ends = connections[index].ends
            schedule(
                .closeNotice(connection: index, side: side),
                after: delay(from: ends[1 - side].node, to: ends[side].node))
        }
    }

    /// Resets a connection at some byte. What was sent before it still arrives, then the reset.
    /// Each end learns of the reset when it has read that far, or when it sends something before
    /// that.
    func dieAtSomeByte(_ index: Int) {
        connections[index].state = .dying
        for side in 0...1 {
            let keep = networkRandom.below(connections[index].streams[side].bytesInFlight + 1)
            let lost = connections[index].streams[side].truncate(keepBytes: keep)
            if lost > 0 { pastCoverage.count(.bytesLostInFlight) }
            connections[index].ends[side].queue.removeAll()
            connections[index].ends[side].isClosing = false
            launchEnd(index, side: side)
        }
    }

    func closeNotice(_ index: Int, side: Int) {
        let (end, other) = (connections[index].ends[side], connections[index].ends[1 - side])
        guard end.isKnown else { return }
        // An end behind a cut link doesn't learn of it: the connection is half open. A dialler
        // gives up by itself.
        guard !connections[index].wasOpen || !link(from: other.node, to: end.node).isCut else {
            schedule(.closeNotice(connection: index, side: side), after: pollDelay)
            return
        }
        deliver(
            .closed(connection: index, side: side), to: nodes[end.node], bootEpoch: end.bootEpoch)
    }

    /// A process ended. `isSudden`: it lost power, so its peers aren't told.
    func dropConnections(of node: SimulatedNode<Machine>, isSudden: Bool) {
        for (_, index, side) in node.connections {
            connections[index].ends[side].isKnown = false
            connections[index].ends[side].queue.removeAll()
            guard connections[index].state == .open else {
                connections[index].state = .dead
                continue
            }
            _ = connections[index].streams[1 - side].truncate(keep: 0)
            let keep = networkRandom.below(connections[index].streams[side].portionsInFlight + 1)
            let lost = connections[index].streams[side].truncate(keep: keep)
            if lost > 0 { pastCoverage.count(.bytesLostInFlight) }
            if !isSudden {
                launchEnd(index, side: side)
            }
        }
        node.connections.removeAll()
    }
}
