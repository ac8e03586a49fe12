import KraftMachines
import RaftCore
import Testing

@testable import KraftQueueMachine

extension Group {
    fileprivate mutating func setDelay(_ delay: UInt64) throws {
        let old = try #require(status)
        var settings = old.settings
        settings.delayMilliseconds = delay
        apply(.configure(settings, version: old.version))
    }

    fileprivate mutating func send(_ text: String) {
        enqueue(text) { ($0.key, $0.group) = (JobKey(text), 1) }
    }
}

@Suite struct MessageGroupTests {
    @Test(arguments: [false, true])
    func `a message that is given back waits only for earlier ones`(isFormat6: Bool) throws {
        var group = Group.sqs(isFIFO: true, ["a1", "a2", "a3", "a4", "a5"])
        group.options?.upgradesQueue = isFormat6
        let batch = group.lease(4)
        group.settle(.extend(milliseconds: 0), batch[1], batch[3])
        #expect(group.texts() == [])
        group = try group.restored()
        group.options = nil
        group.settle(.extend(milliseconds: 0), batch[0])
        #expect(group.texts() == (isFormat6 ? ["a1", "a2"] : []))
        #expect(group.texts() == [])
        group.wait(1_000)
        #expect(group.texts() == ["a1", "a2", "a3", "a4", "a5"])
    }

    @Test func `the first command of format 6 frees a message that waits for its batch`() {
        var group = Group.sqs(isFIFO: true, ["a1", "a2"])
        let batch = group.lease(2)
        group.settle(.extend(milliseconds: 5_000), batch[1])
        group.wait(1_000)
        #expect(group.texts() == [])
        group.options?.upgradesQueue = true
        #expect(group.texts() == ["a1"])
    }

    @Test func `each message of a group counts as delayed until it is due`() throws {
        var group = Group.sqs(isFIFO: true, [])
        try group.setDelay(500)
        for number in 0..<300 {
            group.send("\(number)")
            group.wait(1)
        }
        #expect(group.counts[.delayed] == 300 && group.counts[.held] == 0)
        group = try group.restored()
        group.wait(300)
        #expect(group.counts[.delayed] == 199 && group.counts[.held] == 100)
        #expect(group.lease(300).count == 101)
    }

    @Test(arguments: [false, true], [false, true])
    func `only FIFO messages follow a shorter delay`(isFIFO: Bool, isFormat6: Bool) throws {
        var group = Group.sqs(isFIFO: isFIFO, [])
        group.options?.upgradesQueue = isFormat6
        try group.setDelay(9_000)
        for text in ["a1", "a2"] { group.send(text) }
        group.enqueue("own") { ($0.key, $0.delayMilliseconds) = (JobKey("own"), 9_000) }
        group.wait(499)
        try group.setDelay(500)
        #expect(group.texts() == [])
        group.wait(1)
        #expect(group.texts() == (isFIFO && isFormat6 ? ["a1", "a2"] : []))
    }

    @Test func `a longer delay reaches all undelivered messages, in steps`() throws {
        var group = Group.sqs(isFIFO: true, (0..<1_200).map { "a\($0)" })
        group.options?.upgradesQueue = true
        #expect(group.texts(1) == ["a0"])
        try group.setDelay(5_000)
        #expect(group.counts[.delayed] == Queue.stepLimit - 1)
        var copy = try group.restored()
        #expect(copy.shard.digest() == group.shard.digest())
        copy.wait(0)
        #expect(copy.counts[.delayed] == 1_199)
        copy.wait(1_000)
        #expect(copy.texts() == ["a0"])
        copy.wait(4_000)
        #expect(copy.texts(2) == ["a0", "a1"])
    }

    @Test(arguments: [false, true])
    func `a task fails if a message in flight holds its group back`(isFormat6: Bool) {
        var group = Group.sqs(isFIFO: true, ["a1", "a2", "b1"])
        group.options?.upgradesQueue = isFormat6
        #expect(group.texts(1) == ["a1"])
        group.give(.start(id: 1, destination: nil, rate: nil))
        group.depart()
        #expect(group.give(.step) == .moved(1))
        #expect(group.task?.status == (isFormat6 ? .failed : .completed))
        group.wait(1_000)
        group.give(.start(id: 2, destination: nil, rate: nil))
        group.depart()
        #expect(group.give(.step) == .moved(2) && group.task?.status == .completed)
    }

    @Test(arguments: [false, true])
    func `a task fails if a worker takes its message and doesn't delete it`(deletes: Bool) throws {
        var group = Group.sqs(["a", "b"])
        group.options?.upgradesQueue = true
        group.give(.start(id: 1, destination: nil, rate: 5))
        group.depart()
        let job = try #require(group.lease().first)
        if deletes { group.settle(.ack, job) }
        group.wait(200)
        group.give(.step)
        #expect(group.task?.status == (deletes ? .completed : .failed))
        #expect(group.task?.failure == (deletes ? nil : "MessagesInFlightOrDelayed"))
    }
}
