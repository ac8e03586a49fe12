import KraftEngine
import RaftCore

/// Replays old bytes: someone between two nodes, such as a proxy, records what they send and sends
/// it again on a new connection. The receiver must accept none of it.
extension Simulation {
    /// Sends a node again what another one sent on an earlier connection, up to `keptBytes`. A
    /// dialler's old bytes arrive on a new connection. The other side's old bytes answer the next
    /// dial; to cause one, the present connections are reset.
    public func repeatOldBytes(from: NodeID, to: NodeID) {
        let (speaker, listener) = (position(of: from), position(of: to))
        let side = from < to ? 0 : 1
        let ends = side == 0 ? [speaker, listener] : [listener, speaker]
        let earlier = connections.filter { connection in
            connection.ends.map(\.node) == ends && !connection.kept[side].isEmpty
                && !connection.isAnsweredWithOldBytes
        }
        guard !earlier.isEmpty, nodes[listener].isUp else { return }
        // The newest connections are from boot epochs of the nodes that are still valid.
        let bytes = networkRandom.pick(Array(earlier.suffix(3))).kept[side]
        note("node \(to) hears \(bytes.count) old bytes of node \(from) again")
        if side == 0 {
            pastCoverage.count(.oldBytesRepeated)
            visit(nodes[listener], saying: [bytes])
        } else {
            oldAnswers.append((listener, speaker, bytes))
            resetConnections(between: from, and: to)
        }
    }

    /// Whether a dial is answered by someone who only replays old bytes.
    func answerWithOldBytes(_ index: Int) -> Bool {
        let (dialler, target) = (connections[index].ends[0].node, connections[index].ends[1].node)
        guard let known = oldAnswers.firstIndex(where: { ($0.from, $0.to) == (dialler, target) })
        else { return false }
        let bytes = oldAnswers.remove(at: known).bytes
        pastCoverage.count(.dialsAnsweredWithOldBytes)
        note("node \(dialler + 1) dials node \(target + 1), and hears old bytes")
        badStreams += 1
        connections[index].isAnsweredWithOldBytes = true
        connections[index].state = .open
        connections[index].wasOpen = true
        let delay = delay(from: target, to: dialler)
        schedule(
            .node(
                .connected(connection: index), node: dialler,
                bootEpoch: connections[index].ends[0].bootEpoch), after: delay)
        // Not before the dialler has sent something.
        connections[index].streams[1].lastArrival = time + delay + 2_000_000
        bytes.withUnsafeBytes { launch($0, index, side: 1) }
        launchEnd(index, side: 1)
        return true
    }
}
