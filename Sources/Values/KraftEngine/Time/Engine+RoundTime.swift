import RaftCore

/// Estimates the commit latency, so that timeouts can grow on slow networks and disks. With fixed
/// timeouts, requests would fail there although the cluster works.
extension Engine {
    private static let defaultBeat: Nanoseconds = EngineConfiguration.Timing().beatInterval

    /// How long a group may take to commit: a round trip on the slowest link, and two writes on the
    /// slowest disk, because an entry waits for the write in flight. About zero in a quick network.
    ///
    /// See docs/decisions/0057-steady-faults.md.
    package var roundTime: Nanoseconds {
        var (link, write): (Nanoseconds, Nanoseconds) = (.zero, disk.report.writeTime)
        for index in links.peers.indices where links.peers[index].liveness.isAlive {
            link = max(link, links.peers[index].liveness.roundTrip.value)
            write = max(write, links.peers[index].report.disk.writeTime)
        }
        // Round trips are measured with the periodic beats between nodes, and may come out one beat
        // interval too short. Timeouts allow for the default interval, so only the excess is added.
        let beat: UInt64 = configuration.timing.beatInterval.rawValue
        let slack: UInt64 =
            links.peers.indices.isEmpty ? 0 : beat - min(beat, Engine.defaultBeat.rawValue)
        return Nanoseconds(link.rawValue + slack + 2 * write.rawValue)
    }
}
