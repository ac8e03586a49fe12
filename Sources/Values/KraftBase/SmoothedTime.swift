import RaftCore

/// A moving average of how long something takes. One outlier moves it by a quarter of the difference.
package struct SmoothedTime: Sendable {
    package private(set) var value: Nanoseconds = .zero

    package init() {}

    package mutating func add(_ sample: Nanoseconds) {
        let (old, new): (UInt64, UInt64) = (value.rawValue, sample.rawValue)
        value = Nanoseconds(old == 0 ? new : old - old / 4 + new / 4)
    }
}

extension Nanoseconds {
    /// A timeout that suits quick links and disks, extended by the rounds that slow ones need. A request
    /// takes four at most: to a follower, to its leader, the commit, and the wait for an earlier round.
    ///
    /// - Parameter round: See `Engine.roundTime`.
    package func extended(for round: Nanoseconds) -> Nanoseconds {
        Nanoseconds(rawValue + 4 * round.rawValue)
    }
}
