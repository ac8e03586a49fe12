import KraftBase
import Testing

@Suite struct RetryTests {
    private typealias Row = (code: KraftError.Code, anyCall: Bool, idempotentCall: Bool)

    private static let table: [Row] = [
        (.unavailable, true, true),
        (.overloaded, true, true),
        (.outcomeUnknown, false, true),
        (.badRequest, false, false),
        (.unauthenticated, false, false),
        (.forbidden, false, false),
        (.notFound, false, false),
        (.conflict, false, false),
        (.tooLarge, false, false),
        (.full, false, false),
        (.cancelled, false, false),
        (.staleRoute, false, false),
        (.sessionExpired, false, false),
        (.configuration, false, false),
        (.storage, false, false),
        (.notImplemented, false, false),
        (.lockLost, false, false),
        (KraftError.Code(rawValue: "earlier_release"), false, false),
        (KraftError.Code(rawValue: "of_a_later_release"), false, false),
    ]

    @Test func `each code says which calls may be retried`() {
        for (code, anyCall, idempotentCall) in Self.table {
            let error = KraftError(code, "a message")
            #expect(error.isSafeToRetry == anyCall, "\(code)")
            #expect(error.isSafeToRetryIfIdempotent == idempotentCall, "\(code)")
        }
    }

    @Test func `a call that is partly done may be retried only if it is idempotent`() {
        let error = KraftError(.overloaded, "a queue is full").with(reason: .diskFull)
        let partial = error.afterPartialEffect
        #expect(!partial.isSafeToRetry && partial.isSafeToRetryIfIdempotent)
        #expect(partial == error && partial.reason == .diskFull)
    }

    @Test func `a node that has shut down is retried only from other processes`() {
        let own = KraftError(.unavailable, "the node is not running").with(reason: .closed)
        #expect(!own.isSafeToRetry && !own.isSafeToRetryIfIdempotent)
        #expect(!own.with(code: .outcomeUnknown).isSafeToRetryIfIdempotent)
        let received = KraftError(received: own.code, own.message, reason: own.sentReason)
        #expect(received.isSafeToRetry && received.isSafeToRetryIfIdempotent)
    }
}
