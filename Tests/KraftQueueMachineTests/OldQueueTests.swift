import KraftMachines
import RaftCore
import Testing

@testable import KraftQueueMachine

/// A `Group` without options applies the commands of format 4.
@Suite struct OldQueueTests {
    private let differs: Comment = "an old queue replays differently"

    @Test func `a purge keeps the idempotency keys`() {
        var group = Group()
        let first = group.enqueue("x") { $0.key = JobKey("key") }
        group.apply(.purge)
        #expect(group.enqueue("x") { $0.key = JobKey("key") } == first, differs)
    }

    @Test func `a message that keeps failing stays in front`() {
        var group = Group { $0.followsSQS = true }
        for text in ["bad", "one"] { group.enqueue(text) }
        group.wait(1)
        #expect(group.work(5) == Array(repeating: "bad", count: 5), differs)
    }

    @Test func `a lease that has ended can't be extended`() throws {
        var group = Group { $0.followsSQS = true }
        group.enqueue("x")
        let job = try #require(group.lease().first)
        group.wait(1_000)
        #expect(group.settle(.extend(milliseconds: 5_000), job) == .settled([.notLeased]), differs)
    }

    @Test func `a job's own limit on its tries holds beside a redrive policy`() {
        var group = Group { $0.redrive = .init(queue: "dead", deliveryLimit: 5) }
        group.enqueue("bad") { $0.deliveryLimit = 1 }
        #expect(group.work(1) == ["bad"])
        #expect(group.counts[.dead] == 1, differs)
    }

    @Test func `a job outlives its retention behind a younger one`() {
        var group = Group { ($0.followsSQS, $0.retentionMilliseconds) = (true, 60_000) }
        let enqueuedAt: UInt64 = group.now - 55_000
        group.enqueue("young")
        group.enqueue("old") { $0.enqueuedAt = enqueuedAt }
        group.wait(10_000)
        #expect(group.texts().sorted() == ["old", "young"], differs)
    }

    @Test(arguments: [nil, true] as [Bool?])
    func `a queue stores its rules under the name that format 6 gave them`(hasPresentRules: Bool?) {
        struct Extras: Codable, BinaryCodable {
            var keyMilliseconds: UInt64 = 7
            var moves: [MoveTask] = []
            var followsFormat6: Bool?
        }
        var (ours, released) = (ByteWriter(), ByteWriter())
        Queue.Extras(keyMilliseconds: 7, hasPresentRules: hasPresentRules).encode(into: &ours)
        Extras(followsFormat6: hasPresentRules).encode(into: &released)
        #expect(ours.bytes == released.bytes)
    }
}
