import KraftEngine
import RaftCore

/// A replay fault for the peer protocol: someone between two nodes, such as a proxy, records what
/// they send and sends it again on a new connection. The receiver must accept none of it.
extension Simulation {
    /// Replays to node `to` what node `from` sent it on an earlier connection, up to
    /// `SimulationOptions.Network.keptBytes`. A dialler's old bytes arrive on a new connection. The
    /// other side's old bytes answer the next dial; to cause one, the present connections are
    /// reset.
    public func repeatOldBytes(from: NodeID, to: NodeID) {
        let (speaker, listener) = (position(of: from), position(of: to))
        // The node with the lower id dials, and the dialler is side 0 of a connection.
        let side = from < to ? 0 : 1
        let ends = side == 0 ? [speaker, listener] : [listener, speaker]
        let earlier = connections.filter { connection in
            connection.ends.map(\.node) == ends && !connection.kept[side].isEmpty
                && !connection.isAnsweredWithOldBytes
        }
        guard !earlier.isEmpty, nodes[listener].isUp else { return }
        // Prefer recent connections: their nodes are least likely to have restarted since.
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

    /// Answers a dial with recorded bytes, if `repeatOldBytes` has planned that. Returns whether it
    /// did. The real target never sees the connection.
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
        // Wait 2 ms more, so that the dialler has sent its hello before the old bytes arrive.
        connections[index].streams[1].lastArrival = time + delay + 2_000_000
        bytes.withUnsafeBytes { launch($0, index, side: 1) }
        launchEnd(index, side: 1)
        return true
    }
}
