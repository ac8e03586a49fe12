/// Counts reserved bytes against a limit, so that a port's clients can't exhaust the node's memory.
/// The HTTP port has one budget for the bodies of all requests in flight. The Redis port has one
/// for the commands that its clients have queued.
package struct BodyBudget {
    package let limitBytes: Int
    package private(set) var reservedBytes = 0

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// Reserves bytes. Returns false, and reserves nothing, if there is no room.
    package mutating func take(_ bytes: Int) -> Bool {
        guard bytes <= limitBytes - reservedBytes else { return false }
        reservedBytes += bytes
        return true
    }

    /// Releases bytes that `take` has reserved.
    package mutating func give(_ bytes: Int) {
        reservedBytes -= bytes
        precondition(reservedBytes >= 0, "more bytes were released than reserved")
    }
}
