import KraftTestKit

/// What the callers of scripts have seen, for a `PlainDictionary` to explain.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
final class ScriptHistory: @unchecked Sendable {
    typealias Outcome = History<PlainDictionary>.Outcome

    private let transcript: Transcript?
    private let clock: ScriptClock
    private var entries: [History<PlainDictionary>.Entry] = []

    init(_ cluster: SimulatedCluster, _ clock: ScriptClock) {
        transcript = cluster.simulation.transcript
        self.clock = clock
    }

    /// Why one dictionary can't explain the history; nil if it can.
    var fault: String? {
        // Calls of unknown outcome that no replica has run would only slow the search.
        let relevant: [History<PlainDictionary>.Entry] = entries.filter { entry in
            guard entry.outcome == .open, case .call(let scripts) = entry.operation else {
                return true
            }
            return scripts.allSatisfy { clock.commands.contains($0.id) }
        }
        return PlainDictionary().fault(in: History(relevant))
    }

    /// Records what has happened at one moment.
    func record(_ operation: PlainDictionary.Operation, _ replies: [Observations], at tick: UInt64)
    {
        record(operation, from: tick, .answered(.replies(replies), at: tick))
    }

    func record(_ operation: PlainDictionary.Operation, from start: UInt64, _ end: Outcome) {
        if let transcript { add(operation, end, to: transcript) }
        entries.append(
            .init(
                process: entries.count, object: "", operation: operation, invoked: start,
                outcome: end))
    }

    private func add(
        _ operation: PlainDictionary.Operation, _ end: Outcome, to transcript: Transcript
    ) {
        if case .report(let records) = operation { transcript.add(answer: records) }
        switch end {
        case .answered(.replies(let replies), _): transcript.add(answer: replies)
        case .answered(.failure(let failure), _): transcript.add(answer: failure.sum)
        case .refused: transcript.add(answer: "refused")
        case .open: transcript.add(answer: "unknown")
        }
    }
}
