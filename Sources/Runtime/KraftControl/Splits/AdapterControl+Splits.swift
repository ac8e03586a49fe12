/// Passes requests that change a group's keys to the engine.
extension AdapterControl {
    /// Checks that the group is open here and can be split, and lets `body` make the request.
    ///
    /// - Parameter child: The group that a split makes.
    package func changeKeys(
        of name: GroupName, child: GroupName? = nil, timeout: Duration,
        _ body: @escaping @Sendable (inout Engine, Request) throws(KraftError) -> Void
    ) async throws(KraftError) {
        try await request(about: name) { [self] token throws(KraftError) in
            guard let box = host.opened(name)?.box else { throw .noSuchGroup(name) }
            guard box.traits.splittable != nil else {
                throw KraftError(
                    .conflict, "the group's state machine isn't a SplittableStateMachine",
                    group: name)
            }
            try submit(token, to: name, timeout: timeout, body)
        } finish: { [self] outcome, _ throws(KraftError) in
            if case .refused(let refusal, let leader) = outcome,
                let message = message(refusal, name, child)
            {
                throw KraftError(
                    .conflict, message, group: name, leader: leader.isNone ? nil : leader)
            }
            try check(outcome, of: name)
        }
    }

    /// Makes a group keep track of the keys that it owns. Its epoch becomes at least `least`.
    func own(
        _ part: KeyPart, by name: GroupName, at epoch: Epoch, atLeast least: Epoch = .first,
        timeout: Duration
    ) async throws(KraftError) {
        try await changeKeys(of: name, timeout: timeout) { engine, request in
            engine.own(
                part, request.slot, at: epoch, atLeast: least, token: request.token,
                deadline: request.deadline, now: request.now)
        }
    }

    /// Gives keys to another group. The receiver must be on the same adapter, because the two groups
    /// coordinate over that adapter's connections.
    func give(_ part: KeyPart, of giver: GroupStatus, to receiver: GroupStatus, timeout: Duration)
        async throws(KraftError)
    {
        try await changeKeys(of: giver.name, timeout: timeout) {
            engine, request throws(KraftError) in
            guard engine.slot(of: receiver.name).map({ engine.id(of: $0) }) == receiver.id else {
                throw KraftError(
                    .notFound, "\(receiver.name) isn't on the same adapter of this node",
                    group: giver.name)
            }
            engine.give(
                part, of: request.slot, to: receiver.id, at: receiver.epoch, from: giver.epoch,
                token: request.token, deadline: request.deadline, now: request.now)
        }
    }

    private func message(_ refusal: Completion.Refusal, _ name: GroupName, _ child: GroupName?)
        -> String?
    {
        switch refusal {
        case .staleRoute: "the group's keys have changed meanwhile"
        case .badChange:
            child == nil
                ? "the group doesn't own all of these keys"
                : "a split must take some of the group's own keys, and leave it others"
        case .conflict:
            host.inspect { engine in
                engine.slot(of: name).flatMap { engine.errorBlockingRangeChange($0, into: child) }
            } ?? "the group was busy with another change a moment ago"
        default: nil
        }
    }
}
