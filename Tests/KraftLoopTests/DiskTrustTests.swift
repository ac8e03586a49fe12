import KraftLoop
import Testing

@Suite struct DiskTrustTests {
    private let millisecond: UInt64 = 1_000_000

    @Test func `the loop risks a wait only right after a quick write`() {
        var trust = DiskTrust()
        #expect(!trust.allowsWaiting(at: 0))
        trust.noteDurable(begunAt: 10 * millisecond, now: 11 * millisecond)
        #expect(trust.allowsWaiting(at: 12 * millisecond))
        #expect(!trust.allowsWaiting(at: 14 * millisecond))
        trust.noteDurable(begunAt: 20 * millisecond, now: 30 * millisecond)
        #expect(!trust.allowsWaiting(at: 30 * millisecond))
    }

    @Test func `after a wait, it risks none for twenty times as long`() {
        var trust = DiskTrust()
        trust.noteBegun(calledAt: 0, now: 10 * millisecond)
        for (time, isAllowed) in [(209, false), (210, true)] as [(UInt64, Bool)] {
            trust.noteDurable(begunAt: (time - 1) * millisecond, now: time * millisecond)
            #expect(trust.allowsWaiting(at: time * millisecond) == isAllowed)
        }
    }
}
