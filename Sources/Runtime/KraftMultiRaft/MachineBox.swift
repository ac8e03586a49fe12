/// A group's state machine with its type erased. Belongs to the loop, except during a restore, or to
/// its worker if it has one.
///
/// `@unchecked Sendable`: a caller creates it and hands it to the loop for good. During a restore
/// it is used on the pool, and `readiness` keeps the loop from touching the machine.
class MachineBox: @unchecked Sendable {
    enum Readiness {
        case ready
        /// A thread of the pool is using the machine.
        case restoring
        /// A restore failed half-way, so the machine's state is undefined.
        case broken
    }

    /// Loop-confined.
    @exclusivity(unchecked) final var readiness = Readiness.ready

    /// Loop-confined. If it is set, the loop must leave the machine to it.
    @exclusivity(unchecked) final var worker: MachineWorker?

    var kind: MachineKind { preconditionFailure("abstract") }
    /// Returns the machine's next deadline.
    func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer) -> GroupTime? {
        preconditionFailure("abstract")
    }
    var nextDeadline: GroupTime? { preconditionFailure("abstract") }
    var commandCheck: CommandCheck { preconditionFailure("abstract") }
    func digest() -> UInt64 { preconditionFailure("abstract") }
    /// Calculates the digest of the current state on any thread. Nil if it is cheap enough for the
    /// loop.
    var digester: (@Sendable () -> UInt64)? { preconditionFailure("abstract") }
    func snapshot() -> any StateSnapshot { preconditionFailure("abstract") }
    /// Called on the pool, while `readiness` is `restoring`.
    func restore(from pieces: inout SnapshotPieces) throws { preconditionFailure("abstract") }
    var isSplittable: Bool { preconditionFailure("abstract") }
    /// Takes a part of the state out. Traps unless `isSplittable`.
    func split(off part: KeyPart) -> MachineBox { preconditionFailure("abstract") }
    /// Gives a part of the state to another group, or takes one in. Traps unless `isSplittable`.
    /// Returns the failure of the part's disk.
    @discardableResult
    func exchange(_ exchange: PartExchange, _ replies: inout ReplyBuffer) -> (any Error)? {
        preconditionFailure("abstract")
    }
    /// A position that divides the part evenly; nil if there is none or the machine can't tell.
    func middle(of part: KeyPart) -> [UInt8]? { preconditionFailure("abstract") }
    /// Positions that divide the part into slices of about this size.
    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        preconditionFailure("abstract")
    }
    func measure() -> StateSize? { preconditionFailure("abstract") }
    /// For the loop.
    final var size: StateSize? { worker == nil ? measure() : worker?.size }
    /// A copy of the machine, if it has a cache.
    var caching: (any CachingStateMachine)? { preconditionFailure("abstract") }
    /// Takes another box's state over. False if it is of another type.
    func adopt(_ other: MachineBox) -> Bool { preconditionFailure("abstract") }

    // See `DiskStateMachine`. These do nothing with other machines.
    func open(in folder: String) throws -> DiskCheckpoint? { preconditionFailure("abstract") }
    func persist(_ checkpoint: DiskCheckpoint) throws { preconditionFailure("abstract") }
    func close() { preconditionFailure("abstract") }
    var diskFailure: (any Error)? { preconditionFailure("abstract") }
    var confined: (any ConfinedStateMachine)? { preconditionFailure("abstract") }

    /// A box for a machine. If it has keys, transactions can change several of them.
    static func holding<S: StateMachine & Sendable>(_ machine: S) -> MachineBox {
        func hold(_ machine: some KeyedStateMachine) -> MachineBox {
            TypedMachineBox(TransactionalMachine(machine))
        }
        guard let keyed = machine as? any KeyedStateMachine else {
            return TypedMachineBox(machine)
        }
        return hold(keyed)
    }

    /// Why the machine can't be used now; nil if it can.
    final func obstacle(group: GroupName?) -> KraftError? {
        switch readiness {
        case .ready: nil
        case .restoring:
            KraftError(.unavailable, "the group's state is being restored here", group: group)
        case .broken:
            KraftError(.unavailable, "the group's state can't be restored here", group: group)
        }
    }
}

final class TypedMachineBox<S: StateMachine & Sendable>: MachineBox, @unchecked Sendable {
    private var machine: S

    init(_ machine: S) { self.machine = machine }

    /// Passes the machine on without a copy, which would retain and release everything that it holds.
    func withMachine<Result>(_ body: (borrowing S) -> Result) -> Result {
        // Only an `inout` argument is passed in place.
        func lend(_ machine: inout S) -> Result { body(machine) }
        return lend(&machine)
    }

    /// A copy, which commands don't change unless the machine is an object.
    var frozen: S { machine }

    /// For reads that rearrange the machine's memory. They must not change its state.
    func withArrangeable<Result>(_ body: (inout S) -> Result) -> Result { body(&machine) }

    override func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer) -> GroupTime? {
        machine.apply(work, replies: &replies)
        return machine.nextDeadline
    }
    override var nextDeadline: GroupTime? { machine.nextDeadline }
    override var commandCheck: CommandCheck { CommandCheck(S.self) }
    override func digest() -> UInt64 { machine.digest() }
    override var digester: (@Sendable () -> UInt64)? {
        // Objects could change in the meantime.
        guard !S.isDigestCheap, !(S.self is AnyObject.Type) else { return nil }
        return { [machine] in machine.digest() }
    }
    override func snapshot() -> any StateSnapshot { machine.snapshot() }
    override func restore(from pieces: inout SnapshotPieces) throws {
        try machine.restore(from: &pieces)
    }
    override var isSplittable: Bool { S.isSplittable }
    override func split(off part: KeyPart) -> MachineBox {
        TypedMachineBox(machine.cut(off: part))
    }
    override func exchange(_ exchange: PartExchange, _ replies: inout ReplyBuffer) -> (any Error)? {
        machine.exchange(exchange, replies: &replies)
    }
    override func middle(of part: KeyPart) -> [UInt8]? {
        machine.middleOfPart(part)
    }
    override func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        machine.bordersInPart(part, every: byteCount)
    }
    override func measure() -> StateSize? { machine.sizeOfState }
    override var kind: MachineKind { MachineKind(of: S.self) }
    override func open(in folder: String) throws -> DiskCheckpoint? {
        try machine.onDisk { try $0.open(in: folder) }.flatMap(\.self)
    }
    override func persist(_ checkpoint: DiskCheckpoint) throws {
        _ = try machine.onDisk { try $0.persist(checkpoint) }
    }
    override func close() { _ = machine.onDisk { $0.close() } }
    override var diskFailure: (any Error)? { machine.diskFailure }
    override var confined: (any ConfinedStateMachine)? { machine as? any ConfinedStateMachine }
    override var caching: (any CachingStateMachine)? {
        S.self is AnyObject.Type ? nil : machine as? any CachingStateMachine
    }
    override func adopt(_ other: MachineBox) -> Bool {
        guard let other = other as? TypedMachineBox<S> else { return false }
        machine = other.machine
        return true
    }
}
