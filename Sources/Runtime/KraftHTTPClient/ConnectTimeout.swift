/// How long a client waits for a connection to one server. It begins short, so that the client soon
/// turns away from a dead server. It grows with the time that attempts take, because a slow link or a
/// busy server would otherwise never be reached.
package struct ConnectTimeout: Equatable, Sendable {
    private static let longestNanoseconds: UInt64 = 16_000_000_000

    package private(set) var nanoseconds: UInt64
    private let shortestNanoseconds: UInt64

    package init(seconds: UInt64) {
        shortestNanoseconds = seconds * 1_000_000_000
        nanoseconds = shortestNanoseconds
    }

    /// Records an attempt that the server's host hasn't answered at all. Short attempts find it soonest
    /// when it is back.
    package mutating func recordSilence() { nanoseconds = shortestNanoseconds }

    /// Records an attempt that has succeeded, or has timed out after the host had accepted it. The next
    /// one gets twice as long.
    package mutating func record(attemptOf elapsedNanoseconds: UInt64) {
        let doubled: UInt64 = 2 * min(elapsedNanoseconds, ConnectTimeout.longestNanoseconds / 2)
        nanoseconds = max(shortestNanoseconds, doubled)
    }
}
