import RaftCore

/// Checks state-machine safety (invariant I5) in a simulation: every replica, also after a restart,
/// applies the same commands at the same indexes and reaches the same state.
///
/// The first replica to reach an index sets the expected command and digest. All others are
/// compared with that. A *track* is the number that `Oracles` gives to one incarnation of a group.
struct ApplyOracle {
    private struct Track {
        /// The hash of the command applied at each index; nil if there is none.
        var commands: [UInt64?] = [nil]
        /// The state machine's digest after each index, if some replica's batch ended there.
        var digests: [UInt64?] = [nil]
        /// The highest index that any replica has applied.
        var highest = LogIndex.zero
    }

    private var tracks: [Track] = []
    /// See `Simulation.hasChangedProgram`.
    var comparesDigests: Bool = true

    mutating func addTrack() { tracks.append(Track()) }

    /// A group was split at this index: the child's state comes from the same commands.
    mutating func copy(from parent: Int, to child: Int, upTo index: LogIndex) {
        tracks[child].commands = Array(tracks[parent].commands.prefix(Int(index.rawValue) + 1))
        tracks[child].highest = index
    }

    /// The hash of the command that was applied at an index.
    func record(_ track: Int, _ index: LogIndex) -> UInt64? {
        let commands = tracks[track].commands
        return index.rawValue < commands.count ? commands[Int(index.rawValue)] : nil
    }

    /// The index of the last command at or before `index`.
    func lastCommand(_ track: Int, upTo index: LogIndex) -> LogIndex {
        let commands = tracks[track].commands
        var position = min(Int(index.rawValue), commands.count - 1)
        while position > 0, commands[position] == nil { position -= 1 }
        return LogIndex(UInt64(position))
    }

    func highest(_ track: Int) -> LogIndex { tracks[track].highest }

    /// `node`, whose last command was at `previous`, applies one at `index`. Returns whether it is
    /// the first node to do so.
    mutating func apply(
        _ track: Int, node: NodeID, previous: LogIndex, index: LogIndex, command: UInt64
    ) -> (isNew: Bool, Finding?) {
        guard index > previous else {
            return (
                false, (.stateMachineSafety, "node \(node) applies \(index) after \(previous)")
            )
        }
        let position = Int(index.rawValue)
        while tracks[track].commands.count <= position { tracks[track].commands.append(nil) }
        for skipped in Int(previous.rawValue) + 1..<position
        where tracks[track].commands[skipped] != nil {
            return (false, (.stateMachineSafety, "node \(node) skips the command at \(skipped)"))
        }
        if let before = tracks[track].commands[position] {
            guard before != command else { return (false, nil) }
            return (
                false,
                (.stateMachineSafety, "node \(node) applies another command at \(index)")
            )
        }
        guard index > tracks[track].highest else {
            return (
                false, (.stateMachineSafety, "node \(node) applies \(index), which others skipped")
            )
        }
        tracks[track].commands[position] = command
        tracks[track].highest = index
        return (true, nil)
    }

    /// Checks a state machine's digest after the command at `index`. Returns whether there was
    /// another digest to compare it with.
    mutating func digest(
        _ track: Int, node: NodeID, index: LogIndex, digest: UInt64
    ) -> (wasCompared: Bool, Finding?) {
        guard comparesDigests else { return (false, nil) }
        let position = Int(index.rawValue)
        while tracks[track].digests.count <= position { tracks[track].digests.append(nil) }
        guard let before = tracks[track].digests[position] else {
            tracks[track].digests[position] = digest
            return (false, nil)
        }
        guard before == digest else {
            return (true, (.stateMachineSafety, "node \(node) has another state at \(index)"))
        }
        return (true, nil)
    }
}
