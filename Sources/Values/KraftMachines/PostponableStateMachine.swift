import KraftRouting

/// A state machine whose deadlines can be shifted, so that keys keep their remaining time to live
/// when they move to a group with a different clock.
///
/// Each group has its own replicated clock. When keys move, the state on the earlier clock is
/// shifted to the later clock. Conform to this protocol if the state holds times of the group's
/// clock. Without it, a move is refused while the clocks differ by more than a second and the state
/// on the earlier clock has a `nextDeadline`.
public protocol PostponableStateMachine: SplittableStateMachine {
    /// Adds `span` to every time in the state, because the state's clock jumps ahead by that much.
    ///
    /// Kraft calls this method on a group's state or on the state of the arriving keys, before
    /// `absorb` joins the two. Like `apply`, it must give the same state on every replica. Runs on
    /// the event loop.
    mutating func postpone(by span: Duration)
}

/// A wrapper that keeps the program's `postpone(by:)` from writing the keys of others.
package protocol ConfinedPostponing {
    /// - Parameter owned: Nil allows all keys.
    mutating func postpone(by span: Duration, within owned: KeyPart?)
}

extension StateMachine {
    /// Calls `postpone(by:)` unless `span` is zero. Returns false if that is needed, but the
    /// machine isn't a `PostponableStateMachine` in this version of the program.
    package mutating func catchUp(by span: Duration, within owned: KeyPart? = nil) -> Bool {
        guard span > .zero else { return true }
        guard let type = Self.self as? any PostponableStateMachine.Type else { return false }
        withUnsafeMutablePointer(to: &self) { machine in
            func postpone<Machine: PostponableStateMachine>(_: Machine.Type) {
                // `Machine` is `Self`. Casting the value instead would copy it.
                UnsafeMutableRawPointer(machine).assumingMemoryBound(to: Machine.self)
                    .pointee.postpone(by: span)
            }
            func confine<Machine: ConfinedPostponing>(_: Machine.Type) {
                UnsafeMutableRawPointer(machine).assumingMemoryBound(to: Machine.self)
                    .pointee.postpone(by: span, within: owned)
            }
            guard let wrapper = type as? any ConfinedPostponing.Type else { return postpone(type) }
            confine(wrapper)
        }
        return true
    }
}
