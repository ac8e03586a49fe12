/// Repeats `attempt` with twice the lifetime, in milliseconds, until it returns true.
///
/// A session, lease or lock is right to expire if the machine is too slow to use it in time. The
/// attempt must scale its own waits with the lifetime, so that a fault fails every attempt.
func withGrowingLifetime(
    from milliseconds: Int, _ what: String, _ attempt: (Int) async throws -> Bool
) async throws {
    for doublings in 0...5 where try await attempt(milliseconds << doublings) { return }
    throw HarnessError(description: "with no lifetime up to \(milliseconds << 5) ms: \(what)")
}
