import KraftRouting

/// The steps of a closure's transaction between its vote and its decision.
extension TransactionCoordinator {
    /// Whether the transaction ends with a `ReadStep`, so that its owner needs a `ReadCheck`.
    package var isOfClosure: Bool { transaction.hasReads }

    /// Whether the attempt has all its locks, and the owner must call one of the four methods below. That is so
    /// after each vote on which all groups have said yes.
    package var awaitsOwner: Bool { stage == .awaitingOwner }

    /// Whether a group has refused commands of the closure. Their locks then don't keep other closures from reading.
    package var hasRefusedCommands: Bool { parts.contains { $0.replies?.last?.isEmpty == false } }

    /// Whether the attempt's groups have voted more than once.
    package var isRenewed: Bool { !renewedKeys.isEmpty }

    /// The present or last attempt.
    package var attempt: TransactionID? { head?.id }

    /// Commits, because all reads hold. A command's failure counts only now, since a stale read may cause one.
    package mutating func proceed() -> [Order] {
        stage = .voting
        hasUncheckedReads = false
        for (index, part) in parts.enumerated() {
            guard let bytes = part.replies?.last, !bytes.isEmpty else { continue }
            let failure: TransactionReply? = bytes.withUnsafeBytes {
                var reader = ByteReader($0)
                return try? TransactionReply(from: &reader)
            }
            if let failure { note(failure, from: index) } else { isDoomed = true }
        }
        return rejection == nil ? endVote() : reportRejection() + endVote()
    }

    /// Has the groups vote on what the program has read and added under the attempt's locks. Returns nil if that
    /// is too much together with the locked keys.
    package mutating func resume(with next: Transaction, _ router: some KeyOwners) -> [Order]? {
        precondition(awaitsOwner, "the attempt has kept no locks")
        var whole: Transaction = next
        // The other keys are still locked with the last run's commands. Preparing them again drops those.
        let unfenced: [KeyBytes] = next.steps.filter { !$0.isFence }.map(\.key)
        var keys = Set(unfenced)  // ordered: looked up only
        for index in parts.indices.dropFirst() where !isFence(index) {
            for key in parts[index].keys where keys.insert(key).inserted {
                whole.add(.absent, on: key)
            }
        }
        guard let primary, whole.partCount < Transaction.partLimit else { return nil }
        renewedKeys = []
        for index in parts.indices where !isFence(index) {
            let steps: [Transaction.Step] = parts[index].steps.map { transaction.steps[$0] }
            renewedKeys.formUnion(steps.filter { $0.lock != .absent }.map(\.key))
        }
        transaction = whole
        hasFences = whole.steps.contains(where: \.isFence)
        parts = whole.shares(primary: primary, by: router)
        for index in parts.indices { parts[index].isLocked = !isFence(index) }
        return beginVote(waitsInLine: true)
    }

    /// Unlocks the keys, and asks for another attempt.
    package mutating func retry() -> [Order] {
        precondition(awaitsOwner, "the attempt has kept no locks")
        return release()
    }

    /// Unlocks the keys, and ends without an answer.
    package mutating func abandon() -> [Order] {
        hasAnswered = true
        return retry()
    }
}
