/// Sends reads that may be stale (`local` and `bounded`) to the nearest replica, if this node or
/// client has no replica itself.
///
/// Nearest means the quickest to answer, so a client needn't know where it is. When such a read
/// was slow, the caller *surveys* the group: it sends the query to all nodes in the background, and
/// remembers which node answers first. Reads go to that node until it fails to answer one.
extension Caller {
    /// A quicker read has found a replica nearby, and starts no survey.
    private static let slowRead = Nanoseconds.milliseconds(5)
    /// The least time between two surveys of a group. Replicas move, so one survey isn't enough.
    private static let surveyInterval = Nanoseconds.seconds(10)
    private static let surveyedNodeLimit: Int = 64

    /// Starts a survey if another node has taken long to answer the read, and one is due.
    func considerSurvey(after request: KeyspaceRequest, to contact: GroupContact, begun: Instant) {
        let now: Instant = network.now
        guard now - begun >= Caller.slowRead, contact.nextSurvey <= now,
            case .read(let query, _, let epoch) = request.work
        else { return }
        contact.nextSurvey = now + Caller.surveyInterval
        // A local read costs a replica no message, so only its distance counts.
        var probe = KeyspaceRequest(
            contact.name,
            .read(query: query, freshness: ReadConsistency.local.forOthers, epoch: epoch),
            timeout: Duration(extended(.seconds(1))))
        probe.isForAllGroups = request.isForAllGroups
        var isDecided: Bool = false
        for node in network.nodes.prefix(Caller.surveyedNodeLimit) {
            network.ask(node, probe) { answer in
                guard !isDecided, case .done = answer.content else { return }
                (isDecided, contact.nearest) = (true, node)
            }
        }
    }
}

extension GroupCall {
    /// Whether any replica can answer the call by itself.
    var mayBeStale: Bool {
        guard case .read = attempt.work, !needsLeader, attempt.reportStep == nil else {
            return false
        }
        switch attempt.consistency {
        case .local, .bounded: return true
        case .linearizable, .lease: return false
        }
    }
}
