import RaftCore

extension Engine {
    private static let defaultBeat: Nanoseconds = EngineConfiguration.Timing().beatInterval

    /// How long a group may take to commit: a round trip on the slowest link, and two writes on the slowest
    /// disk, because an entry waits for the write in flight. About zero in a quick network.
    ///
    /// See docs/decisions/0057-steady-faults.md.
    package var roundTime: Nanoseconds {
        var (link, write): (Nanoseconds, Nanoseconds) = (.zero, disk.report.writeTime)
        for index in peers.indices where peers[index].liveness.isAlive {
            link = max(link, peers[index].liveness.roundTrip.value)
            write = max(write, peers[index].report.disk.writeTime)
        }
        // A measured round trip may be a beat interval too short. Timeouts have room for the default one.
        let beat: UInt64 = configuration.timing.beatInterval.rawValue
        let slack: UInt64 =
            peers.indices.isEmpty ? 0 : beat - min(beat, Engine.defaultBeat.rawValue)
        return Nanoseconds(link.rawValue + slack + 2 * write.rawValue)
    }
}
