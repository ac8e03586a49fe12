import KraftEngine
import KraftRouting
import RaftCore

/// A broken invariant that an oracle found.
package typealias Finding = (invariant: Violation.Invariant, message: String)

/// A group on one node, as the oracles see it after each batch of events.
struct GroupSample {
    var id: GroupID
    var role: GroupStatus.Role
    var term: Term
    var leader: NodeID
    var commit: LogIndex
    var applied: LogIndex
    /// The last entry, durable or not.
    var last: LogIndex
    var lastTerm: Term?
    /// The position before the first entry that the log holds.
    var base = EntryPosition.start
    var isDamaged = false
    /// The log's configurations from the last committed one on, ascending.
    var configurations: [Raft.Configuration] = []
}

/// All oracles of a `Simulation`. An oracle checks an invariant across all nodes, from what the
/// simulation tells it, and returns a `Finding` when the invariant is broken.
///
/// The oracles share one numbering of groups. Each incarnation of a group gets a *track*, which is
/// its index in `ids`. A group that is removed and created again therefore starts with a clean
/// record.
struct Oracles {
    private(set) var ids: [GroupID] = []
    let nodes: Int
    var leaders = LeaderOracle()
    var logs = LogOracle()
    var applies = ApplyOracle()
    var durability: DurabilityOracle
    var times = TimeOracle()
    var requests = RequestOracle()
    var sessions = SessionOracle()

    init(nodes: Int) {
        self.nodes = nodes
        durability = DurabilityOracle(nodes: nodes)
    }

    /// The track of a group's incarnation. Adds a track if the id is unknown.
    mutating func track(of id: GroupID) -> Int {
        if let track = ids.firstIndex(of: id) { return track }
        ids.append(id)
        leaders.addTrack()
        logs.addTrack()
        applies.addTrack()
        times.addTrack()
        durability.addTrack()
        requests.addTrack()
        return ids.count - 1
    }

    /// All copies of a group are lost. A group that gets the same id starts with a clean record.
    mutating func lose(_ id: GroupID) {
        let track: Int = track(of: id)
        durability.remove(track)
        ids[track] = GroupID(UInt64(track))
    }

    /// A group was split at this index.
    mutating func split(_ parent: Int, off child: Int, at index: LogIndex) {
        logs.begin(child, behind: index)
        applies.copy(from: parent, to: child, upTo: index)
        sessions.copy(from: parent, to: child)
    }

    // MARK: Disks

    /// A record became durable on a node's disk.
    ///
    /// - `isAgain`: the disk is read again after a crash.
    mutating func see(_ record: LogFollower.Record, node: Int, isAgain: Bool) -> Finding? {
        switch record {
        case .groupCreated(let id, let replica):
            durability.create(track(of: id), node: node, replica)
            return nil
        case .groupRemoved(let id, let isFormerMember):
            guard let track = ids.firstIndex(of: id) else { return nil }
            durability.remove(track, node: node, isFormerMember: isFormerMember)
            return nil
        case .hardState(let id, let term, let vote):
            guard let track = ids.firstIndex(of: id) else { return nil }
            return durability.set(track, node: node, HardState(term: term, vote: vote))
        case .entries(let id, let first, let term, let hashes):
            guard let track = ids.firstIndex(of: id) else { return nil }
            return durability.append(
                track, node: node, first: first, term: term, hashes: hashes
            ) { [logs] in isAgain ? nil : logs.committedTerm(track, $0) }
        case .rewritten(let id, let first, let term, let hashes):
            return durability.rewrite(
                track(of: id), node: node, first: first, term: term, hashes: hashes)
        case .checkpoint(let id, let replica, let state, let base, _, let isReset):
            let track = track(of: id)
            return durability.checkpoint(
                track, node: node, replica, state, base: base, isReset: isReset, isAgain: isAgain
            ) { [logs] in logs.committedTerm(track, $0) }
        }
    }

    /// A client was told that its write took effect. Checks that this very command was applied at
    /// `index`.
    mutating func acknowledge(
        _ ticket: RequestOracle.Ticket, command: UInt64, request: Int, index: LogIndex
    ) -> Finding? {
        guard let track = ticket.track else { return nil }
        if let finding = requests.acknowledge(ticket, command: command, index: index) {
            return finding
        }
        guard let record = applies.record(track, index) else {
            return (.acknowledgement, "\(name(track)): \(index) is acknowledged, applied nowhere")
        }
        guard record == command else {
            return (
                .acknowledgement, "\(name(track)): \(index) was acknowledged for another command"
            )
        }
        return nil
    }

    func name(_ track: Int) -> String { "group \(ids[track])" }
}
