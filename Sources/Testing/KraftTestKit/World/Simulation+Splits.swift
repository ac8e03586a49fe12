import KraftEngine
import KraftRouting
import RaftCore

/// Requests that change which keys a group owns, and the code that applies them to state machines.
///
/// A *part* is a set of keys, and a group's *epoch* is the version of the part that it owns. A
/// split moves a part to a child group, whose name must be among the simulation's groups, without
/// voters. `give` moves a part to an existing group.
extension Simulation {
    /// Makes a group keep track of the keys that it owns.
    @discardableResult
    /// Records in a group's log which keys it owns. From then on, requests must name its epoch.
    public func own(
        _ part: KeyPart, by group: String, at epoch: Epoch = .first, on node: NodeID,
        timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        order(group, on: node, timeout) { engine, slot, token, now in
            engine.own(part, slot, at: epoch, token: token, deadline: now + timeout, now: now)
        }
    }

    /// Splits a group. `sessionOutcome(of:)` says what becomes of that.
    @discardableResult
    /// Splits `part` off a group into the group `child`. `sessionOutcome(of:)` has the outcome.
    public func split(
        _ group: String, off part: KeyPart, into child: String, at epoch: Epoch, on node: NodeID,
        timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        let name = groupNames[position(of: child)]
        note("\(group) is to be split, asked on node \(node)")
        return order(group, on: node, timeout) { engine, slot, token, now in
            engine.split(
                part, off: slot, into: name, at: epoch, token: token, deadline: now + timeout,
                now: now)
        }
    }

    /// Gives a part of a group's keys to another group. `sessionOutcome(of:)` says whether it was
    /// cut off; the rest happens by itself.
    ///
    /// The receiver takes the part only at `receiverEpoch`. Nil means the
    /// epoch that the node knows.
    @discardableResult
    public func give(
        _ part: KeyPart, of group: String, at epoch: Epoch, to receiver: String,
        at receiverEpoch: Epoch? = nil, on node: NodeID, timeout: Nanoseconds = .seconds(5)
    ) -> RequestID {
        note("\(group) is to give keys to \(receiver), asked on node \(node)")
        let name = groupNames[position(of: receiver)]
        let id = ([nodes[position(of: node)]] + nodes).compactMap { node in
            node.box.flatMap { box in box.engine.slot(of: name).map { box.engine.id(of: $0) } }
        }.first
        let known = receiverEpoch ?? owned(by: receiver, on: node)?.epoch ?? .first
        return order(group, on: node, timeout) { engine, slot, token, now in
            engine.give(
                part, of: slot, to: id ?? GroupID(0), at: known, from: epoch, token: token,
                deadline: now + timeout, now: now)
        }
    }

    /// Begins a request about a group's keys. `body` passes it to the engine.
    func order(
        _ group: String, on node: NodeID, _ timeout: Nanoseconds,
        _ body: (inout Engine, GroupSlot, RequestToken, Instant) -> Void
    ) -> RequestID {
        let node = nodes[position(of: node)]
        let token = begin(.keyRange, on: node, group: position(of: group), timeout: timeout)
        let index = Int(token) - 1
        guard let (box, replica) = usable(node, group: position(of: group)) else {
            end(index, .refused(.nodeStopped))
            return RequestID(index: index)
        }
        trace(node, 61, token)
        body(&box.engine, replica.slot, token, instant(node))
        touch(node)
        return RequestID(index: index)
    }

    /// The keys that a group owns and its epoch, as far as a node has applied its log. Nil if the
    /// group doesn't keep track of them or isn't open there.
    public func owned(by group: String, on node: NodeID) -> (part: KeyPart, epoch: Epoch)? {
        let node = nodes[position(of: node)]
        guard let (box, replica) = usable(node, group: position(of: group)) else { return nil }
        return box.engine.owned(replica.slot)
    }

    /// What all groups say about their keys on a running node.
    public func claims(on node: NodeID) -> [Claim] {
        groupNames.compactMap { name in
            owned(by: name.string, on: node).map {
                Claim(group: name, epoch: $0.epoch, part: $0.part)
            }
        }
    }

    // MARK: The driver's part

    /// The stand-in for a command's hash that `ApplyOracle` sees at a split.
    private static var splitCommand: UInt64 { 2 }

    /// The stand-in that it sees where keys move to or from another group.
    private static var exchangeCommand: UInt64 { 3 }

    /// Applies a split or a move of keys to a state machine. Returns the machine's next deadline.
    func divide(
        _ replica: Replica<Machine>, _ division: ApplyWork.Division, at index: LogIndex,
        _ node: SimulatedNode<Machine>, _ replies: inout ReplyBuffer
    ) -> GroupTime? {
        switch division {
        case .split(let parting): return split(replica, parting, at: index, node)
        case .exchange(let exchange):
            _ = checkApplied(index, Simulation.exchangeCommand, replica, node)
            if let box = (replica.machine as? AnyMachine)?.box {
                box.exchange(exchange, &replies)
            } else {
                replica.machine.exchange(exchange, replies: &replies)
            }
            trace(node, 63, index.rawValue)
            if case .unpack = exchange { oracles.times.excuse(replica.track) }
            compare(replica.machine, replica.track, at: index, node)
            return replica.machine.nextDeadline
        }
    }

    /// Checks that all replicas have the same state at this index.
    private func compare(
        _ machine: Machine, _ track: Int, at index: LogIndex, _ node: SimulatedNode<Machine>
    ) {
        let (wasCompared, finding) = oracles.applies.digest(
            track, node: node.id, index: index, digest: machine.digest())
        if wasCompared { pastCoverage.count(.digestsCompared) }
        report(finding)
    }

    /// Cuts the child's keys out of a state machine, and keeps them until the child is restored
    /// from them. Returns the machine's next deadline.
    private func split(
        _ replica: Replica<Machine>, _ parting: ApplyWork.Parting, at index: LogIndex,
        _ node: SimulatedNode<Machine>
    ) -> GroupTime? {
        let isNew = checkApplied(index, Simulation.splitCommand, replica, node)
        let child = oracles.track(of: parting.child)
        if isNew { oracles.split(replica.track, off: child, at: index) }
        let part = replica.machine.cut(off: parting.part)
        for half in [replica.machine, part] {
            (half as? AnyMachine)?.box.forgetLinks(partedBy: parting)
        }
        if let name = parting.name { node.parts.append((name, part)) }
        trace(node, 62, index.rawValue)
        compare(replica.machine, replica.track, at: index, node)
        compare(part, child, at: index, node)
        return replica.machine.nextDeadline
    }
}
