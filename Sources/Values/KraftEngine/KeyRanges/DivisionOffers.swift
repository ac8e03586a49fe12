import KraftRouting
import RaftCore

/// Says that a group's next entry moves keys, and that the group waits before it. The driver may
/// divide a copy of the state machine on a worker meanwhile, and use the result when the entry is
/// applied. To the protocol, the replica is only slow to apply.
package struct DivisionOffer: Equatable, Sendable {
    package let slot: GroupSlot
    package let index: LogIndex
    let serial: UInt64
    let order: RangeOrder
}

/// What an entry does to a state machine's keys.
package enum DivisionStep: Equatable, Sendable {
    case split(KeyPart)
    case exchange(PartExchange)

    package init(_ division: ApplyWork.Division) {
        switch division {
        case .split(let parting): self = .split(parting.part)
        case .exchange(let exchange): self = .exchange(exchange)
        }
    }
}

/// The offers whose entries aren't applied yet, at most one for each slot.
struct DivisionOffers {
    enum State { case fresh, waiting, answered }

    var isEnabled: Bool = false
    private var open: [(offer: DivisionOffer, isAnswered: Bool)] = []

    /// A group has come to the offer's entry. An answered offer is forgotten.
    mutating func reach(_ offer: DivisionOffer) -> State {
        let isAnswered: Bool? = open.first { $0.offer == offer }?.isAnswered
        if isAnswered == false { return .waiting }
        open.removeAll { $0.offer.slot == offer.slot }
        if isAnswered == true { return .answered }
        open.append((offer, false))
        return .fresh
    }

    mutating func answer(_ offer: DivisionOffer) {
        if let index = open.firstIndex(where: { $0.offer == offer }) {
            open[index].isAnswered = true
        }
    }
}

extension Group {
    /// Joins the pieces of a part that has arrived, and returns the offer.
    /// Nil unless the entry may divide a machine on the loop.
    fileprivate mutating func prepareOffer(
        _ order: RangeOrder, at index: LogIndex, in slot: GroupSlot
    )
        -> DivisionOffer?
    {
        guard machine == .onLoop else { return nil }
        if case .absorb(let order) = order, awaits(order) { keyRange?.joinPieces() }
        switch order {
        case .split, .give, .absorb:
            return DivisionOffer(slot: slot, index: index, serial: serial, order: order)
        default: return nil
        }
    }

    /// Whether the order is current, and all its pieces have arrived.
    private func awaits(_ order: RangeOrder.Absorption) -> Bool {
        let whole: Descriptor.Incoming = .init(
            id: order.id, stream: order.stream, pieceCount: order.pieceCount)
        return order.epoch == epoch && keyRange?.descriptor.incoming == whole
    }

    fileprivate func expectedStep(of offer: DivisionOffer) -> DivisionStep? {
        guard appliedIndex.next == offer.index, let keyRange else { return nil }
        func mayCut(_ part: KeyPart, at epoch: Epoch) -> Bool {
            var descriptor: Descriptor = keyRange.descriptor
            return (try? descriptor.split(off: part, at: epoch)) != nil
        }
        switch offer.order {
        case .split(let part, _, _, _, let epoch, _) where mayCut(part, at: epoch):
            return .split(part)
        case .give(let part, _, _, _, let epoch) where mayCut(part, at: epoch):
            return .exchange(.pack(part))
        case .absorb(let order):
            guard awaits(order), let parcel = keyRange.stagedParcel else { return nil }
            let clocks: HandOverClocks? = order.clocks?.advanced(giver: parcel.time, receiver: time)
            return .exchange(
                clocks.map { exchange(parcel, of: order.part, by: $0) } ?? .unpack(parcel.content))
        default: return nil
        }
    }
}

extension Engine {
    /// From now on, the driver gets `MachineJob.prepare` and must answer it.
    package mutating func offerDivisions() { divisionOffers.isEnabled = true }

    /// Whether the group must wait for the driver before it applies this `RangeOrder`.
    mutating func waitsForDivision(
        _ slot: GroupSlot, _ index: LogIndex, _ payload: UnsafeRawBufferPointer
    ) -> Bool {
        guard divisionOffers.isEnabled, let order = RangeOrder.decode(payload),
            let offer = groups[slot].prepareOffer(order, at: index, in: slot)
        else { return false }
        let state: DivisionOffers.State = divisionOffers.reach(offer)
        if state == .fresh { effects.machineJobs.append(.prepare(offer)) }
        return state != .answered
    }

    /// What the offer's entry will do to the machine's present state, unless the entry is refused. Nil
    /// if there is nothing to prepare.
    package func expectedStep(of offer: DivisionOffer) -> DivisionStep? {
        guard groups.holds(offer.slot, offer.serial), mayApply(offer.slot) else { return nil }
        return groups[offer.slot].expectedStep(of: offer)
    }

    /// Whether the offer's entry is left for a later turn, so that what was prepared is still needed.
    package func isInBacklog(_ offer: DivisionOffer) -> Bool {
        groups.holds(offer.slot, offer.serial) && applyBacklog.contains(offer.slot)
            && appliedIndex(of: offer.slot) < offer.index
    }

    /// Lets the group apply the offer's entry, whether or not anything was prepared.
    package mutating func answer(_ offer: DivisionOffer) {
        divisionOffers.answer(offer)
        if groups.holds(offer.slot, offer.serial) { queueApply(offer.slot) }
    }
}
