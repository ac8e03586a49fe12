import KraftMachines
import KraftRouting
import KraftSeeds
import RaftCore
import Testing

@testable import KraftQueueMachine

@Suite struct QueueShardTests {
    @Test func `a copy that has skipped its ids gives none out that the original has`() {
        var original = Group()
        original.enqueue("before")
        var copy = original
        let given = (0..<50).map { _ in original.enqueue("lost") }
        let counts = copy.counts
        copy.shard.skipAnyIdentifiers(upTo: GroupTime(milliseconds: copy.now + 1))
        #expect(copy.counts == counts)
        let fresh = copy.enqueue("after")
        #expect(!given.contains(fresh))
        #expect(copy.texts() == ["before", "after"])
    }

    @Test func `a copy that has skipped its ids takes no version of the original's settings`() {
        var original = Group()
        var copy = original
        original.apply(.configure(QueueSettings(), version: 1))
        copy.shard.skipAnyIdentifiers(upTo: GroupTime(milliseconds: copy.now + 1))
        let version = copy.shard.contents(of: "q", at: copy.now)?.status.version ?? 0
        let own = copy.apply(.configure(QueueSettings(), version: version))
        let stale = copy.apply(.configure(QueueSettings(), version: 2))
        #expect(own == .done)
        #expect(stale == .refused(.changed))
    }

    @Test func `a delayed job of high priority never holds up a due one`() {
        var group = Group()
        group.enqueue("later") { ($0.priority, $0.delayMilliseconds) = (9, 500) }
        group.enqueue("first")
        group.enqueue("second")
        group.enqueue("urgent") { $0.priority = 5 }
        #expect(group.texts(2) == ["urgent", "first"])
        group.wait(500)
        #expect(group.texts() == ["later", "second"])
    }

    @Test func `a worker whose job went to another can't ack or extend it`() throws {
        var group = Group()
        group.enqueue("x")
        let first = try #require(group.lease().first)
        group.wait(1_100)
        let second = try #require(group.lease().first)
        #expect(first.id == second.id && first.job.lease != second.job.lease)
        for verdict in [
            Settlement.Verdict.ack, .nack(reason: []), .extend(milliseconds: 5), .release,
        ] {
            #expect(group.settle(verdict, first) == .settled([.otherLease]))
        }
        #expect(group.settle(.ack, second, first) == .settled([.done, .otherLease]))
        #expect(group.counts[.leased] == 1)
        for _ in 0..<2 { #expect(group.settle(.ack, second) == .settled([.done])) }
        #expect(group.shard.nextDeadline == nil && group.shard.stateSize?.byteCount == 512)
    }

    @Test
    func `the backoff doubles up to a minute, and then the job is dead until it is sent back`()
        throws
    {
        var group = Group()
        group.enqueue("x") { $0.deliveryLimit = 13 }
        for backoff: UInt64 in [
            100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 51_200, 60_000, 60_000,
        ] {
            let job = try #require(group.lease().first)
            group.settle(.nack(reason: []), job)
            group.wait(backoff - 1)
            #expect(group.lease().isEmpty)
            group.wait(1)
        }
        let last = try #require(group.lease().first)
        group.settle(.nack(reason: [7]), last)
        group = try group.restored()
        group.wait(1 << 30)
        #expect(
            group.lease().isEmpty
                && group.shard.contents(of: "q", at: 0)?.jobs.map(\.job.reason) == [[7]])
        #expect(group.apply(.redrive(upTo: .max)) == .moved(1))
        #expect(group.lease().map(\.job.deliveries) == [1])
    }

    @Test func `a key counts for an hour, also when its job is done and the queue is full`() throws
    {
        var group = Group { $0.sizeLimitBytes = 800 }
        let first = group.enqueue("x") { $0.key = JobKey("k") }
        let job = try #require(group.lease().first)
        group.settle(.ack, job)
        group.enqueue("fills")
        #expect(group.enqueue("more") == .refused(.full))
        group.wait(3_599_999)
        #expect(group.enqueue("y") { $0.key = JobKey("k") } == first)
        group.apply(.purge)
        group.wait(1)
        #expect(group.enqueue("z") { $0.key = JobKey("k") } != first)
        #expect(group.texts() == ["z"])
    }

    @Test func `the rate limit takes whole batches, and refills`() {
        var group = Group { $0.rateLimit = .init(capacity: 3, refillRate: 2_000_000) }
        let two = QueueCommand.Action.enqueue(
            [NewJob(content: []), NewJob(content: [])], creates: true)
        group.apply(two)
        #expect(group.apply(two) == .refused(.overRate))
        group.wait(499)
        #expect(group.apply(two) == .refused(.overRate))
        group.wait(1)
        group.apply(two)
        #expect(group.counts[.ready] == 4)
        group.wait(NewJob.timeLimitMilliseconds)
        for _ in 0..<2 { group.apply(two) }
        #expect(group.counts[.ready] == 6)
    }

    @Test func `a group goes to one worker in order, and old messages end`() throws {
        var group = Group {
            ($0.followsSQS, $0.isFIFO, $0.retentionMilliseconds) = (true, true, 60_000)
        }
        for text in ["a1", "b1", "a2", "a3", "b2"] {
            group.enqueue(text) {
                ($0.key, $0.group) = (JobKey(text), JobKey("\(text.prefix(1))").group)
            }
        }
        #expect(group.enqueue("no key") == .enqueued([.needsKey]))
        #expect(
            [group.texts(2), group.texts(), group.texts()] == [["a1", "a2"], ["b1", "b2"], []])
        group.wait(1_000)
        #expect(group.texts() == ["a1", "a2", "a3", "b1", "b2"])
        group.wait(59_000)
        #expect(group.counts == JobCounts())
    }

    @Test func `snapshots of several pieces, splits and merges keep everything`() throws {
        var group = Group()
        for queue in ["a", "q", "z"] {
            let jobs = (0..<700).map { number in
                var job = NewJob(content: Array(repeating: 1, count: 300))
                (job.key, job.delayMilliseconds) = (JobKey("\(number)"), UInt64(number % 3))
                return job
            }
            group.apply(.enqueue(jobs, creates: true), to: queue)
        }
        _ = group.lease(5)
        var copy = try group.restored()
        let upper = copy.shard.split(off: try #require(KeyPart(.key, from: Array("b".utf8))))
        #expect([copy.shard, upper].map(\.stateSize?.keyCount) == [1, 2])
        copy.shard.absorb(upper)
        #expect(
            copy.shard.digest() == group.shard.digest()
                && copy.shard.stateSize == group.shard.stateSize)
        copy.wait(2_000)
        group.wait(2_000)
        #expect(copy.lease(1_000) == group.lease(1_000))
    }

    @Test func `no command gets around the limits of a queue or of a token`() {
        var (group, settings) = (Group { $0.jobSizeLimitBytes = 5 }, QueueSettings())
        #expect(group.apply(.arrive(1, [NewJob(content: [])])) == .refused(.changed))
        let room = QueueQuery.room("q", count: 1, sizeBytes: 6, largestBytes: 6, allHaveKeys: true)
        #expect(group.shard.answer(room) == .refusal(.unfit))
        settings.redrive = .init(queue: "abd", deliveryLimit: 1)
        #expect(QueueCommand("abc", .configure(settings, version: 0)).key == "ab{abc}")
    }

    @Test func `damaged commands are refused or harmless`() {
        var (random, group) = (SeededRandom(seed: 1, stream: 0), Group())
        let actions: [QueueCommand.Action] = [
            .enqueue([NewJob(content: [1])], creates: true),
            .configure(QueueSettings(), version: 1), .redrive(upTo: .max),
            .lease(LeaseRequest(count: 1, visibilityMilliseconds: 5, nonce: 1)),
            .arrive(1, [NewJob(content: [])]),
            .settle([Settlement(job: 1, lease: 1, .extend(milliseconds: 1))], isAtomic: false),
        ]
        var appliedCount = 0
        for _ in 0..<5_000 {
            var writer = ByteWriter()
            var options = QueueOptions()
            options.order = random.pick(nil, .step, .start(id: 1, destination: "r", rate: 1))
            options.lease = LeaseRequest(count: 1, visibilityMilliseconds: 5, nonce: 1)
            QueueCommand("q", random.pick(actions), random.chance(500) ? options : nil).encode(
                into: &writer)
            var bytes = writer.bytes
            for _ in 0...random.below(6) {
                bytes[random.below(bytes.count)] = random.pick(0, 1, 255, 255)
            }
            let command = bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                return try? QueueCommand(from: &reader)
            }
            guard let command else { continue }
            _ = group.shard.apply(command, at: group.context)
            group.wait(1)
            appliedCount += 1
        }
        #expect(
            appliedCount > 500 && (try? group.restored().shard.digest()) == group.shard.digest())
    }
}
