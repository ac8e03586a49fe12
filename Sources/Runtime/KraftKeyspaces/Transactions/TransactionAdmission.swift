/// A check that may refuse a `SpanningTransaction` before any of its commands is sent.
package protocol TransactionAdmission: Sendable {
    func check(until deadline: ContinuousClock.Instant) async throws(KraftError)
}
