import KraftServer
import Testing

@testable import KraftQueueService

@Suite struct SQSErrorTests {
    @Test func `an error that passes is a 503, because workers give up on 4xx`() {
        for code: KraftError.Code in [.full, .overloaded, .unavailable, .outcomeUnknown] {
            #expect(SQSError(KraftError(code, "later")).status == 503, "\(code)")
        }
    }
}
