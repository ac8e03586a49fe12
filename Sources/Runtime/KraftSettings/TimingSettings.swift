import KraftMultiRaft

/// The timing settings of `kraft-node run`, in milliseconds. The initializer checks the election
/// timeout and the leader's lease against the heartbeat interval, and `apply` copies them to the
/// engine's configuration.
package struct TimingSettings: Equatable {
    package var heartbeat: UInt64
    package var election: UInt64
    /// How long a leader may answer reads without asking a quorum. 0 means no leases.
    package var lease: UInt64
    /// How long the members that are added to a group may take to catch up.
    package var catchUp: UInt64

    package init(_ reader: SettingsReader) {
        heartbeat = reader.milliseconds(.heartbeatMilliseconds, 10...10_000)
        election = reader.milliseconds(.electionMilliseconds, 100...60_000)
        lease = reader.milliseconds(.leaseMilliseconds, 0...60_000)
        catchUp = reader.milliseconds(.catchUpMilliseconds, 100...86_400_000)
        guard !reader.isWrong(.heartbeatMilliseconds) else { return }
        if election < 3 * heartbeat, !reader.isWrong(.electionMilliseconds) {
            reader.refuse(
                .electionMilliseconds,
                "\(election) is too short for a heartbeat-interval-ms of \(heartbeat); write at least \(3 * heartbeat)"
            )
        }
        if reader.text(.heartbeatMilliseconds) != nil, (1..<2 * heartbeat).contains(lease) {
            reader.refuse(
                .leaseMilliseconds,
                "\(lease) ends before a heartbeat-interval-ms of \(heartbeat) renews it; write 0 or at least \(2 * heartbeat)"
            )
        }
    }

    package func apply(to timing: inout EngineConfiguration.Timing) {
        (timing.beatInterval, timing.electionTimeout) = (
            .milliseconds(heartbeat), .milliseconds(election)
        )
        (timing.leaseDuration, timing.catchUpTimeout) = (
            .milliseconds(lease), .milliseconds(catchUp)
        )
        // A long election timeout implies a slow network, so scale these times with it.
        timing.electionSpread = .milliseconds(election * 2 / 5)
        timing.handshakeTimeout = max(timing.handshakeTimeout, .milliseconds(election * 2))
    }
}
