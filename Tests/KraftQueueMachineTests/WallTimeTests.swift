import KraftMachines
import RaftCore
import Testing

@testable import KraftQueueMachine

@Test func `a queue whose clock is ahead takes and tells the times of the wall clock`() {
    var shard = QueueShard()
    var context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: 12_000))
    context.clockLeadMilliseconds = 7_000
    var letter = NewJob(content: [2])
    letter.enqueuedAt = 4_000
    let jobs: [NewJob] = [NewJob(content: [1]), letter]
    _ = shard.apply(QueueCommand("q", .enqueue(jobs, creates: true)), at: context)
    let request = LeaseRequest(count: 2, visibilityMilliseconds: 100, nonce: 1)
    guard
        case .leased(let leased, _) = shard.apply(QueueCommand("q", .lease(request)), at: context),
        case .queues(let statuses) = shard.answer(.status("q"))
    else {
        Issue.record("there is no queue")
        return
    }
    #expect(leased.map(\.job.enqueuedAt) == [5_000, 4_000])
    #expect(leased.allSatisfy { $0.job.firstLeasedAt == 5_000 && $0.job.due == 5_100 })
    #expect(statuses.map { [$0.createdAt, $0.modifiedAt] } == [[5_000, 5_000]])
    #expect(shard.nextDeadline == GroupTime(milliseconds: 12_100))
}

@Test(arguments: [(true, 5_000), (false, 12_000)] as [(Bool, UInt64)])
func `a queue that a transaction creates has the wall time from format 8 on`(
    isFormat8: Bool, createdAt: UInt64
) {
    var shard = QueueShard()
    var context = ApplyContext(index: LogIndex(1), time: GroupTime(milliseconds: 12_000))
    (context.clockLeadMilliseconds, context.keepsNamedTimes) = (7_000, isFormat8)
    let command = QueueCommand("q", .arrive(1, [NewJob(content: [1])]))
    var part: QueueShard = shard.split(off: [QueueShard.key(of: command)])
    _ = part.applyInTransaction(command, at: context)
    var prepared = QueueShard()
    let isRead: Bool = prepared.unpack(part.packed())
    shard.absorb(prepared)
    #expect(isRead && shard.contents(of: "q", at: 12_000)?.status.createdAt == createdAt)
}
