/// The abstract base of all requests that wait for the event loop, such as proposals and reads.
///
/// The `NodeDriver` keeps a call in its `CallTable` while the engine works on it. It then ends the
/// call through `completed`, `answer`, `fail` or `abandon`. A call ends once; its task's
/// cancellation may end it first.
///
/// `@unchecked Sendable`: the call's content belongs to the caller until the call is submitted,
/// then to the loop, and to the caller again when the call has ended. See `AwaitedCall`.
class Call: @unchecked Sendable {
    let group: GroupName?
    /// What keeps the group from serving, if the driver knows. Set before an error is reported.
    final var blockingReason: String?
    final var refusal: CommandRefusal?
    /// A query's deadline. The engine enforces it only until the query may run.
    final var deadline = Instant.never

    init(group: GroupName?) { self.group = group }

    /// The request at `position` in this call has ended. `reply` is valid only until this method
    /// returns.
    func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) { preconditionFailure("this call isn't a proposal") }

    /// The error for an outcome; nil if the request succeeded.
    final func error(for outcome: Completion.Outcome) -> KraftError? {
        KraftError(outcome, group: group, blockingReason: blockingReason, refusal: refusal)
    }

    /// A read may run now on this state machine, which has applied `index`.
    func answer(
        from box: MachineBox, at now: GroupTime, index: @autoclosure () -> LogIndex
    ) {
        preconditionFailure("this call isn't a read")
    }

    /// The call as a whole failed: its requests never reached the engine, or `error` says that
    /// their outcome is unknown.
    func fail(_ error: KraftError) { preconditionFailure("abstract") }

    var hasEnded: Bool { preconditionFailure("abstract") }

    /// The node ends while the call's requests are in flight.
    func abandon() { preconditionFailure("abstract") }
}
