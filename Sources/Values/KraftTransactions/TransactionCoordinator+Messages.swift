import KraftRouting

/// What a coordinator and its owner tell each other.
extension TransactionCoordinator {
    /// What the owner has to do.
    package enum Order: Hashable, Sendable {
        /// Send the command to the group, and pass the result to `take` with this number. `prepare`
        /// and `decide` must not be sent again unless they certainly had no effect. If the
        /// transaction belongs to a session, send a command that `endsTransaction` in that session. An
        /// `atomic` whose number isn't 0 has only fences, and belongs to no session.
        case send(Int, to: Route, TransactionCommand)
        /// Send this `finish` and ignore the result. It removes the attempt from the `LockLine`.
        case withdraw(from: Route, TransactionCommand)
        /// Report the outcome to the caller. This order is given once.
        case answer(Transaction.Outcome)
        /// The attempt met a conflict, or the routing has changed. Back off for a short random
        /// time, then call `begin` or `giveUp`.
        case pause
        /// Tell the primary soon that the attempt is over. These messages may be batched.
        case settle(TransactionHead)
    }

    /// The result of sending a command.
    package enum Answer: Hashable, Sendable {
        case reply(TransactionReply)
        /// The command had no effect, because the group doesn't own the keys any more.
        case stale
        /// The command had no effect.
        case failed(KraftError)
        /// The command may have taken effect, or may still do so.
        case unknown(KraftError)
    }

    static let tooManyKeys = KraftError(
        .tooLarge,
        "a transaction has at most \(Transaction.bulkKeyLimit) keys, and 1 MiB of commands on each")
    static let tooLarge = KraftError(
        .tooLarge,
        "the values that a transaction uses in a group, or returns, are too long together, or it writes "
            + "too many keys there, or one of more than \(KeyBytes.sizeLimitBytes) bytes")
    static let otherRecord = KraftError(
        .badRequest,
        "a command of the transaction uses a record other than its key's. Nothing took effect: "
            + "give each record a command of its own")
    /// The error for a sequence number whose remembered reply is a conflict, so it can't be reused.
    package static let spent = KraftError(
        .conflict,
        "another transaction was in the way, and the session remembers that. Nothing took effect: send it "
            + "again, with the next number"
    ).with(reason: .spentSequence)
    static let forgotten = KraftError(
        .outcomeUnknown, "the group doesn't remember any more what became of the transaction")

}

extension KraftError {
    /// This error as `outcomeUnknown`, for a transaction that the client has sent again. An earlier
    /// try may have taken effect, although this try has failed.
    package var ofRepetition: KraftError {
        // `sessionExpired` promises nothing about earlier attempts.
        guard code != .sessionExpired, code != .outcomeUnknown else { return self }
        return KraftError(
            .outcomeUnknown,
            "the transaction may have taken effect before; this time it failed: \(message)",
            group: group, leader: leader)
    }
}
