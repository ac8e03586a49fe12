import RaftCore
import Testing

@testable import KraftEngine

@Suite("Which groups have something to do")
struct GroupScheduleTests {
    private let now = Instant.zero + .seconds(1)

    private func drain(_ queue: inout GroupQueue) -> [Int] {
        var slots: [Int] = []
        while let slot = queue.next() { slots.append(slot.rawValue) }
        return slots
    }

    @Test("a group waits once, however often it is added, and in the order in which it came")
    func once() {
        var queue = GroupQueue()
        for slot in [3, 1, 3, 2, 1].map(GroupSlot.init(rawValue:)) { queue.add(slot) }
        #expect(drain(&queue) == [3, 1, 2])
        let isEmpty = queue.isEmpty
        #expect(isEmpty)
        queue.add(3)
        #expect(drain(&queue) == [3], "taken out, it may wait again")
    }

    @Test("a removed group waits for nothing")
    func removed() {
        var queue = GroupQueue()
        for slot in (0..<5).map(GroupSlot.init(rawValue:)) { queue.add(slot) }
        _ = queue.next()
        queue.remove(2)
        #expect(drain(&queue) == [1, 3, 4])
        queue.add(2)
        #expect(drain(&queue) == [2])
    }

    @Test("a queue that is never empty doesn't grow")
    func steady() {
        var queue = GroupQueue()
        queue.add(0)
        for number in 1..<100_000 {
            queue.add(GroupSlot(rawValue: number % 7))
            _ = queue.next()
        }
        #expect(drain(&queue).count <= 7)
    }

    @Test("only the latest addition can be taken back")
    func takenBack() {
        var queue = GroupQueue()
        queue.add(1)
        queue.add(2)
        queue.takeBack(2)
        #expect(drain(&queue) == [1])
        queue.add(1)
        queue.add(2)
        queue.takeBack(1)
        #expect(drain(&queue) == [1, 2])
    }

    private func due(_ schedule: inout Schedule, _ now: Instant) -> [Int] {
        var slots: [Int] = []
        schedule.beginCheck()
        while let slot = schedule.nextDue(now: now) { slots.append(slot.rawValue) }
        return slots
    }

    @Test("groups are due at their deadlines, and those without one cost nothing")
    func deadlines() {
        var schedule = Schedule()
        for slot in (0..<4).map(GroupSlot.init(rawValue:)) { schedule.add(slot) }
        schedule.setDeadline(now + .seconds(2), of: 1)
        schedule.setDeadline(now + .seconds(1), of: 3)
        schedule.setDeadline(.never, of: 2)
        var next = schedule.nextDeadline
        #expect(next == now + .seconds(1))
        #expect(due(&schedule, now + .seconds(1)) == [3])
        next = schedule.nextDeadline
        #expect(next == now + .seconds(2), "the one that was due must name a new deadline")
        schedule.setDeadline(.never, of: 3)
        schedule.remove(1)
        #expect(due(&schedule, now + .seconds(9)).isEmpty)
        next = schedule.nextDeadline
        #expect(next == .never)
    }

    @Test("a slot that is used again has none of the old group's deadlines")
    func reused() {
        var schedule = Schedule()
        schedule.add(0)
        schedule.setDeadline(now, of: 0)
        schedule.touch(0)
        schedule.remove(0)
        schedule.add(0)
        #expect(due(&schedule, now).isEmpty)
        let touched = schedule.nextTouched()
        #expect(touched == nil)
    }
}
