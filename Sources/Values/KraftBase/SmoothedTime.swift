import RaftCore

/// An exponential moving average of how long something takes, such as a round trip to a peer or a
/// disk write. Each sample moves the average by a quarter of the difference. The first sample is
/// taken as it is.
package struct SmoothedTime: Sendable {
    package private(set) var value: Nanoseconds = .zero

    package init() {}

    package mutating func add(_ sample: Nanoseconds) {
        let (old, new): (UInt64, UInt64) = (value.rawValue, sample.rawValue)
        value = Nanoseconds(old == 0 ? new : old - old / 4 + new / 4)
    }
}

extension Nanoseconds {
    /// Extends a timeout that was chosen for fast links and disks by four rounds, so that it also
    /// suits slow ones. A request needs at most four rounds: one to reach a follower, one to reach
    /// the leader, one to commit, and one to wait for a round that is already in flight.
    ///
    /// - Parameter round: The time of one round of replication: see `Engine.roundTime`.
    package func extended(for round: Nanoseconds) -> Nanoseconds {
        Nanoseconds(rawValue + 4 * round.rawValue)
    }
}
