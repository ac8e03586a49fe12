import Synchronization

/// Finishes what attempts at transactions have left behind in the groups that this node leads, because their
/// coordinators are gone or slow.
final class TransactionSweeper<Machine: KeyedStateMachine>: Sendable {
    private static var interval: Duration { .milliseconds(250) }
    /// How old a lock, or an unfinished decision, gets before others than its coordinator take care of it.
    private static var age: Duration { .milliseconds(500) }
    /// The limit of what one sweep takes care of in a group.
    private static var limit: Int { 64 }

    /// An attempt that is being cleaned up in a group.
    private struct Cleaning: Hashable {
        var group: GroupName
        var id: TransactionID
    }

    private let keyspace: Keyspace<Machine>
    private let table: KeyspaceTable
    private let runtime: NodeRuntime
    private let node: NodeID
    private let underWay = Mutex(Set<Cleaning>())

    init(
        _ keyspace: Keyspace<Machine>, _ table: KeyspaceTable, _ runtime: NodeRuntime, node: NodeID
    ) {
        (self.keyspace, self.table, self.runtime, self.node) = (keyspace, table, runtime, node)
    }

    /// Returns when the node has ended.
    func run() async {
        while let found = await runtime.run({ [self] driver in leftovers(driver) }) {
            for (group, leftover) in found {
                let cleaning = Cleaning(group: group, id: leftover.head.id)
                guard underWay.withLock({ $0.insert(cleaning).inserted }) else { continue }
                Task {
                    await keyspace.clean(leftover)
                    _ = underWay.withLock { $0.remove(cleaning) }
                }
            }
            try? await Task.sleep(for: TransactionSweeper.interval)
        }
    }

    private func leftovers(_ driver: NodeDriver) -> [(GroupName, TransactionLeftover)] {
        typealias Held = TransactionalMachine<Machine>
        var found: [(GroupName, TransactionLeftover)] = []
        for slot in driver.slots(ledBy: node, holding: Held.self) {
            let name = driver.name(of: slot)
            guard table.contains(name) else { continue }
            let time = driver.time(of: slot)
            let some = driver.withMachine(of: slot, Held.self) { machine in
                machine.leftovers(
                    at: time, olderThan: TransactionSweeper.age, from: .random(in: 0...Int.max),
                    limit: TransactionSweeper.limit)
            }
            for leftover in some ?? [] { found.append((name, leftover)) }
        }
        return found
    }
}
