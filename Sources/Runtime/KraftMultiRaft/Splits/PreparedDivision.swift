import KraftLoop

/// A split, or one step of a key move, that a worker makes on a copy of a large state machine. The
/// loop serves the other groups meanwhile, and takes the result when it applies the entry.
///
/// `@unchecked Sendable`: it belongs to the worker, then to the loop, and then to a worker that frees it.
final class PreparedDivision: @unchecked Sendable {
    /// A smaller machine is divided within a few milliseconds.
    private static let leastKeyCount: Int = 10_000
    /// The most memory that a copy may take on a node without a memory limit.
    private static let copyLimitBytes: Int = 1 << 30

    private let original: MachineBox
    let offer: DivisionOffer
    let step: DivisionStep
    private var copy: MachineBox?
    private var part: MachineBox?
    private var replies: ReplyBuffer = ReplyBuffer()

    /// Nil if the loop must divide the machine, or might as well.
    init?(
        _ box: MachineBox, for offer: DivisionOffer, _ memory: MemoryStatus?,
        step: () -> DivisionStep?
    ) {
        // Each page that changes is in memory twice, and the part comes on top.
        let roomBytes: Int =
            memory.map { ($0.limitBytes / 10 * 8 - $0.residentBytes) / 2 }
            ?? PreparedDivision.copyLimitBytes
        guard box.readiness == .ready, box.traits.dividesAsCopy, let copy = box.copy,
            let size = box.measure(),
            size.keyCount >= PreparedDivision.leastKeyCount, size.memoryBytes <= roomBytes,
            let step = step()
        else { return nil }
        (original, self.offer, self.step, self.copy) = (box, offer, step, copy)
    }

    func run() {
        switch step {
        case .split(let keys): part = copy?.split(off: keys)
        case .exchange(let exchange): copy?.exchange(exchange, &replies)
        }
    }

    func isFor(_ box: MachineBox, _ step: DivisionStep, at index: LogIndex) -> Bool {
        box === original && index == offer.index && step == self.step
    }

    /// Gives the machine its divided state, and keeps the old one for `release`. Returns a split's part.
    func install(_ replies: inout ReplyBuffer) -> MachineBox? {
        let old: MachineBox? = original.copy
        guard let copy, original.adopt(copy) else { preconditionFailure("a copy of another type") }
        self.copy = old
        swap(&replies, &self.replies)
        return part.take()
    }

    /// Frees the state that isn't used any more, on a worker.
    func release() { _ = Workers.divisions.run { [self] in (copy, part) = (nil, nil) } }
}

extension NodeDriver {
    /// Frees the prepared divisions, except those whose entries the next turns will apply.
    func releaseDivisions() {
        for division in preparedDivisions where !engine.isInBacklog(division.offer) {
            division.release()
        }
        preparedDivisions.removeAll { !engine.isInBacklog($0.offer) }
    }

    func prepare(_ offer: DivisionOffer) {
        let slot: Int = offer.slot.rawValue
        guard groups.indices.contains(slot), let box = groups[slot]?.box,
            let division = PreparedDivision(
                box, for: offer, memory?.status, step: { engine.expectedStep(of: offer) })
        else {
            noteInput()
            return engine.answer(offer)
        }
        if case .split = division.step { snapshots.yieldToSplit() }
        let crashRecord: CrashRecord = traps.recordForWorker(
            on: engine.id(of: offer.slot), at: offer.index)
        _ = Workers.divisions.run { [self] in
            crashRecord.watch(division.run)
            onLoop { [self] in
                preparedDivisions.append(division)
                engine.answer(offer)
            }
        }
    }
}
