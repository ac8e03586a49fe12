import KraftMachines
import RaftCore
import Testing

@testable import KraftQueueMachine

@Suite struct FailingJobTests {
    @Test func `a job that keeps failing lets the others pass`() {
        var (standard, fifo) = (
            Group.sqs(["bad", "one"]), Group.sqs(isFIFO: true, ["bad", "b2", "one"])
        )
        #expect(standard.work(5) == ["bad", "bad", "bad", "one", "bad"])
        #expect(fifo.work(4) == ["bad", "one", "bad", "bad"])
    }

    @Test func `a redrive policy replaces the tries of a job`() {
        var group = Group { $0.redrive = .init(queue: "dead", deliveryLimit: 5) }
        group.options = QueueOptions()
        group.enqueue("bad")
        var count = 0
        for _ in 0..<8 {
            count += group.work(1).count
            group.wait(60_000)
        }
        #expect(count == 5 && group.counts[.leaving] == 1)
    }

    @Test func `a retry of an attempt gets the same jobs for longer`() throws {
        var group = Group.sqs(isFIFO: true, ["a1", "a2", "b1"])
        group.options?.attempt = JobKey("try").group
        let first = group.lease(2)
        group.wait(900)
        group = try group.restored()
        let again = group.lease(2)
        #expect(
            again.map(\.id) == first.map(\.id) && again.map(\.job.lease) == first.map(\.job.lease))
        #expect(again.map(\.job.deliveries) == [1, 1])
        group.wait(900)
        group.options?.attempt = JobKey("other").group
        #expect(group.texts() == ["b1"])
    }

    @Test(arguments: [false, true])
    func `a handle that has expired works only in a standard queue`(isFIFO: Bool) throws {
        var group = Group.sqs(isFIFO: isFIFO, ["a"])
        group.options?.expectsFIFO = isFIFO
        let job = try #require(group.lease().first)
        for verdict in [Settlement.Verdict.extend(milliseconds: 5), .ack] {
            group.wait(1_000)
            #expect(group.settle(verdict, job) == .settled([isFIFO ? .notLeased : .done]))
        }
    }

    @Test func `an old dead letter ends on time behind a young one`() throws {
        var group = Group.sqs(["young"])
        let then = group.now - 50_000
        group.enqueue("old") { $0.enqueuedAt = then }
        var copy = try group.restored()
        group.wait(10_000)
        copy.wait(10_000)
        #expect(group.texts() == ["young"] && copy.texts() == ["young"])
    }

    @Test func `a shorter window and a purge free the keys`() throws {
        var group = Group()
        let first = group.enqueue("x") { $0.key = JobKey("old") }
        group.wait(100_000)
        let second = group.enqueue("x") { $0.key = JobKey("young") }
        var settings = QueueSettings()
        (settings.keyMilliseconds, group.options) = (30_000, QueueOptions())
        group.apply(.configure(settings, version: 1))
        group = try group.restored()
        group.wait(0)
        #expect(group.status?.keyBytes == 64)
        #expect(group.enqueue("x") { $0.key = JobKey("young") } == second)
        #expect(group.enqueue("x") { $0.key = JobKey("old") } != first)
        group.apply(.purge)
        #expect(group.status?.keyBytes == 0 && group.shard.nextDeadline == nil)
    }

    @Test func `a task keeps its rate, and takes no job that came later or overtakes another`()
        throws
    {
        var group = Group.sqs(isFIFO: true, ["a1", "a2", "b1", "b2", "b3"])
        #expect(group.texts(1) == ["a1"])
        let start = MoveOrder.start(id: 1, destination: nil, rate: 10)
        group.give(start)
        #expect(group.give(start) == .refused(.changed))
        group.enqueue("later") { $0.key = JobKey("later") }
        group.depart()
        group = try group.restored()
        #expect(group.give(.step) == .moved(2) && group.task?.batch == [])
        group.wait(200)
        group.give(.step)
        group.depart()
        group.wait(1_000)
        #expect(group.give(.step) == .moved(3) && group.task?.status == .completed)
        #expect(group.texts().sorted() == ["a1", "a2", "later"])
    }

    @Test(arguments: [MoveTask.Status.cancelled, .failed])
    func `the jobs that a task doesn't move keep their order`(end: MoveTask.Status) {
        var group = Group.sqs(isFIFO: true, ["a1", "a2", "a3"])
        group.give(.start(id: 1, destination: nil, rate: 10))
        if end == .cancelled { group.give(.cancel(id: 1)) }
        for id in (group.task?.batch ?? []).reversed() {
            group.give(.fail(reason: "no"), .stay(job: id))
        }
        for _ in 0..<2 {
            group.wait(200)
            group.give(.step)
        }
        #expect(group.task?.status == end && group.task?.movedCount == 0)
        #expect(group.texts() == ["a1", "a2", "a3"])
    }

    @Test func `only its task lets a job stay, and remembers the job's group`() throws {
        var group = Group.sqs(isFIFO: true, ["a1", "a2"])
        group.give(.start(id: 1, destination: nil, rate: nil))
        let batch: [UInt64] = try #require(group.task?.batch)
        group.options = nil
        #expect(group.apply(.stay(job: batch[0])) == .refused(.changed))
        #expect(group.task?.batch == batch)
        group.options = QueueOptions()
        #expect(group.apply(.stay(job: batch[0])) == .done)
        let copy: Group = try group.restored()
        #expect(copy.task?.heldGroups == [JobKey("a").group])
        #expect(copy.shard.digest() == group.shard.digest())
    }

    @Test func `a move needs no room, and a token for both of its queues`() {
        var options = QueueOptions()
        (options.isMove, options.order) = (true, .start(id: 1, destination: "abd", rate: nil))
        #expect(!QueueShard.addsData(QueueCommand("abc", .arrive(1, []), options)))
        #expect(QueueShard.addsData(QueueCommand("abc", .arrive(1, []))))
        #expect(QueueCommand("abc", .redrive(upTo: 0), options).key == "ab{abc}")
    }
}
