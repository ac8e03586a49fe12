import Foundation
import KraftBodies
import KraftHarness
import Synchronization

/// The demo's feed of changes. A writer increments some counters, and a reader follows them on whichever
/// node answers. Each counter must arrive as 1, 2, 3 and so on, through the kill and the split.
final class DemoFeed: Sendable {
    private struct State {
        var cursor: String?
        var counters: [String: Int] = [:]
        var changeCount: Int = 0
        var resetCount: Int = 0
        var fault: String?
    }

    private static let keyCount: Int = 64

    private let cluster: DemoCluster
    /// A kept data folder may have the counters of an earlier run.
    private let prefix: String = "feed-\(String(UInt32.random(in: .min ... .max), radix: 16))-"
    private let state: Mutex<State> = Mutex(State())
    private let acknowledged: Mutex<[String: Int]> = Mutex([:])

    init(_ cluster: DemoCluster) { self.cluster = cluster }

    /// Writes and reads until the task is cancelled.
    func run() async {
        while !Task.isCancelled, state.withLock({ $0.cursor == nil }) { await read() }
        async let reading: Void = { while !Task.isCancelled { await read() } }()
        for number in 0... {
            guard (try? await Task.sleep(for: .milliseconds(5))) != nil else { break }
            let key: String = "\(prefix)\(number % DemoFeed.keyCount)"
            let answer = await cluster.ask(anyNode, .post, "/v1/kv/\(key)/increment")
            guard let value = answer.flatMap({ try? WriteInfo(answer: Array($0.body)).value })
            else { continue }
            acknowledged.withLock { $0[key] = Int(value) }
        }
        await reading
    }

    /// Reads the last changes. Returns a line for the screen, or throws if a change is wrong or missing.
    func finish() async throws -> String {
        let written: [String: Int] = acknowledged.withLock { $0 }
        try await waitFor("the feed to have all changes", within: Demo.timeLimit, every: .zero) {
            await read()
            return state.withLock { state in written.allSatisfy { state.counters[$0] ?? 0 >= $1 } }
        }
        let last: State = state.withLock { $0 }
        if let fault = last.fault { throw HarnessError(description: fault) }
        return
            "a feed went on through all this with \(Words.many(last.changeCount, "change")), each "
            + "once and in order, and \(Words.many(last.resetCount, "reset"))"
    }

    private var anyNode: Int { cluster.running.randomElement() ?? 1 }

    private func read() async {
        var request: ChangesRequest = ChangesRequest()
        (request.prefix, request.from) = (prefix, "now")
        (request.cursor, request.waitMs) = (state.withLock { $0.cursor }, 100)
        let answer = await cluster.ask(anyNode, .post, "/v1/changes", body: request.json.text)
        if let batch = answer.flatMap({ try? ChangesInfo(answer: Array($0.body)) }) {
            state.withLock { DemoFeed.add(batch, to: &$0) }
        }
        try? await Task.sleep(for: .milliseconds(50))
    }

    private static func add(_ batch: ChangesInfo, to state: inout State) {
        state.cursor = batch.cursor
        for event in batch.events {
            if event.type == "reset" {
                (state.counters, state.resetCount) = ([:], state.resetCount + 1)
            }
            guard let key = event.key, let value = event.value.flatMap({ Int($0) }) else {
                continue
            }
            // After a reset, a counter begins with its present value.
            let last: Int = state.counters[key] ?? (state.resetCount > 0 ? value - 1 : 0)
            if value != last + 1 { state.fault = "the feed has \(value) after \(last) for \(key)" }
            (state.counters[key], state.changeCount) = (value, state.changeCount + 1)
        }
    }
}
