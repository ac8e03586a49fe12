import Dispatch
import KraftHTTP
import KraftLoop
import Synchronization
import Testing

@testable import KraftKeyValueService
@testable import KraftMultiRaft
@testable import KraftServer

@Suite("What waits, or is dropped, instead of taking memory")
struct BackPressureTests {
    @Test func `long Redis answers take turns, and short ones pass`() {
        let answers = AnswerQueue(limitBytes: 10 << 20)
        var (held, unread) = (0, 0)
        answers.unread.resize(&unread, to: 2 << 20)
        #expect(answers.room(for: 1, ownBytes: 0) == 4 << 20)
        answers.replies.resize(&held, to: 10 << 20)
        #expect(answers.room(for: 2, ownBytes: 0) == MemoryBudget.freeBytes)
        for client in [2, 1, 3, 4] as [Int64] { answers.wait(client, for: 1 << 20) }
        answers.unread.resize(&unread, to: 6 << 20)
        #expect(answers.admitNext() == nil)
        answers.unread.resize(&unread, to: 0)
        #expect(answers.admitNext()?.client == 2)
        #expect(answers.room(for: 2, ownBytes: 0) == .max)
        #expect(answers.admitNext() == nil)
        answers.leave(2)
        #expect(answers.admitNext()?.client == 1)
        // With room, the line drains although a client has the turn.
        answers.replies.resize(&held, to: 0)
        #expect(answers.admitNext()?.client == 3)
        #expect(answers.admitNext()?.client == 4)
        #expect(answers.room(for: 4, ownBytes: 0) == 5 << 20)
    }

    @Test func `an HTTP answer waits for memory, and is refused at its deadline`() async throws {
        let memory = MemoryBudget(limitBytes: 100)
        try await memory.reserving(500, until: .now) {
            let error = await #expect(throws: KraftError.self) {
                try await memory.reserving(1, until: .now + .milliseconds(10)) {}
            }
            #expect(error?.code == .overloaded)
        }
        #expect(try await memory.reserving(1, until: .now) { true })
    }

    @Test func `unread answers leave no memory for a handler`() async throws {
        let memory = MemoryBudget(limitBytes: 100)
        var unread = 0
        memory.resize(&unread, to: 100)
        await #expect(throws: KraftError.self) { try await memory.reserving(1, until: .now) {} }
        memory.resize(&unread, to: 99)
        #expect(try await memory.reserving(500, until: .now) { !memory.isFull })
    }

    @Test func `log lines that nobody reads are dropped and counted`() {
        let (queue, reader) = (LogQueue(limitBytes: 300), DispatchSemaphore(value: 0))
        let gaps = Mutex([Int]())
        let done = DispatchSemaphore(value: 0)
        queue.add(byteCount: 100) { _ in reader.wait() }
        for _ in 0..<7 { queue.add(byteCount: 100) { gap in gaps.withLock { $0.append(gap) } } }
        #expect(queue.droppedCount == 5)
        // This one fits, and tells of the others.
        queue.add(byteCount: 0) { gap in
            gaps.withLock { $0.append(gap) }
            done.signal()
        }
        reader.signal()
        done.wait()
        #expect(gaps.withLock { $0 } == [0, 0, 5])
    }

    @Test func `frequent events don't displace the last backup`() {
        let events = RecentEvents()
        events.add(.backup, "backup")
        for number in 1...100 { events.add(.refusal, "\(number)") }
        #expect(events.all.count == RecentEvents.limitOfKind + 1)
        #expect(events.all.first?.text == "backup" && events.all.last?.text == "100")
    }

    @Test(
        arguments: [
            (
                "X: " + String(repeating: "x", count: 90_000),
                "its line and headers are over 86016 bytes"
            ),
            (String(repeating: "X: x\r\n", count: 1_001), "it has over 1000 headers"),
            ("no colon", nil),
        ] as [(String, String?)])
    func `a head over a limit is told which`(fields: String, limit: String?) {
        var stream = HTTPServerStream()
        Array("GET / HTTP/1.1\r\n\(fields)\r\n\r\n".utf8).withUnsafeBytes { stream.receive($0) }
        let (event, found) = (stream.next(), stream.exceededLimit)
        #expect(event == .malformed && found == limit)
    }
}
