import RaftCore

extension ExpiringStateMachine {
    /// Bounds the work for a record whose `expire` always sets another deadline.
    private static var deadlineLimit: Int { 100_000 }

    /// Lets time pass as in a group that gets no commands, for tests without a cluster. Each record that
    /// is due expires at its own deadline, and `advance` runs at `nextDeadline`.
    ///
    /// - Parameter end: The last time at which records expire.
    /// - Parameter context: Gives the index, the migrations that were taken, and the time at which
    ///   earlier deadlines run.
    /// - Throws: `badRequest` if a group would undo an expiry: because it throws, keeps its deadline, or uses
    ///   another partition. `tooLarge` after 100,000 different deadlines. All other expiries up to then stay.
    public mutating func expireRecords(
        until end: GroupTime, from context: ApplyContext = ApplyContext(index: LogIndex(1))
    ) throws(KraftError) {
        if let fault = Self.expiryFault { throw KraftError(.badRequest, fault) }
        let ownership: KeyOwnership = try Self.ownershipWithoutGroup()
        var group = TransactionalMachine(self, atStep: context.stage.step)
        defer { self = group.machine }
        var (context, count): (ApplyContext, Int) = (context, 0)
        while let due = group.nextDeadline, due <= end, due < .never {
            guard count < Self.deadlineLimit else {
                throw KraftError(
                    .tooLarge, "more than \(count) deadlines come before \(end): pass less time")
            }
            count += 1
            context.time = max(context.time, due)
            var replies = ReplyBuffer()
            group.apply(
                CommittedBatch(UnsafeBufferPointer(start: nil, count: 0)), after: context,
                auditing: ownership, replies: &replies, noting: ChangeLog())
            if let refusal = group.advanceRefusal { throw KraftError(.badRequest, refusal) }
        }
    }
}

extension TransactionalMachine {
    /// Wraps a machine as a group has it after this many migrations.
    fileprivate init(_ machine: Machine, atStep step: Int) {
        self.init(machine)
        guard step > 0 else { return }
        // The wrapper has converted the records for step 0, which may lose fields.
        self.machine = machine
        storage.migrate(to: step, at: .zero, in: &self.machine, &state)
        storage.refresh(&self.machine, &state)
    }
}
