import Testing

@testable import RaftCore

@Suite("A commit that is announced")
struct CommitNoticeTests {
    @Test("reaches those that hold the entries, once and without an answer")
    func announced() {
        var replicas = Replicas(3)
        replicas.elect(1)
        let index = replicas.propose(1, on: 1)
        replicas.settle(without: [3])
        #expect(replicas[1].commitIndex == index && replicas[2].commitIndex != index)
        replicas.act(1) { $0.flush(now: $1, announcesCommit: true, effects: &$2) }
        #expect(replicas.queue.isEmpty, "it waits for the next entries first")
        replicas.now = replicas.now + replicas.options.commitDelay
        for _ in 0..<2 {
            replicas.act(1) { $0.flush(now: $1, announcesCommit: true, effects: &$2) }
        }
        replicas.sync(1)
        #expect(replicas.queue.count { $0.to.node == 2 } == 1)
        replicas.deliver()
        #expect(replicas[2].commitIndex == index && replicas[3].commitIndex != index)
        #expect(replicas.queue.isEmpty && replicas.waiting.isEmpty)
    }
}
