import KraftRouting

/// A state machine whose deadlines can be shifted, so that keys keep their remaining time to live
/// when they move to a group with a different clock, or when the wall clocks are set ahead.
///
/// Each group has its own replicated clock. When keys move, the state on the earlier clock is
/// shifted to the later clock. Conform to this protocol if the state holds times of the group's
/// clock. Without it, a move is refused while the clocks differ by more than a second and the state
/// on the earlier clock has a `nextDeadline`.
public protocol PostponableStateMachine: SplittableStateMachine {
    /// Adds `span` to every time in the state, because the state's clock jumps ahead by that much.
    ///
    /// Kraft calls this method on a group's state or on the state of the arriving keys, before
    /// `absorb` joins the two. It also calls it when the wall clocks jump ahead under running nodes.
    /// Like `apply`, it must give the same state on every replica. Runs on the event loop.
    mutating func postpone(by span: Duration)
}

extension StateMachine {
    /// Calls `postpone(by:)` unless `span` is zero. Returns false if that is needed, but the
    /// machine isn't a `PostponableStateMachine` in this version of the program.
    package mutating func catchUp(by span: Duration, within owned: KeyPart? = nil) -> Bool {
        guard span > .zero else { return true }
        guard let postponable = Self.traits.postponable else { return false }
        func postpone<Machine: PostponableStateMachine>(_ type: Machine.Type) {
            recast(as: type) { $0.postpone(by: span) }
        }
        func confine<Wrapper: MachineWrapper>(_ type: Wrapper.Type) {
            recast(as: type) { $0.postpone(by: span, within: owned) }
        }
        if let wrapper = Self.traits.wrapper { confine(wrapper) } else { postpone(postponable) }
        return true
    }
}
