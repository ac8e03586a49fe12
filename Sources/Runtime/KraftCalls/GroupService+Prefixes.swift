/// Keeps a client's command within the prefixes of its token, for a machine without a partition key.
///
/// The log knows nothing of tokens, so the replica rehearses the command before it proposes it. That
/// misses a key which the command chooses by a record that changes in between.
extension GroupService {
    /// Like `serve`, but refuses a command that would use a key without one of these prefixes.
    func serve(
        command call: GroupCall, within prefixes: [[UInt8]], _ group: GroupContact,
        _ keyspace: HostedKeyspace
    ) {
        guard [.leader, .follower].contains(replica(of: group)),
            let box = host.openReplica(at: GroupSlot(rawValue: group.slot))?.box
        else { return call.refused(.noSuchGroup(group.name)) }
        if let error = box.blockingError(group: group.name) { return call.refused(error) }
        let slot = GroupSlot(rawValue: group.slot)
        let applied: LogIndex = host.inspect { $0.queriedIndex(of: slot) }
        let context = ApplyContext(index: applied.rawValue + 1, time: host.time(of: slot))
        let isWithin: @Sendable () -> Bool = { [command = call.attempt.payload] in
            keyspace.keeps(command, within: prefixes, in: box, at: context)
        }
        guard box.anyWorker != nil else {
            return isWithin() ? serve(call) : call.refused(.usesOtherKeys)
        }
        host.offload(for: box, deadline: call.attempt.deadline, isWithin) { [self] result in
            switch result {
            case .failure(let error): call.refused(error)
            case .success(false): call.refused(.usesOtherKeys)
            case .success(true):
                guard host.acceptsRequests, replica(of: group) != .absent else {
                    return call.refused(.noSuchGroup(group.name))
                }
                serve(call)
            }
        }
    }
}

extension KraftError {
    /// Refuses a request of a token with prefixes. It names no key, because keys may be secret.
    package static func beyondPrefixes(_ what: String) -> KraftError {
        KraftError(.forbidden, "the token is limited to prefixes, and the request \(what)")
    }

    static var usesOtherKeys: KraftError {
        .beyondPrefixes("makes the state machine use a key, a range or a count outside of them")
    }
}
