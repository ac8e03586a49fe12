// Short descriptions of Raft replicas, messages and memberships, for the traces that tests and the
// model checker print. In them, `t3` is term 3, and `7@3` is entry 7 of term 3.

extension EntryPosition {
    package var words: String { "\(index)@\(term)" }
}

extension Raft {
    package var roleInWords: String {
        let inTerm = "in t\(term)"
        return switch role {
        case .leader: "leads \(inTerm)"
        case .candidate: "is candidate \(inTerm)"
        case .preCandidate: "asks who would vote for it \(inTerm)"
        case .follower: leader.isNone ? "follows nobody \(inTerm)" : "follows \(leader) \(inTerm)"
        }
    }
}

extension Message {
    /// The message in one line.
    ///
    /// - Parameter entries: A description of the entries, if the message is an append.
    package func words(entries: String) -> String {
        switch self {
        case .append(let m):
            let what = m.count == 0 ? "nothing" : entries
            return "append t\(m.term) \(what) behind \(m.previous.words), commit \(m.commit)"
        case .appendReply(let m) where m.isRejected:
            return "reject t\(m.term) behind \(m.index), perhaps \(m.hint.words)"
        case .appendReply(let m): return "accept t\(m.term) up to \(m.index)"
        case .heartbeat(let m):
            return "heartbeat t\(m.term) commit \(m.commit), read \(m.readSequence)"
        case .heartbeatReply(let m): return "heartbeat-reply t\(m.term) read \(m.readSequence)"
        case .vote(let m):
            return "\(m.isPreVote ? "pre-vote" : "vote")? t\(m.term) last \(m.last.words)"
                + (m.isTransfer ? ", told by the leader" : "") + (m.isForced ? ", forced" : "")
        case .voteReply(let m):
            return "\(m.isPreVote ? "pre-vote" : "vote") t\(m.term) "
                + (m.isGranted ? "granted" : "refused")
        case .timeoutNow(let m): return "campaign-now t\(m.term)"
        case .resigned(let m): return "resigned t\(m.term)"
        case .removed(let m):
            return "removed t\(m.term), by what is committed up to \(m.committed.words)"
        case .snapshot(let m):
            return "offer t\(m.term) the state up to \(m.position.words), "
                + m.configuration.membership.words
        }
    }
}

extension Membership {
    /// The voters, in a joint configuration the old ones too, and the learners; `w` marks a
    /// witness.
    package var words: String {
        func names(_ set: MemberSet) -> String {
            members.indices.filter { set.contains($0) }.map { position in
                "\(members[position].node)" + (witnesses.contains(position) ? "w" : "")
            }.joined(separator: " ")
        }
        let all = MemberSet(firstPositions: members.count)
        let learners = all.subtracting(voters.union(outgoing))
        return "{" + names(voters) + (isJoint ? " was " + names(outgoing) : "")
            + (learners.isEmpty ? "" : " learns " + names(learners)) + "}"
    }
}
