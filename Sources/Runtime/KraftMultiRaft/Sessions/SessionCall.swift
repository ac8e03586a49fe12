/// A pending request to open, touch or close sessions of a group. The change goes through the
/// group's log like a command. A task waits on this object in `Group+Sessions.swift`, and gets the
/// bytes of the group's reply.
final class SessionCall: WaitingCall<Result<[UInt8], KraftError>>, @unchecked Sendable {
    let change: SessionChange

    init(_ change: SessionChange, group: GroupName?) {
        self.change = change
        super.init(group: group)
    }

    override func value(for error: KraftError) -> Result<[UInt8], KraftError> { .failure(error) }

    override func completed(
        _ position: Int, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        if let error = error(for: outcome) { return fail(error) }
        resume(.success(Array(reply)))
    }
}
