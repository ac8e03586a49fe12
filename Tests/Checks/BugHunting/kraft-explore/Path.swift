import RaftCore

/// The path to a state, printed like the dialogues in the core's tests.
struct Path {
    let bounds: Bounds
    let table: NodeTable
    let causes: [Search.Cause]

    /// A line for each step, followed by what it changes in the nodes.
    var lines: [String] {
        var nodes = Search.start(bounds)
        var lines: [String] = []
        for (place, node) in nodes.enumerated() {
            lines.append("  \(place + 1) \(node.raft.roleInWords), log \(log(of: node))")
        }
        for cause in causes {
            var letter: Letter?
            if case .arrival(let number) = cause.event { letter = table.letters[number] }
            lines.append(
                "> \(cause.node + 1) " + words(cause.event, letter)
                    + (cause.isCutShort ? ", and dies before that is on its disk" : ""))
            for (place, event) in everything(from: cause) {
                let before = nodes[place]
                _ = nodes[place].take(
                    event, letter, isCutShort: cause.isCutShort)
                let change = difference(before, nodes[place])
                if !change.isEmpty { lines.append("  \(place + 1) \(change)") }
            }
        }
        return lines
    }

    /// All events of a step, each with the position of its node.
    private func everything(from cause: Search.Cause) -> [(Int, Event)] {
        let others = (0..<bounds.replicas).filter { $0 != cause.node }
        let own = Event.reconnection(to: NodeID(UInt32(cause.node + 1)))
        return switch cause.event {
        case .timeStep: (0..<bounds.replicas).map { ($0, .timeStep) }
        case .reconnection(let id):
            [(cause.node, cause.event), (Int(id.rawValue) - 1, own)]
        case .crash where bounds.isConnected:
            [(cause.node, .crash)] + others.map { ($0, own) }
        default: [(cause.node, cause.event)]
        }
    }

    private func log(of node: Node) -> String {
        let log = node.raft.log
        guard log.lastIndex > .zero else { return "nothing" }
        return (1...log.lastIndex.rawValue).map { index in
            EntryPosition(index: LogIndex(index), term: log.term(at: LogIndex(index)) ?? .zero)
                .words
        }.joined(separator: " ")
    }

    private func difference(_ before: Node, _ after: Node) -> String {
        var changes: [String] = []
        if before.raft.roleInWords != after.raft.roleInWords {
            changes.append(after.raft.roleInWords)
        }
        if log(of: before) != log(of: after) { changes.append("log \(log(of: after))") }
        if before.raft.commitIndex != after.raft.commitIndex {
            changes.append("commit \(after.raft.commitIndex)")
        }
        if before.raft.membership != after.raft.membership {
            changes.append("goes by \(after.raft.membership.words)")
        }
        if after.holdsLease != before.holdsLease {
            changes.append(after.holdsLease ? "holds its lease" : "has no lease")
        }
        return changes.joined(separator: ", ")
    }

    private func words(_ event: Event, _ letter: Letter?) -> String {
        switch event {
        case .arrival:
            guard let letter else { return "gets nothing" }
            let message =
                switch letter.content {
                case .beat(let number, let echo): "beat \(number), echo \(echo)"
                case .raft(let message, _): message.words(entries: entries(of: message))
                }
            return "<- \(letter.from.node)  \(message)"
        case .timer: return "times out"
        case .written: return "has written to its disk"
        case .crash: return "dies and starts again"
        case .suspicion: return "loses touch with its leader"
        case .proposal: return "is given a command"
        case .read: return "is asked for a read"
        case .transfer(let node): return "is asked to hand over to \(node)"
        case .forcedElection: return "is told to campaign"
        case .change: return "is asked for a change of members"
        case .beat(let node): return "sends a beat to \(node)"
        case .reconnection(let node): return "and \(node) lose their connection and make a new one"
        case .timeStep: return "and all others see time pass"
        }
    }

    private func entries(of message: Message) -> String {
        guard case .append(let append) = message else { return "" }
        return (0..<append.count).map { offset in
            EntryPosition(index: append.previous.index + (offset + 1), term: append.entriesTerm)
                .words
        }.joined(separator: " ")
    }
}
