import KraftDirectory
import Synchronization

/// A node's families of keyspaces, and the keyspaces of these that the node has yet to open or close.
final class FamilyRegistry: Sendable {
    private static let familyLimit: Int = 256
    /// How many keyspaces are reviewed at a time.
    static let workerLimit: Int = 64
    private static let retryInterval: Duration = .seconds(10)

    private struct State {
        var families: [FamilyDefinition] = []
        /// The last is reviewed first, so that a creation doesn't wait for a node that is catching up.
        var due: [GroupName] = []
        /// These become due after the agent's next round.
        var postponed: [GroupName] = []
        /// Those of `due` and `postponed`.
        var queued: Set<GroupName> = []
        var nextRetry: ContinuousClock.Instant = Environment.now
        var workerCount: Int = 0
    }

    private let state: Mutex<State> = Mutex(State())

    var isEmpty: Bool { state.withLock { $0.families.isEmpty } }

    func family(of keyspace: String) -> FamilyDefinition? {
        state.withLock { $0.families.first { $0.contains(keyspace) } }
    }

    /// Returns the registered family, which is that of an earlier call if there was one.
    @discardableResult
    func add(_ family: FamilyDefinition) throws(KraftError) -> FamilyDefinition {
        try state.withLock { state throws(KraftError) in
            for other in state.families
            where other.prefix.hasPrefix(family.prefix) || family.prefix.hasPrefix(other.prefix) {
                if other.prefix == family.prefix, other.hostedType == family.hostedType {
                    return other
                }
                throw KraftError(
                    .conflict,
                    "the prefix \(family.prefix) overlaps with \(other.prefix), the family of \(other.typeName)"
                )
            }
            guard state.families.count < FamilyRegistry.familyLimit else {
                throw KraftError(
                    .conflict, "a node has at most \(FamilyRegistry.familyLimit) families")
            }
            state.families.append(family)
            return family
        }
    }

    func remove(_ family: FamilyDefinition) {
        state.withLock { $0.families.removeAll { $0.prefix == family.prefix } }
    }

    // MARK: The queue

    /// Has those of the keyspaces reviewed that belong to a family.
    func enqueue(_ keyspaces: [GroupName]) {
        state.withLock { state in
            for name in keyspaces
            where state.families.contains(where: { $0.contains(name.string) }) {
                if state.queued.insert(name).inserted { state.due.append(name) }
            }
        }
    }

    func postpone(_ keyspace: GroupName) {
        state.withLock { if $0.queued.insert(keyspace).inserted { $0.postponed.append(keyspace) } }
    }

    /// Makes the postponed keyspaces due. Returns how many workers the caller must start.
    func addWorkers(hasFreshTable: Bool) -> Int {
        state.withLock { state in
            // While the directory is silent, all keyspaces may be postponed, and little can change for them.
            if !state.postponed.isEmpty, hasFreshTable || Environment.now >= state.nextRetry {
                state.due = state.postponed + state.due
                state.postponed = []
                state.nextRetry = Environment.now + FamilyRegistry.retryInterval
            }
            let count: Int = min(state.due.count, FamilyRegistry.workerLimit - state.workerCount)
            state.workerCount += count
            return count
        }
    }

    /// A worker's next keyspace. After nil, the worker must end.
    func next() -> GroupName? {
        state.withLock { state in
            guard let name = state.due.popLast() else {
                state.workerCount -= 1
                return nil
            }
            state.queued.remove(name)
            return name
        }
    }
}
