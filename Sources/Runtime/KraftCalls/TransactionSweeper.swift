import Synchronization

/// Finishes the two-phase commits that dead or slow coordinators have abandoned, so that their
/// locks don't stay forever. Each adapter (event loop) of a node has a sweeper for the groups that
/// it leads. Loop-confined.
///
/// A timer scans the groups that have changed or still hold transactions, and looks for
/// *leftovers*: locks or commit decisions older than `CallHost.lockAge`. For each leftover, the
/// `Caller` runs a `TransactionCleaner`, which completes the transaction as its primary (the group
/// that records the outcome) has decided.
///
/// The `SweepDelegate` gets the leftovers whose other keyspaces can't be reached from here. It also
/// hears of locks that stay, of an `advance` that is being undone, of unreadable records, and of
/// calls that need a partition key.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class TransactionSweeper: @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// The most leftovers that one sweep takes from one group.
    private static let limit = 64

    /// One sweep in this many scans all groups, so that a missed flag can't leave a lock forever.
    private static let fullScanPeriod = 240

    /// A lock is reported once its cleanup has failed for this long.
    private static let stuckTime: Duration = .seconds(5)

    /// What a sweep reads from one state machine.
    private struct Scan: Sendable {
        /// Nil if the group has no locks or decisions of any age.
        var leftovers: [TransactionLeftover]?
        var stuckLock: (key: KeyBytes, keyspace: String)?
        var advanceRefusal: String?
        var unreadableKey: [UInt8]?

        /// Whether the next sweep must look again: young locks may grow old, and reports expire.
        var isPending: Bool { leftovers != nil || advanceRefusal != nil || unreadableKey != nil }
    }

    /// An attempt that is being cleaned up in a group.
    private struct Cleaning: Hashable {
        var group: GroupName
        var id: TransactionID
    }

    private let host: any CallHost
    private let node: NodeID
    private let caller: Caller
    private let keyspaces: Keyspaces
    private var underWay = Set<Cleaning>()
    private var timer: (any RepeatingTimer)?
    private var delegate: (any SweepDelegate)?
    private var sweepCount = 0

    init(_ host: any CallHost, node: NodeID, _ caller: Caller, _ keyspaces: Keyspaces) {
        (self.host, self.node, self.caller, self.keyspaces) = (host, node, caller, keyspaces)
    }

    /// Starts the periodic sweeps, which run until the loop ends.
    func start(delegate: any SweepDelegate) {
        guard timer == nil else { return }
        self.delegate = delegate
        timer = host.every(milliseconds: TransactionSweeper.intervalMilliseconds) {
            [weak self] in self?.sweep()
        }
    }

    private func sweep() {
        guard host.acceptsRequests else { return }
        let age = Duration(host.lockAge)
        sweepCount += 1
        let isFullScan = sweepCount.isMultiple(of: TransactionSweeper.fullScanPeriod)
        for (index, isUnswept) in host.isUnswept.enumerated() where isUnswept || isFullScan {
            let slot = GroupSlot(rawValue: index)
            guard let group = host.openReplica(at: slot), group.leader == node else {
                host.isUnswept[index] = false
                continue
            }
            let (box, name) = (group.box, group.name)
            guard box.readiness == .ready, let keyspace = keyspaces.host(of: name, box) else {
                continue
            }
            let (time, start) = (host.time(of: slot), Int(host.randomNumber() >> 1))
            guard box.anyWorker != nil else {
                let scan = Self.scan(box, keyspace, at: time, olderThan: age, from: start)
                host.isUnswept[index] = scan.isPending
                handle(scan, name, keyspace.table)
                continue
            }
            // The machine is read on its worker thread. A change meanwhile sets the flag again.
            host.isUnswept[index] = false
            host.offload(for: box, deadline: .never) {
                Self.scan(box, keyspace, at: time, olderThan: age, from: start)
            } then: { [self] result in
                let scan: Scan? = try? result.get()
                guard scan?.isPending != false, host.acceptsRequests else { return }
                host.isUnswept[index] = true
                if let scan { handle(scan, name, keyspace.table) }
            }
        }
    }

    /// - Parameter start: A random number, so that no leftover is always beyond the limit.
    private static func scan(
        _ box: MachineBox, _ keyspace: HostedKeyspace, at time: GroupTime, olderThan age: Duration,
        from start: Int
    ) -> Scan {
        var scan = Scan()
        if let audited = box.audited {
            scan.advanceRefusal = audited.advanceRefusal
            scan.unreadableKey = audited.unreadableKey
        }
        keyspace.withTransactions(in: box) { state in
            scan.leftovers = state.leftovers(at: time, olderThan: age, from: start, limit: limit)
            guard scan.leftovers?.isEmpty == false else { return }
            let stuck: [TransactionLeftover] = state.leftovers(
                at: time, olderThan: age + stuckTime, limit: limit)
            for case .locks(let head, let keys) in stuck where scan.stuckLock == nil {
                scan.stuckLock = head.primary.keyspace.map { (keys[0], $0) }
            }
        }
        return scan
    }

    private func handle(_ scan: Scan, _ group: GroupName, _ table: KeyspaceTable) {
        for leftover in scan.leftovers ?? [] { clean(leftover, group, table) }
        if let (key, keyspace) = scan.stuckLock {
            delegate?.foundStuckLock(on: key, in: group, waitingFor: keyspace)
        }
        if let key = scan.unreadableKey { delegate?.foundUnreadableRecord(key, in: group) }
        if let reason = scan.advanceRefusal {
            delegate?.foundRefusedAdvance(in: group, because: reason)
        }
    }

    private func clean(_ leftover: TransactionLeftover, _ group: GroupName, _ table: KeyspaceTable)
    {
        let cleaning = Cleaning(group: group, id: leftover.head.id)
        guard underWay.insert(cleaning).inserted else { return }
        let names = leftover.otherKeyspaces
        let others = names.compactMap { keyspaces.table(named: $0) }
        guard others.count == names.count else { return forward(leftover, cleaning, table) }
        caller.clean(leftover, in: [table] + others) { [self] isAnswered in
            // A keyspace may be open here although it was deleted.
            guard isAnswered || names.isEmpty else { return forward(leftover, cleaning, table) }
            underWay.remove(cleaning)
        }
    }

    private func forward(
        _ leftover: TransactionLeftover, _ cleaning: Cleaning, _ table: KeyspaceTable
    ) {
        guard host.acceptsRequests else { return }
        Environment.spawn { [self, delegate] in
            await delegate?.clean(leftover, of: table.name)
            _ = host.execute { self.underWay.remove(cleaning) }
        }
    }
}
