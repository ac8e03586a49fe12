import KraftLoop

/// Finishes what attempts at transactions have left behind in the groups that one adapter leads, because their
/// coordinators are gone or slow. Loop-confined.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
final class TransactionSweeper: @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// How old a lock, or an unfinished decision, gets before others than its coordinator take care of it.
    private static let age = Duration(LockLine.lockAge)
    /// The limit of what one sweep takes care of in a group.
    private static let limit = 64

    /// Every so many sweeps look at all groups, so that no lock can stay for good.
    private static let wholePeriod = 240

    /// An attempt that is being cleaned up in a group.
    private struct Cleaning: Hashable {
        var group: GroupName
        var id: TransactionID
    }

    private let driver: NodeDriver
    private let node: NodeID
    private let caller: Caller
    private let keyspaces: Keyspaces
    private var underWay = Set<Cleaning>()
    private var timer: LoopTimer?
    private var sweepCount = 0

    init(_ driver: NodeDriver, node: NodeID, _ caller: Caller, _ keyspaces: Keyspaces) {
        (self.driver, self.node, self.caller, self.keyspaces) = (driver, node, caller, keyspaces)
    }

    /// Sweeps from now on, until the loop ends.
    func start() {
        guard timer == nil else { return }
        timer = LoopTimer(driver.loop, everyMilliseconds: TransactionSweeper.intervalMilliseconds) {
            [weak self] in self?.sweep()
        }
    }

    private func sweep() {
        guard driver.acceptsRequests else { return }
        let hosts = keyspaces.hosts
        sweepCount += 1
        let isWhole = sweepCount.isMultiple(of: TransactionSweeper.wholePeriod)
        for (slot, isUnswept) in driver.isUnswept.enumerated() where isUnswept || isWhole {
            guard let group = driver.groups[slot], group.leader == node else {
                driver.isUnswept[slot] = false
                continue
            }
            guard group.box.readiness == .ready,
                let host = hosts.first(where: {
                    $0.holds(group.box) && ($0.isAdopted || $0.table.contains(group.name))
                })
            else { continue }
            let (box, name) = (group.box, group.name)
            let time = driver.time(of: GroupSlot(rawValue: slot))
            guard let worker = box.worker else {
                let leftovers = Self.leftovers(in: box, host, at: time)
                driver.isUnswept[slot] = leftovers != nil
                for one in leftovers ?? [] { clean(one, name, host.table) }
                continue
            }
            if worker.isOnDisk { continue }
            worker.read(box) {
                Self.leftovers(in: box, host, at: time) ?? []
            } then: { [self] result in
                guard let leftovers = try? result.get(), !leftovers.isEmpty else { return }
                driver.loop.execute { [self] in
                    guard driver.acceptsRequests else { return }
                    for one in leftovers { clean(one, name, host.table) }
                }
            }
        }
    }

    /// Nil if the group has no locks or decisions at all.
    private static func leftovers(
        in box: MachineBox, _ host: HostedKeyspace, at time: GroupTime
    ) -> [TransactionLeftover]? {
        var leftovers: [TransactionLeftover]?
        host.withTransactions(in: box) { state in
            leftovers = state.leftovers(
                at: time, olderThan: age, from: .random(in: 0...Int.max), limit: limit)
        }
        return leftovers
    }

    private func clean(_ leftover: TransactionLeftover, _ group: GroupName, _ table: KeyspaceTable)
    {
        let names = leftover.otherKeyspaces
        let others = names.compactMap { keyspaces.table(named: $0) }
        let cleaning = Cleaning(group: group, id: leftover.head.id)
        // Without the other keyspaces nobody can tell how it has ended.
        guard others.count == names.count, underWay.insert(cleaning).inserted else { return }
        caller.clean(leftover, in: [table] + others) { [self] in underWay.remove(cleaning) }
    }
}
