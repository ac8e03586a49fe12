/// A Raft group's state machine with its type erased, so that one node can hold machines of many
/// types. This class is abstract; `TypedMachineBox` forwards each call to the `StateMachine`.
///
/// The node's event loop owns the box. There are two exceptions: a thread of the loop's pool uses
/// it during a restore, and a machine with a worker thread belongs to that worker.
///
/// `@unchecked Sendable`: a caller creates it and hands it to the loop for good. During a restore
/// it is used on the pool, and `readiness` keeps the loop from touching the machine.
package class MachineBox: @unchecked Sendable {
    package enum Readiness {
        case ready
        /// A thread of the pool is using the machine.
        case restoring
        /// A restore failed half-way, so the machine's state is undefined.
        case broken
    }

    /// Loop-confined.
    @exclusivity(unchecked) package final var readiness = Readiness.ready {
        didSet { if readiness != .ready { closeView() } }
    }

    /// The open view of the machine, if any. Only a machine that the loop owns has one.
    @exclusivity(unchecked) fileprivate(set) final var view: ReplicaView?
    /// The group's keys, for the view's queries. The view is closed before they change.
    @exclusivity(unchecked) final var viewedKeys: KeyPart?

    /// Opens a closed view that has no reader inside, and keeps it up to date.
    func show(in view: ReplicaView, time: GroupTime?) { preconditionFailure("abstract") }

    package final func closeView() { if view != nil { _ = view.take()?.close() } }

    /// The worker that owns the machine, if any. While it is set, the loop must not touch the
    /// machine. Loop-confined.
    @exclusivity(unchecked) package final var anyWorker: AnyObject?

    /// Saves `ChangeJournals` a look-up for each batch. Loop-confined.
    @exclusivity(unchecked) final var journal: GroupJournal?
    /// Whether a reader of the feed of changes has asked this replica. Loop-confined.
    package final var hasFeedReaders: Bool = false

    /// Nil until the replica is read or busy. Loop-confined.
    @exclusivity(unchecked) package private(set) final var existingMeter: ReplicaMeter?
    package final var meter: ReplicaMeter {
        if let existingMeter { return existingMeter }
        let meter = ReplicaMeter(traits.partitionKey)
        existingMeter = meter
        return meter
    }

    /// That of the last capture that has ended. Loop-confined.
    package final var lastInspection: SnapshotInspection?

    /// What the machine can do. Any thread may ask.
    package final let traits: MachineTraits

    init(traits: MachineTraits) { self.traits = traits }

    /// Applies committed entries. Returns the machine's next deadline.
    package func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer) -> GroupTime? {
        preconditionFailure("abstract")
    }
    /// Like `apply(_:_:)`, and notes the changes. Requires `traits.hasFeed`.
    package func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer, noting log: ChangeLog)
        -> GroupTime?
    { preconditionFailure("abstract") }
    /// See `FollowableState`. Requires `traits.hasFeed`.
    package func visitRecords(in interval: KeyInterval, _ visit: FollowableState.RecordVisitor)
        -> Bool
    { preconditionFailure("abstract") }
    /// Nil unless the machine is a `RelationalStateMachine`.
    package var tables: (any RelationalStateMachine)? { preconditionFailure("abstract") }
    package var migrating: (any MigratingState)? { preconditionFailure("abstract") }
    package var audited: (any AuditedState)? { preconditionFailure("abstract") }
    package var nextDeadline: GroupTime? { preconditionFailure("abstract") }
    package var commandCheck: CommandCheck { preconditionFailure("abstract") }
    package func digest() -> UInt64 { preconditionFailure("abstract") }
    package final var fingerprinting: Fingerprinting {
        // A machine on disk without a fingerprint still persists at a planned stop.
        traits.kind == .onDisk ? .cheap : traits.fingerprinting
    }
    package func fingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        preconditionFailure("abstract")
    }
    /// A box that commands don't change. Nil if the machine is an object or on disk.
    package var copy: MachineBox? { preconditionFailure("abstract") }
    /// What replicas compare: see `Engine.digested`.
    package typealias Hashes = (digest: UInt64, content: UInt64?, outline: StateOutline?)
    /// The digest, with the fingerprint if that costs about as much.
    package func hashes() -> Hashes { preconditionFailure("abstract") }
    package func outline(round: UInt64) -> StateOutline? { preconditionFailure("abstract") }
    /// A closure for any thread that gives the hashes of the current state, with its outline.
    package final func outliner(at index: LogIndex) -> @Sendable () -> Hashes {
        @Sendable func hashes(of box: MachineBox) -> Hashes {
            var hashes: Hashes = box.hashes()
            hashes.outline = box.outline(round: index.rawValue)
            return hashes
        }
        guard let copy else { return { [known = hashes(of: self)] in known } }
        return { hashes(of: copy) }
    }
    /// A closure that hashes the current state on any thread. Nil if the loop must do it, because
    /// the digest is cheap or the machine can't be copied.
    package var digester: (@Sendable () -> Hashes)? { preconditionFailure("abstract") }
    package func snapshot() -> any StateSnapshot { preconditionFailure("abstract") }
    /// Called on the pool, while `readiness` is `restoring`.
    package func restore(from pieces: inout SnapshotPieces) throws {
        preconditionFailure("abstract")
    }
    /// Moves the state of some keys (a part) into another box. Traps unless it is splittable.
    package func split(off part: KeyPart) -> MachineBox { preconditionFailure("abstract") }
    /// Must be called on both halves of each split in a group's log. See `AuditedState`.
    package func forgetLinks(partedBy parting: ApplyWork.Parting) {
        preconditionFailure("abstract")
    }
    /// Gives a part of the state to another group, or absorbs a part from one. Traps unless
    /// it is splittable. Returns the error if the part's disk has failed.
    @discardableResult
    package func exchange(_ exchange: PartExchange, _ replies: inout ReplyBuffer) -> (any Error)? {
        preconditionFailure("abstract")
    }
    /// A position that divides the part evenly; nil if there is none or the machine can't tell.
    package func middle(of part: KeyPart) -> [UInt8]? { preconditionFailure("abstract") }
    /// Positions that divide the part into slices of about this size.
    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        preconditionFailure("abstract")
    }
    package func measure() -> StateSize? { preconditionFailure("abstract") }
    /// A copy of the machine; nil unless `traits.tendsCache`.
    package var caching: (any CachingStateMachine)? { preconditionFailure("abstract") }
    /// Takes another box's state over. False if it is of another type.
    package func adopt(_ other: MachineBox) -> Bool { preconditionFailure("abstract") }

    // See `DiskStateMachine`. These do nothing with other machines.
    package func open(in folder: String) throws -> DiskCheckpoint? {
        preconditionFailure("abstract")
    }
    package func persist(_ checkpoint: DiskCheckpoint) throws { preconditionFailure("abstract") }
    package func close() { preconditionFailure("abstract") }
    package var diskFailure: (any Error)? { preconditionFailure("abstract") }

    /// Boxes a machine. A `KeyedStateMachine` is wrapped in a `TransactionalMachine`, which adds
    /// the locks for transactions. Any other machine with migrations gets a `MigratingMachine`.
    package static func wrapping<S: StateMachine & Sendable>(_ machine: S) -> MachineBox {
        func wrap(_ machine: some KeyedStateMachine) -> MachineBox {
            TypedMachineBox(TransactionalMachine(machine))
        }
        if let keyed = S.traits.keyed?.recast(machine) { return wrap(keyed) }
        return S.migrations.isEmpty
            ? TypedMachineBox(machine) : TypedMachineBox(MigratingMachine(machine))
    }

    /// Why the machine can't be used now; nil if it can.
    package final func blockingError(group: GroupName?) -> KraftError? {
        switch readiness {
        case .ready: nil
        case .restoring:
            KraftError(.unavailable, "the group's state is being restored here", group: group)
        case .broken:
            KraftError(.unavailable, "the group's state can't be restored here", group: group)
        }
    }
}

/// The box for one type of state machine.
package final class TypedMachineBox<S: StateMachine & Sendable>: MachineBox, @unchecked Sendable {
    /// Exclusivity is unchecked, because the machine doesn't know its box.
    @exclusivity(unchecked) private var machine: S

    package init(_ machine: S) {
        self.machine = machine
        super.init(traits: S.traits)
    }

    /// Passes the machine on without a copy, which would retain and release everything that it
    /// holds.
    package func withMachine<Result>(_ body: (borrowing S) -> Result) -> Result {
        // Only an `inout` argument is passed in place.
        func lend(_ machine: inout S) -> Result { body(machine) }
        return lend(&machine)
    }

    /// A copy, which commands don't change unless the machine is an object.
    package var frozen: S { machine }

    /// For reads that rearrange the machine's memory. They must not change its state.
    package func withArrangeable<Result>(_ body: (inout S) -> Result) -> Result {
        changing { body(&machine) }
    }

    override func show(in view: ReplicaView, time: GroupTime?) {
        self.view = view
        view.open(
            MachineCopy(machine, owned: viewedKeys), deadline: machine.nextDeadline, time: time)
    }

    /// Makes a change that leaves the machine its keys, while the view has no copy.
    @inline(__always)
    private func changing<Result>(
        at time: @autoclosure () -> GroupTime? = nil, _ body: () -> Result
    ) -> Result {
        guard view != nil, let shown = view.take(), shown.close(isBrief: true) else {
            return body()
        }
        defer { show(in: shown, time: time()) }
        return body()
    }

    package override func apply(_ work: ApplyWork, _ replies: inout ReplyBuffer) -> GroupTime? {
        func follow<State: AuditedState>(_ type: State.Type) {
            machine.recast(as: type) { $0.follow(work.audited?.ownership) }
        }
        changing(at: work.lastTime) {
            if let type = traits.audited { follow(type) }
            machine.apply(work, replies: &replies)
        }
        return nextDeadline
    }
    package override var tables: (any RelationalStateMachine)? { machine.tables }
    package override var migrating: (any MigratingState)? { traits.wrapper?.recast(machine) }
    package override var audited: (any AuditedState)? { traits.audited?.recast(machine) }
    package override func apply(
        _ work: ApplyWork, _ replies: inout ReplyBuffer, noting log: ChangeLog
    ) -> GroupTime? {
        work.workingSet?.pointee.add(
            storageOf: self as MachineBox, byteCount: MemoryLayout<S>.size + 160)
        log.workingSet = work.workingSet
        defer { log.workingSet = nil }
        guard !work.isEarly else {
            log.markIncomplete()
            return self.apply(work, &replies)
        }
        func apply<State: KeyspaceState>(_ type: State.Type) {
            machine.recast(as: type) {
                $0.apply(
                    work.batch, after: work.advance, auditing: work.audited?.ownership,
                    replies: &replies, noting: log)
            }
        }
        changing(at: work.lastTime) { apply(typeWithFeed) }
        return nextDeadline
    }
    package override func visitRecords(
        in interval: KeyInterval, _ visit: FollowableState.RecordVisitor
    ) -> Bool {
        func read<State: KeyspaceState>(_ type: State.Type) -> Bool {
            machine.recast(as: type) { $0.visitRecords(in: interval, visit) }
        }
        return changing { read(typeWithFeed) }
    }
    private var typeWithFeed: any KeyspaceState.Type {
        guard traits.hasFeed, let type = traits.keyspaceState else {
            preconditionFailure("the machine has no feed")
        }
        return type
    }
    package override var nextDeadline: GroupTime? { machine.nextDeadlineInPlace() }
    package override var commandCheck: CommandCheck { CommandCheck(S.self) }
    package override func digest() -> UInt64 { machine.digest() }
    package override func fingerprint(comparableTo earlier: ReplayFingerprint?)
        -> ReplayFingerprint?
    {
        machine.fingerprint(comparableTo: earlier)
    }
    package override var copy: MachineBox? {
        traits.isObject || traits.kind == .onDisk ? nil : TypedMachineBox(machine)
    }
    package override func hashes() -> Hashes {
        let hasContent: Bool =
            traits.kind != .onDisk && (!S.isDigestCheap || traits.fingerprinting == .cheap)
        return (
            machine.digest(),
            hasContent ? machine.fingerprint(comparableTo: nil)?.contentHash : nil, nil
        )
    }
    package override func outline(round: UInt64) -> StateOutline? { machine.outline(round: round) }
    package override var digester: (@Sendable () -> Hashes)? {
        // Objects could change in the meantime.
        guard !S.isDigestCheap, !traits.isObject else { return nil }
        return { [machine] in TypedMachineBox(machine).hashes() }
    }
    package override func snapshot() -> any StateSnapshot { machine.snapshot() }
    package override func restore(from pieces: inout SnapshotPieces) throws {
        closeView()
        try machine.restore(from: &pieces)
    }
    package override func split(off part: KeyPart) -> MachineBox {
        closeView()
        return TypedMachineBox(machine.cut(off: part))
    }
    package override func forgetLinks(partedBy parting: ApplyWork.Parting) {
        guard let type = traits.audited, let owned = parting.owned else { return }
        func forget<State: AuditedState>(_ type: State.Type) {
            machine.recast(as: type) { $0.forgetLinks(partedBy: parting.part, of: owned) }
        }
        closeView()
        forget(type)
    }
    package override func exchange(_ exchange: PartExchange, _ replies: inout ReplyBuffer) -> (
        any Error
    )? {
        closeView()
        return machine.exchange(exchange, replies: &replies)
    }
    package override func middle(of part: KeyPart) -> [UInt8]? {
        machine.middleOfPart(part)
    }
    package override func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        machine.bordersInPart(part, every: byteCount)
    }
    package override func measure() -> StateSize? { machine.sizeOfState }
    package override func open(in folder: String) throws -> DiskCheckpoint? {
        try machine.onDisk { try $0.open(in: folder) }.flatMap(\.self)
    }
    package override func persist(_ checkpoint: DiskCheckpoint) throws {
        _ = try machine.onDisk { try $0.persist(checkpoint) }
    }
    package override func close() { _ = machine.onDisk { $0.close() } }
    package override var diskFailure: (any Error)? { machine.diskFailure }
    package override var caching: (any CachingStateMachine)? {
        traits.tendsCache ? traits.caching?.recast(machine) : nil
    }
    package override func adopt(_ other: MachineBox) -> Bool {
        guard let other = other as? TypedMachineBox<S> else { return false }
        closeView()
        machine = other.machine
        return true
    }
}

extension ApplyWork {
    fileprivate var lastTime: GroupTime? { (batch.entries.last?.context ?? advance)?.time }
}

extension StateMachine {
    /// Changes nothing; `mutating` only keeps the compiler from copying the whole machine.
    @inline(never)
    fileprivate mutating func nextDeadlineInPlace() -> GroupTime? { nextDeadline }

    /// Throws `configuration` if the machine's migrations can't work.
    package static func checkMigrations(of make: () -> Self) throws(KraftError) {
        if let fault = traits.expiring?.expiryFault {
            throw KraftError(.configuration, "\(typeName): \(fault)")
        }
        guard !migrations.isEmpty else { return }
        let fault: String? =
            self is any LockingStateMachine.Type
            ? "a LockingStateMachine keeps its versions itself, and has no migrations"
            : migrationFault(of: make)
        if let fault { throw KraftError(.configuration, "\(typeName): \(fault)") }
    }

    /// Whether a query runs off the loop, on a copy of the machine. A class instance can't be
    /// copied, so its queries never do.
    @inline(__always)
    package static func needsWorker(_ query: Query) -> Bool {
        isSlow(query) && !traits.isObject
    }
}
