import KraftHTTPClient
import Testing

@Suite("Failover")
struct FailoverTests {
    @Test("stays with the node that has answered, and goes on in turn when that node fails")
    func order() async {
        let failover = Failover(["a", "b", "c"])
        #expect(!failover.hasAnswered)
        #expect(await failover.first { $0 == "b" ? $0 : nil } == "b")
        #expect(failover.hasAnswered)
        var asked: [String] = []
        let found: String? = await failover.first {
            asked.append($0)
            return nil
        }
        #expect(found == nil)
        #expect(asked == ["b", "c", "a"])
    }

    @Test("resends after an unknown outcome only what is repeatable", arguments: [false, true])
    func unknownOutcome(isRepeatable: Bool) {
        var attempts = Failover(["a", "b", "c"]).attempts(isRepeatable: isRepeatable)
        _ = attempts.next()
        attempts.fail(mayHaveTakenEffect: false)
        #expect(attempts.hasNext)
        _ = attempts.next()
        attempts.fail(mayHaveTakenEffect: true)
        #expect(attempts.canResend == isRepeatable)
        #expect(attempts.hasNext == isRepeatable)
    }

    @Test("skips no node when two requests fail at the same node")
    func concurrentFailures() {
        let failover = Failover(["a", "b", "c"])
        var one = failover.attempts(isRepeatable: true)
        var other = failover.attempts(isRepeatable: true)
        var asked: [String] = [one.next(), other.next()]
        one.fail(mayHaveTakenEffect: false)
        other.fail(mayHaveTakenEffect: false)
        asked.append(other.next())
        #expect(asked == ["a", "a", "b"])
    }
}
