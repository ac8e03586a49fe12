/// A state machine that gives out ids from a counter, such as the ids of a queue's jobs. Restoring
/// a backup or recovering from a lost quorum sets the counter back, but clients still hold the
/// later ids. The machine must skip those ids, or it would give them out twice.
package protocol NumberingStateMachine {
    /// Skips all ids that any copy of this state can have given out by this time.
    mutating func skipIdentifiers(upTo time: GroupTime)
}

extension StateMachine {
    /// Calls `skipIdentifiers(upTo:)`. Does nothing unless this is a `NumberingStateMachine`.
    package mutating func skipAnyIdentifiers(upTo time: GroupTime) {
        guard var machine = self as? any NumberingStateMachine else { return }
        machine.skipIdentifiers(upTo: time)
        if let changed = machine as? Self { self = changed }
    }
}
