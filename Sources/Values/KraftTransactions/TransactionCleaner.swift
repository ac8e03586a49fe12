import KraftRouting

// Transactions over several groups commit in two phases (see `TransactionCoordinator`). An attempt
// is one run of that protocol. Its primary is the group that decides the outcome, and its
// participants are the other groups, which lock keys.

/// Something that an attempt has left behind in a group, because its coordinator is gone or slow.
package enum TransactionLeftover: Hashable, Sendable {
    /// Keys in this group are locked. The primary knows the outcome, or decides it when asked.
    case locks(TransactionHead, [KeyBytes])
    /// The attempt was committed here, but keys in other groups may still be locked.
    case decision(TransactionHead, open: [KeyBytes])

    package var head: TransactionHead {
        switch self {
        case .locks(let head, _), .decision(let head, _): head
        }
    }
}

/// Resolves what an attempt has left behind in a group. It is like lock resolution in Percolator.
/// The cleaner does no IO: its owner sends the commands that `begin` and `take` return, and passes
/// each result to `take`, until `isOver`.
///
/// For locks, the cleaner sends `refuse` to the primary to learn the decision, then `finish` to
/// unlock the keys. For a commit decision, it sends `finish` to the participants, then `settle` to
/// the primary.
///
/// Any number of cleaners may work on an attempt beside its coordinator, because the primary
/// decides only once.
package struct TransactionCleaner: Hashable, Sendable {
    package typealias Order = (route: Route, command: TransactionCommand)

    private enum Stage: Hashable {
        case asking
        case finishing(isCommitted: Bool)
        case settling
        case over
    }

    private let head: TransactionHead
    private let keys: [KeyBytes]
    /// True if the leftover is locks, so the primary must be asked. False if it is a decision.
    private let isOfLocks: Bool
    private var stage = Stage.over
    /// How many commands of this stage are unanswered.
    private var open = 0
    /// False once a `finish` has failed. The primary must then keep its decision.
    private var isClean = true

    package init(_ leftover: TransactionLeftover) {
        switch leftover {
        case .locks(let head, let keys): (self.head, self.keys, isOfLocks) = (head, keys, true)
        case .decision(let head, let keys): (self.head, self.keys, isOfLocks) = (head, keys, false)
        }
    }

    package var isOver: Bool { stage == .over }

    package mutating func begin(_ router: some KeyOwners) -> [Order] {
        guard isOfLocks else { return finish(isCommitted: true, router) }
        stage = .asking
        open = 1
        return [(router.route(head.primary.bytes), .refuse(head))]
    }

    /// Handles the result of one command, and returns the next commands. If a command fails, the
    /// cleaner gives up. A later sweep finds the leftover again.
    package mutating func take(
        _ answer: TransactionCoordinator.Answer, _ router: some KeyOwners
    ) -> [Order] {
        open -= 1
        switch (stage, answer) {
        case (.asking, .reply(.done)): return finish(isCommitted: true, router)
        // `late` means that the attempt never committed, or has finished everywhere and holds no
        // locks.
        case (.asking, .reply(.aborted)), (.asking, .reply(.late)):
            return finish(isCommitted: false, router)
        case (.finishing(let isCommitted), _):
            if answer != .reply(.finished) { isClean = false }
            guard open == 0 else { return [] }
            // Only the primary knows whether all keys are unlocked.
            guard isCommitted, !isOfLocks, isClean else { break }
            stage = .settling
            open = 1
            return [(router.route(head.primary.bytes), .settle([head.id], isOver: false))]
        default: break
        }
        stage = .over
        return []
    }

    private mutating func finish(isCommitted: Bool, _ router: some KeyOwners) -> [Order] {
        stage = .finishing(isCommitted: isCommitted)
        var orders: [Order] = []
        // An attempt may have more keys than fit into a command.
        let pieces = Transaction.lists(of: keys)
        for route in router.routes(of: keys) {
            for piece in pieces {
                orders.append((route, .finish(head.id, isCommitted: isCommitted, piece)))
            }
        }
        open = orders.count
        return orders
    }
}

/// Says which group owns a key of a transaction.
package protocol KeyOwners {
    func route(_ key: [UInt8]) -> Route
}

extension Router: KeyOwners {}

extension KeyOwners {
    /// The groups that own these keys, each once.
    func routes(of keys: [KeyBytes]) -> [Route] {
        var routes: [Route] = []
        for key in keys {
            let route = route(key.bytes)
            if !routes.contains(route) { routes.append(route) }
        }
        return routes
    }
}
