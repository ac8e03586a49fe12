/// Passes membership changes to the engine, and opens or forgets the replicas that they add or
/// remove.
///
/// Changes of the roster, the list of the cluster's nodes, pass through here too. `KraftMultiRaft`
/// calls these methods on the loop. Each `call` is a waiting caller, which the engine's completion
/// resumes. The engine runs the protocol itself.
extension NodeDriver {
    /// How many changes `begunChanges` remembers.
    private static let begunLimit = 1_024

    /// Begins a change of a group's members. `call` ends with the change's id.
    func changeMembers(
        _ name: GroupName, _ change: MembershipChange, deadline: Instant, call: ChangeCall
    ) {
        guard isServing else { return call.fail(.notRunning(name)) }
        guard let slot = engine.slot(of: name) else { return call.fail(.noSuchGroup(name)) }
        guard let token = calls.add(call) else { return call.fail(.tooManyCalls(name)) }
        noteInput()
        call.whenBegun = { [self] change in
            begunChanges.append(change)
            if begunChanges.count > NodeDriver.begunLimit { begunChanges.removeFirst() }
        }
        call.rejection = { [self] in
            engine.slot(of: name).flatMap { engine.rejection(to: change, in: $0) }
        }
        engine.changeMembers(slot, change, token: token, deadline: deadline, now: now)
    }

    /// Gives up a change that waits for new members.
    func cancel(_ change: ChangeID) throws(KraftError) {
        guard isServing else { throw .notRunning(change.group) }
        guard let slot = engine.slot(of: change.group) else { throw .noSuchGroup(change.group) }
        noteInput()
        guard engine.giveUp(change.position, in: slot, now: now) else {
            throw KraftError(
                .conflict, "only a change whose new members are catching up can be cancelled",
                group: change.group)
        }
    }

    /// The status of a change; nil if this node knows nothing about it.
    func status(of change: ChangeID) -> ChangeStatus? {
        guard let slot = engine.slot(of: change.group) else {
            return engine.state(of: change.position, inFormer: change.group).map {
                ChangeStatus(id: change, state: $0, group: nil)
            }
        }
        let group = engine.status(of: slot)
        var status = ChangeStatus(
            id: change, state: engine.state(of: change.position, in: slot), group: group)
        if status.state == .running {
            status.waitsFor = engine.awaited(by: change.position, in: slot)
            let sent = group.replicas.filter { $0.kind == .learner }.compactMap(\.snapshot)
            if !sent.isEmpty {
                status.moved = MovedBytes(
                    sent.reduce(0) { $0 + $1.count }, of: sent.reduce(0) { $0 + $1.total })
            }
        }
        return status
    }

    /// The changes that were begun through this node, then others known to the replicas here.
    var changes: [ChangeStatus] {
        var ids = begunChanges
        for group in groupStatuses {
            for position in [group.finishedChange?.change, group.change].compactMap({ $0 }) {
                let id = ChangeID(group: group.name, position: position)
                if !ids.contains(id) { ids.append(id) }
            }
        }
        return ids.compactMap { status(of: $0) }
    }

    func join(_ node: NodeID, address: String, call: DoneCall) {
        changeRoster(call) { token throws(KraftError) in
            try engine.join(node, address: address, token: token, now: now)
        }
    }

    func readmit(_ node: NodeID, _ unknownPeer: UnknownPeer, call: DoneCall) {
        changeRoster(call) { token throws(KraftError) in
            try engine.readmit(
                node, address: unknownPeer.address, store: unknownPeer.store, token: token, now: now
            )
        }
    }

    func leave(_ node: NodeID, call: DoneCall) {
        changeRoster(call) { token throws(KraftError) in
            try engine.leave(node, token: token, now: now)
        }
    }

    func setInfo(_ info: String) throws(KraftError) {
        noteInput()
        try engine.setInfo(info)
    }

    /// Registers the call, and lets `body` pass the change of the roster to the engine.
    private func changeRoster(_ call: DoneCall, _ body: (RequestToken) throws(KraftError) -> Void) {
        guard isServing else { return call.fail(.notRunning()) }
        guard let token = calls.add(call) else {
            return call.fail(KraftError(.overloaded, "too many requests are under way"))
        }
        noteInput()
        do throws(KraftError) { try body(token) } catch {
            _ = calls.take(token)
            call.fail(error)
        }
    }

    // MARK: Notices from the engine

    /// Opens the replica of a group to which a leader has added this node. Does nothing if no
    /// `MachineProvider` knows the group.
    func openInvited(_ slot: GroupSlot, _ name: GroupName) {
        let isOpen = groups.indices.contains(slot.rawValue) && groups[slot.rawValue] != nil
        guard !isOpen, engine.slot(of: name) == slot, isServing,
            let box = machines.firstBox(for: name)
        else { return }
        openGroup(
            name, voters: [], options: GroupOptions(), box: box, call: OpeningCall(group: name))
    }

    /// Releases the name, state machine and folder of a group that was removed from this node. Its
    /// slot and its name may already belong to another group, so the ids are compared.
    func forget(_ slot: GroupSlot, _ name: GroupName, _ id: GroupID) {
        releaseIfGone(name)
        states.leftovers.append(name)
        if groups.indices.contains(slot.rawValue), groups[slot.rawValue]?.id == id {
            dropMachine(of: slot)
            stopOpening(name, in: slot)
        }
        if let entry = registry.find(name), entry.id == id, entry.slot == slot {
            registry.remove(name)
        }
    }

    func reportMembers(_ slot: GroupSlot) {
        guard groups.indices.contains(slot.rawValue), let name = groups[slot.rawValue]?.name
        else { return }
        logger.info("members changed", metadata: ["group": "\(name)"])
        hub.publish(.membersChanged(group: name))
    }
}

/// A request to change members; ends with the change's id.
final class ChangeCall: WaitingCall<Result<ChangeID, KraftError>>, @unchecked Sendable {
    private let name: GroupName
    var whenBegun: (ChangeID) -> Void = { _ in }
    /// Returns why the change would leave the group unable to work; nil if it wouldn't.
    var rejection: () -> String? = { nil }

    init(group: GroupName) {
        name = group
        super.init(group: group)
    }

    override func value(for error: KraftError) -> Result<ChangeID, KraftError> { .failure(error) }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        if case .refused(.conflict, _) = outcome, let rejection = rejection() {
            return fail(KraftError(.conflict, rejection, group: name))
        }
        if let error = error(for: outcome) { return fail(error) }
        var reader = ByteReader(reply)
        guard let term = try? reader.read(UInt64.self), let index = try? reader.read(UInt64.self)
        else { preconditionFailure("a change began without an id") }
        let change = ChangeID(
            group: name, position: .init(index: LogIndex(index), term: Term(term)))
        whenBegun(change)
        resume(.success(change))
    }
}
