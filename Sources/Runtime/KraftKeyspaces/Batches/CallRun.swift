/// The first attempt of several commands for one group that has a replica on this node. They share a route, a
/// deadline and a trace. Each is an entry of its own, and ends on its own.
///
/// `@unchecked Sendable`: loop-confined.
package class CallRun: GroupCall, @unchecked Sendable {
    package typealias Command = (tag: SessionTag?, bytes: UnsafeRawBufferPointer)

    /// The most commands. Several runs fit into a session's window.
    static let limit: Int = SessionNumbers.limit / 4

    /// Exclusivity is unchecked, because accesses can't overlap and each command makes several.
    @exclusivity(unchecked) private var open: UInt64 = 0

    init(_ work: Work) {
        super.init()
        attempt.work = work
    }

    /// How many commands haven't ended.
    package final var openCount: Int { open.nonzeroBitCount }

    /// Call it once, before the run is proposed.
    final func open(count: Int) {
        precondition((1...UInt64.bitWidth).contains(count), "a run is empty or too long")
        open = .max >> (UInt64.bitWidth - count)
    }

    /// Returns true for the last command.
    @discardableResult
    final func end(_ position: Int) -> Bool {
        precondition(open & 1 << position != 0, "a command of a run has ended twice")
        open &= ~(1 << position)
        return open == 0
    }

    /// Ends the attempts that the engine will never complete.
    package final func abandon(_ error: KraftError) {
        while open != 0 { refused(open.trailingZeroBitCount, error) { _ in } }
    }

    /// Lends the commands in the order of their positions.
    package func withCommands(_ body: (UnsafeBufferPointer<Command>) -> Void) {
        preconditionFailure("abstract")
    }

    package func answered(_ position: Int, _ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        preconditionFailure("abstract")
    }

    /// - Parameter prepare: Gets the call that takes over the command's attempt, if one does, before that learns of
    ///   the error.
    package func refused(_ position: Int, _ error: KraftError, prepare: (GroupCall) -> Void) {
        preconditionFailure("abstract")
    }
}
