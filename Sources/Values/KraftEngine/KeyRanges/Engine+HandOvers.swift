import KraftRouting
import RaftCore

/// A hand-over moves a part (a set of key ranges) with its data from one group, the giver, to
/// another, the receiver. The groups may be on different nodes. Each step is an "order": a log
/// entry with a `RangeOrder`. `Descriptor` has the rules, and `HandOvers` tracks the retries.
///
/// | log of | order | effect |
/// | --- | --- | --- |
/// | giver | `give` | the part is cut off, and nobody serves it |
/// | receiver | `piece`, … | the part's state is staged |
/// | receiver | `absorb` | the receiver owns the part |
/// | giver | `settle` | the giver forgets the part |
///
/// The giver's leader drives this. If the receiver can't take the part, the leader sends it
/// `decline`, and then the giver takes the part back. The part is never both absorbed and taken
/// back: `HandOverSearchTests` explores every order of events.
extension Engine {
    /// Gives a part of a group's keys to another group. Completes when the part is cut off. The
    /// rest happens in the background, until `status` no longer shows a hand-over. If the receiver
    /// couldn't take the part, the group owns it again.
    ///
    /// Refused with `staleRoute` if the group isn't at `epoch`; `badChange` if it doesn't own the
    /// part; `conflict` while it gives another part away or its last split isn't over.
    package mutating func give(
        _ part: KeyPart, of slot: GroupSlot, to receiver: GroupID, at receiverEpoch: Epoch,
        from epoch: Epoch, token: RequestToken, deadline: Instant, now: Instant
    ) {
        guard groups.isValid(slot), groups[slot].id != receiver else {
            return refuse(.local(token), .badChange)
        }
        order(
            .give(
                part, of: groups[slot].id, to: receiver, receiverEpoch: receiverEpoch,
                at: epoch),
            slot, .local(token), deadline: deadline)
    }

    // MARK: The giver

    /// Applies a committed `give`: cuts the part off, and asks the state machine to pack its data.
    mutating func give(
        _ slot: GroupSlot, _ index: LogIndex, _ part: KeyPart, of giver: GroupID,
        to receiver: GroupID,
        at receiverEpoch: Epoch, from epoch: Epoch
    ) throws(Descriptor.Rejection) -> PartExchange {
        guard var keyRange = groups[slot].keyRange else { throw .notOwned }
        guard keyRange.child == nil else { throw .busy }
        try keyRange.descriptor.give(
            part, by: giver, at: epoch, to: receiver, at: receiverEpoch,
            version: index.rawValue + groups[slot].versionBase)
        keyRange.staged = []
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
        rare.partsGiven += 1
        handOvers.begin(
            groups[slot].id, mayHaveDeadlines: groups[slot].deadline != .never, now: turnTime)
        updateNodeDeadline()
        return .pack(part)
    }

    /// The state machine has packed the part. The group keeps the data as a `Parcel` until the
    /// hand-over ends.
    mutating func packed(_ slot: GroupSlot, _ content: UnsafeRawBufferPointer) {
        groups[slot].packParcel(content)
    }

    /// Applies a committed `settle`. Returns the data to unpack if the giver takes the part back.
    mutating func settle(
        _ slot: GroupSlot, _ id: HandOverID, _ settlement: Descriptor.Settlement
    ) -> PartExchange? {
        guard var keyRange = groups[slot].keyRange, keyRange.descriptor.settle(id, settlement)
        else {
            return nil
        }
        let parcel = keyRange.parcel
        keyRange.parcel = []
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
        guard settlement == .takeBack else { return nil }
        rare.partsTakenBack += 1
        guard let content = Parcel(parcel)?.content else {
            preconditionFailure("the part that was cut off can't be read")
        }
        return .unpack(content)
    }

    // MARK: The receiver

    /// Has the receiver's leader make room for another giver, ahead of a piece that it logs.
    @inline(never)
    mutating func retireGiversIfDue(_ slot: GroupSlot, before command: UnsafeRawBufferPointer) {
        guard RangeOrder.isPiece(command),
            let descriptor = groups[slot].keyRange?.descriptor,
            descriptor.recentGiverCount >= configuration.retention.givers
        else { return }
        order(
            .retireGivers(at: descriptor.epoch), slot, .engine,
            deadline: turnTime + handOverTimeout)
    }

    /// Stages one piece of an incoming part. Returns how many pieces are staged from the giver's
    /// leader of term `stream`.
    mutating func stagePiece(
        _ slot: GroupSlot, _ number: Int, _ bytes: [UInt8], of id: HandOverID, stream: Term,
        at epoch: Epoch
    ) throws(Descriptor.Rejection) -> Int {
        guard var keyRange = groups[slot].keyRange else { throw .notOwned }
        if try keyRange.descriptor.stage(number, of: id, stream: stream, at: epoch) {
            if number == 0 { keyRange.staged = [] }
            keyRange.staged.append(bytes)
            guard keyRange.staged.reduce(0, { $0 + $1.count }) <= Parcel.sizeLimitBytes else {
                throw .notOwned
            }
            groups[slot].piecesStaged(in: keyRange)
        }
        let incoming = keyRange.descriptor.incoming
        return incoming?.stream == stream ? incoming?.pieceCount ?? 0 : 0
    }

    /// Applies a committed `absorb`. Returns the answer for the giver, and the data to unpack if
    /// the group has just become the part's owner.
    mutating func absorb(
        _ slot: GroupSlot, _ index: LogIndex, _ order: RangeOrder.Absorption
    ) throws(Descriptor.Rejection) -> (Descriptor.Answer, PartExchange?) {
        guard var keyRange = groups[slot].keyRange else { throw .notOwned }
        guard !keyRange.descriptor.hasForgotten(order.id, at: order.epoch) else { throw .busy }
        let epoch = keyRange.descriptor.epoch
        let answer = keyRange.descriptor.absorb(
            order.part, order.id, stream: order.stream, pieceCount: order.pieceCount,
            version: order.version, index: index, at: order.epoch)
        guard let answer else { throw .busy }
        // An unchanged epoch means that the part was declined, or was absorbed earlier.
        guard keyRange.descriptor.epoch != epoch else { return (answer, nil) }
        guard let parcel = keyRange.stagedParcel else { throw .notOwned }
        keyRange.staged = []
        groups[slot].reshaped(keyRange)
        withdrawReads(slot)
        rare.partsTaken += 1
        guard let clocks = order.clocks else { return (answer, absorbWithoutClocks(parcel, slot)) }
        return (answer, alignClocks(parcel, of: order.part, by: clocks, slot))
    }

    /// Brings the group and the part to the later of their clocks, and merges their sessions.
    private mutating func alignClocks(
        _ parcel: Parcel, of part: KeyPart, by stamps: HandOverClocks, _ slot: GroupSlot
    ) -> PartExchange {
        let clocks: HandOverClocks = stamps.advanced(
            giver: parcel.time, receiver: groups[slot].time)
        groups[slot].catchUp(with: clocks)
        if var arrived = parcel.sessions {
            arrived.jump(from: clocks.giver, by: clocks.giverLag)
            sessions(of: slot).table.absorb(arrived)
        }
        let time = max(clocks.giver, clocks.receiver).milliseconds
        let expired = groups[slot].sessions?.table.advance(to: time) ?? 0
        rare.sessionsExpired += UInt64(expired)
        return groups[slot].exchange(parcel, of: part, by: clocks)
    }

    /// Why the group's state machine can't take the part that an order is about; nil if it can. The
    /// receiver's leader checks this before the order goes into the log.
    func rejection(toOrder order: UnsafeRawBufferPointer, _ slot: GroupSlot) -> Completion.Refusal?
    {
        guard case .absorb(let absorption) = RangeOrder.decode(order) else { return nil }
        return rejection(ofMachine: absorption.machine, absorption.clocks, by: slot, now: turnTime)
    }

    private func rejection(
        ofMachine given: String, _ stamps: HandOverClocks?, by slot: GroupSlot, now: Instant
    ) -> Completion.Refusal? {
        let machine = checks.machine(slot)
        guard
            machine.isEmpty || given.isEmpty || machine == given
                || given == machineName(of: slot, isReceiver: true)
        else { return .malformed }
        guard var clocks = stamps else { return nil }
        clocks.receiver = time(of: slot, now: now)
        return clocks.cutsShort(receiverHasDeadlines: groups[slot].deadline != .never)
            ? .clocksDiffer : nil
    }

    /// The group's type of machine, with its partition key if that was declared in place. The locks of a
    /// declared group need the declaration, so they must not reach a group whose leader's program lacks it.
    ///
    /// - Parameter isReceiver: Such a group's leader logs its program's declaration before the keys arrive.
    private func machineName(of slot: GroupSlot, isReceiver: Bool = false) -> String {
        let (name, rules): (String, GroupRules) = (checks.machine(slot), groups[slot].rules)
        guard isReceiver || rules.isDeclaredInPlace else { return name }
        let declared: PartitionKey =
            rules.partitionKey.isDeclared
            ? rules.partitionKey : checks.partitionKey(slot) ?? .undeclared
        return String(decoding: name.utf8.prefix(100), as: UTF8.self) + " \(declared.code)"
    }

    /// Why a group would refuse another one's keys each time, as far as this node's replicas tell. Ask
    /// before `give`, because nobody serves the keys from then until the refusal.
    package func lastingRefusal(ofKeysFrom giver: GroupName, by receiver: GroupName, now: Instant)
        -> String?
    {
        guard let from = slot(of: giver), let to = slot(of: receiver) else { return nil }
        // A follower's estimate of the time may be off, and so may the deadlines of a part.
        var stamps: HandOverClocks? = clocks(ofGiver: from, mayHaveDeadlines: false, now: now)
        if leader(of: from).node != configuration.node || leader(of: to).node != configuration.node
        {
            stamps = nil
        }
        return rejection(ofMachine: machineName(of: from), stamps, by: to, now: now).map(
            KeyChange.reason)
    }

    // MARK: Driving

    /// Continues the hand-over of a part that the group is giving away, if there is one.
    mutating func watchHandOver(_ slot: GroupSlot, now: Instant) {
        guard groups[slot].keyRange?.descriptor.outgoing != nil else { return }
        handOvers.watch(groups[slot].id, now: now)
        updateNodeDeadline()
    }

    /// Sends or repeats the next order of each hand-over whose giver this node leads.
    mutating func tickHandOvers(now: Instant) {
        guard handOvers.deadline <= now else { return }
        for giver in handOvers.all.map(\.giver) {
            guard let slot = groups.slot(of: giver), let keyRange = groups[slot].keyRange,
                let outgoing = keyRange.descriptor.outgoing
            else {
                handOvers.forget(giver)
                continue
            }
            guard groups[slot].isRunning, groups[slot].raft.isLeader, !groups[slot].isRestoring,
                !groups[slot].worker.isDividing, !clock.isWaiting
            else {
                handOvers.postpone(giver, now: now)
                continue
            }
            let next = handOvers.next(
                giver, stream: groups[slot].raft.term, byteCount: keyRange.parcel.count,
                timeout: handOverTimeout, now: now)
            guard let next else { continue }
            if case .settle(let settlement) = next.step {
                order(
                    .settle(outgoing.id, settlement), slot, .engine,
                    deadline: now + handOverTimeout)
            } else {
                send(next, about: outgoing, keyRange.parcel, from: slot, now: now)
            }
        }
        handOvers.updateDeadline()
    }

    /// How many bytes of a part are sent in one entry. Leaves room for the order's other fields.
    var pieceSizeBytes: Int {
        max(1, min(256 << 10, configuration.limits.commandSizeBytes - 64))
    }

    private mutating func send(
        _ next: HandOvers.Order, about outgoing: Descriptor.Outgoing, _ parcel: [UInt8],
        from slot: GroupSlot, now: Instant
    ) {
        let size = pieceSizeBytes
        let stream = groups[slot].raft.term
        let order: RangeOrder
        if case .deliver(let count) = next.step {
            // Another node sent the count, so multiplying it before the check could overflow.
            if count < (parcel.count + size - 1) / size {
                let bytes = Array(parcel[(count * size)...].prefix(size))
                order = .piece(
                    count, bytes, of: outgoing.id, stream: stream, at: outgoing.receiverEpoch)
            } else {
                order = .absorb(
                    .init(
                        id: outgoing.id, part: outgoing.part, stream: stream, pieceCount: count,
                        version: outgoing.version, machine: machineName(of: slot),
                        epoch: outgoing.receiverEpoch,
                        clocks: clocks(
                            ofGiver: slot, mayHaveDeadlines: handOvers.mayHaveDeadlines(next.giver),
                            now: now)))
            }
        } else {
            order = .decline(outgoing.id, at: outgoing.receiverEpoch)
        }
        var writer = ByteWriter()
        order.encode(into: &writer)
        let receiver = receiver(of: outgoing, from: next.giver)
        writer.bytes.withUnsafeBytes { send($0, to: receiver, next, now: now) }
    }

    /// The current id of a part's receiver, as far as this node knows. A group that is recovered
    /// from one replica gets a new id but keeps its log, so it can answer for its former id.
    func receiver(of outgoing: Descriptor.Outgoing, from giver: GroupID) -> GroupID {
        tombstones.latestID(of: handOvers.successor(for: giver) ?? outgoing.receiver)
    }

    private func clocks(ofGiver slot: GroupSlot, mayHaveDeadlines: Bool, now: Instant)
        -> HandOverClocks
    {
        let otherwise: HandOverClocks.Deadlines = mayHaveDeadlines ? .fixed : .absent
        return HandOverClocks(
            deadlines: checks.isPostponable(slot) ? .postponable : otherwise,
            giver: time(of: slot, now: now))
    }

    /// Sends an order to the receiver's leader, or to a node that may know who that is.
    private mutating func send(
        _ order: UnsafeRawBufferPointer, to receiver: GroupID, _ next: HandOvers.Order, now: Instant
    ) {
        let slot = groups.slot(of: receiver)
        if let slot, groups[slot].raft.isLeader {
            return take(
                slot, .keyRange, order, route: 0, origin: .giver(request: next.request),
                deadline: now + handOverTimeout)
        }
        let node: NodeID? = handOvers.nextNode(
            for: next.request, leader: slot.map { leader(of: $0).node }, among: links.readyNodes)
        guard let index = node.flatMap({ links.peers.readyPosition(of: $0) }), hasRoom(index) else {
            return handOvers.answered(next.request, .unknown, now: now)
        }
        write(
            .init(
                request: next.request, group: receiver, timeout: handOverTimeout, route: 0,
                kind: .keyRange, commandCount: UInt32(order.count)),
            order, to: index)
    }

    private var handOverTimeout: Nanoseconds { HandOvers.timeout.extended(for: roundTime) }

    /// Handles the outcome of an order that was sent to a receiver.
    mutating func handOverAnswered(
        _ request: UInt64, _ outcome: Completion.Outcome, now: Instant
    ) {
        let answer: HandOvers.Answer
        switch outcome {
        case .unknown, .forgotten: answer = .unknown
        case .refused(let refusal, let leader): answer = .refused(refusal, leader: leader)
        case .done(_, let start, let count):
            answer = effects.replyBytes.bytes[start..<(start + count)].withUnsafeBytes {
                HandOvers.Answer(reply: $0)
            }
        }
        handOvers.answered(request, answer, now: now)
        updateNodeDeadline()
    }
}

extension Group {
    /// Applies a committed `RangeOrder.retireGivers`.
    mutating func retireGivers(at epoch: Epoch) throws(Descriptor.Rejection) {
        guard var keyRange else { throw .notOwned }
        try keyRange.descriptor.retireGivers(at: epoch)
        reshaped(keyRange)
    }
}

extension HandOvers.Answer {
    static func reply(_ answer: Descriptor.Answer, pieceCount: Int = 0) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(answer.rawValue)
        writer.write(UInt64(pieceCount))
        return writer.bytes
    }

    /// Reads what `reply` has written; `unknown` for anything else.
    init(reply bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        guard let byte = try? reader.read(UInt8.self),
            let answer = Descriptor.Answer(rawValue: byte),
            let count = try? reader.readNumber(), reader.remaining == 0
        else {
            self = .unknown
            return
        }
        self = .said(answer, pieceCount: Int(count))
    }
}

extension Group {
    /// Applies a committed `decline`. Returns the answer for the giver.
    mutating func decline(
        _ id: HandOverID, at epoch: Epoch
    ) throws(Descriptor.Rejection) -> Descriptor.Answer {
        guard var keyRange else { throw .notOwned }
        guard !keyRange.descriptor.hasForgotten(id, at: epoch) else { throw .busy }
        let answer = keyRange.descriptor.decline(id, at: epoch)
        if keyRange.descriptor.incoming == nil { keyRange.staged = [] }
        reshaped(keyRange)
        return answer
    }
}
