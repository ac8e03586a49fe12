/// Finishes the two-phase commits that dead or slow coordinators have abandoned, so that their
/// locks don't stay forever. Each adapter (event loop) of a node has a sweeper for the groups that
/// it leads. Loop-confined.
///
/// A timer scans the groups that have changed or still hold transactions, and looks for
/// *leftovers*: locks or commit decisions older than `CallHost.lockAge`. For each leftover, the
/// `Caller` runs a `TransactionCleaner`, which completes the transaction as its primary (the group
/// that records the outcome) has decided.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class TransactionSweeper: @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// The most leftovers that one sweep takes from one group.
    private static let limit = 64

    /// One sweep in this many scans all groups, so that a missed flag can't leave a lock forever.
    private static let fullScanPeriod = 240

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
    private var sweepCount = 0

    init(_ host: any CallHost, node: NodeID, _ caller: Caller, _ keyspaces: Keyspaces) {
        (self.host, self.node, self.caller, self.keyspaces) = (host, node, caller, keyspaces)
    }

    /// Starts the periodic sweeps, which run until the loop ends.
    func start() {
        guard timer == nil else { return }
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
                let leftovers = Self.leftovers(
                    in: box, keyspace, at: time, olderThan: age, from: start)
                // Keep the flag while the group has any transaction: young locks may grow old.
                host.isUnswept[index] = leftovers != nil
                for leftover in leftovers ?? [] { clean(leftover, name, keyspace.table) }
                continue
            }
            // The machine is read on its worker thread. A change meanwhile sets the flag again.
            host.isUnswept[index] = false
            host.offload(for: box, deadline: .never) {
                Self.leftovers(in: box, keyspace, at: time, olderThan: age, from: start)
            } then: { [self] result in
                if case .success(nil) = result { return }
                guard host.acceptsRequests else { return }
                host.isUnswept[index] = true
                for leftover in (try? result.get()) ?? [] { clean(leftover, name, keyspace.table) }
            }
        }
    }

    /// Returns a group's old locks and decisions. Nil if the group has no locks or decisions of any
    /// age.
    ///
    /// - Parameter start: A random number, so that no leftover is always beyond the limit.
    private static func leftovers(
        in box: MachineBox, _ keyspace: HostedKeyspace, at time: GroupTime, olderThan age: Duration,
        from start: Int
    ) -> [TransactionLeftover]? {
        var leftovers: [TransactionLeftover]?
        keyspace.withTransactions(in: box) { state in
            leftovers = state.leftovers(at: time, olderThan: age, from: start, limit: limit)
        }
        return leftovers
    }

    private func clean(_ leftover: TransactionLeftover, _ group: GroupName, _ table: KeyspaceTable)
    {
        let names = leftover.otherKeyspaces
        let others = names.compactMap { keyspaces.table(named: $0) }
        let cleaning = Cleaning(group: group, id: leftover.head.id)
        // The outcome can't be resolved here unless all of the transaction's keyspaces are open.
        guard others.count == names.count, underWay.insert(cleaning).inserted else { return }
        caller.clean(leftover, in: [table] + others) { [self] in underWay.remove(cleaning) }
    }
}
