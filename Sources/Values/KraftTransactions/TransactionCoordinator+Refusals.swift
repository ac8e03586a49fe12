/// Finds the first refusal of a transaction, although its groups vote side by side, and some only at the end.
extension TransactionCoordinator {
    /// Records a no vote that a retry would not change.
    mutating func note(_ reply: TransactionReply, from index: Int) {
        parts[index].isRefused = true
        var reply: TransactionReply = reply
        if case .refused(let refusal) = reply { reply = .refused(original(refusal, of: index)) }
        guard position(of: reply) < rejection.map(position) ?? .max else { return }
        (rejection, rejectionRound) = (reply, parts[index].round)
    }

    /// The place of the refused part in the order of execution, in which conditions come first.
    private func position(of reply: TransactionReply) -> Int {
        switch reply {
        case .refused(.condition(let index, _)): index
        case .refused(.step(let index, _)): transaction.conditions.count + index
        default: -1
        }
    }

    /// The parts that begin before `rejection`, and have no refusal. A bulk transaction doesn't wait for them.
    private var partsBeforeRejection: [Int] {
        guard let end = rejection.map(position), !isBulk else { return [] }
        return parts.indices.filter { index in
            let part: TransactionPiece = parts[index]
            let first: Int? =
                part.conditions.first ?? part.steps.first.map { transaction.conditions.count + $0 }
            return !part.isRefused && first ?? .max < end
        }
    }

    /// Whether all earlier parts were certainly acceptable at the moment of `rejection`. A part that has voted beside
    /// it may have voted later, and a doomed attempt may have withdrawn its locks. A fence that holds has always held.
    var isRejectionFirst: Bool {
        partsBeforeRejection.allSatisfy { index in
            parts[index].replies != nil
                && (isOfClosure || isFence(index)
                    || parts[index].round < rejectionRound && !isDoomed)
        }
    }

    /// Answers as soon as the first refusal is known. In a session, the primary must record it first.
    mutating func reportRejection() -> [Order] {
        guard !isInSession, let outcome = rejection.flatMap(TransactionCoordinator.outcome),
            isRejectionFirst
        else { return [] }
        return fail(outcome)
    }

    /// Asks the earlier parts that haven't voted, which are fences and the primary. Once they all have, it asks
    /// again those that have refused.
    mutating func askForEarlierRefusals() -> [Order] {
        let unasked: [Int] = partsBeforeRejection.filter { parts[$0].replies == nil }
        guard unasked.first != 0 else {
            parts[0].keys = keys(among: parts[0])
            parts.insert(TransactionPiece(route: parts[0].route), at: 0)
            return send(to: unasked.map { $0 + 1 })
        }
        guard unasked.isEmpty else { return send(to: unasked) }
        let refused: [Int] = parts.indices.filter { parts[$0].isRefused }
        for index in refused { (parts[index].isRefused, parts[index].hasVoted) = (false, false) }
        rejection = nil
        return send(to: refused)
    }
}
