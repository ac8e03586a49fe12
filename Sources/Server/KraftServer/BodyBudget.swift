/// Limits the total memory for the bodies of all requests in flight, or for what Redis clients have queued.
package struct BodyBudget {
    package let limitBytes: Int
    package private(set) var reservedBytes = 0

    package init(limitBytes: Int) { self.limitBytes = limitBytes }

    /// Returns false, and reserves nothing, if there is no room.
    package mutating func take(_ bytes: Int) -> Bool {
        guard bytes <= limitBytes - reservedBytes else { return false }
        reservedBytes += bytes
        return true
    }

    package mutating func give(_ bytes: Int) {
        reservedBytes -= bytes
        precondition(reservedBytes >= 0, "more bytes were released than reserved")
    }
}
