import KraftCalls
import KraftTestKit

/// Orders the events of a run, and notes when replicas first run each script.
///
/// `@unchecked Sendable`: a simulation has one thread.
final class ScriptClock: @unchecked Sendable {
    private var ticks: UInt64 = 0
    /// The ids of the commands that some replica has run, whether or not they were undone.
    private(set) var commands: Set<Int> = []
    /// For each deadline's id and each log index, when the deadline first ran there.
    fileprivate(set) var deadlines: [Int: [UInt64: UInt64]] = [:]

    var lastDeadline: UInt64 { deadlines.values.flatMap(\.values).max() ?? 0 }

    func noteRun(of script: Script) { commands.insert(script.id) }

    func tick() -> UInt64 {
        ticks += 1
        return ticks
    }
}

/// A state machine that runs `Script`s.
protocol ScriptedMachine: KeyedStateMachine, Sendable
where Answer: BinaryCodable, Command == Script, Reply == Observations, Query == Script {
    /// - Parameter deadlinePrefixes: Where `advance` looks for deadlines.
    static func make(deadlinePrefixes: [String], clock: ScriptClock) -> Self
    static func observations(in answer: Answer) throws(KraftError) -> Observations
    /// The ids of the deadlines that are set and haven't run.
    var pendingDeadlines: [Int] { get }
}

/// A record of `ScriptedRecords`.
enum ScriptedValue: Codable, BinaryCodable, Equatable {
    case number(Int)
    case deadline(Script, due: UInt64)
    case receipt(Script, index: UInt64, Observations)

    var number: Int? { if case .number(let number) = self { number } else { nil } }
    var due: UInt64? { if case .deadline(_, let due) = self { due } else { nil } }
    /// Half of the deadlines are their records' own. `advance` runs the others.
    var expires: Bool {
        if case .deadline(let script, _) = self { script.id.isMultiple(of: 2) } else { false }
    }
}

struct ScriptedRecords<Keys: DeclaredKeys>: ExpiringStateMachine, ScriptedMachine,
    PostponableStateMachine
{
    static var partitionKey: PartitionKey { Keys.partitionKey }
    static var typeName: String { "ScriptedRecords" }
    static var migrations: [Migration] {
        [Migration("converted", convert: { (value: ScriptedValue) in value }, revert: { $0 })]
    }

    var records = Records<ScriptedValue>()
    let deadlinePrefixes: [String]
    let clock: ScriptClock

    static func make(deadlinePrefixes: [String], clock: ScriptClock) -> Self {
        ScriptedRecords(deadlinePrefixes: deadlinePrefixes, clock: clock)
    }

    static func key(of script: Script) -> String { script.key ?? "" }
    static func key(of script: Script) -> String? { script.key }
    static func observations(in answer: Observations) -> Observations { answer }

    mutating func apply(_ script: Script, at context: ApplyContext) throws -> Observations {
        clock.noteRun(of: script)
        return try withUnsafeMutablePointer(to: &records) { records in
            var store = RecordStore(records: records, time: context.time)
            return try script.run(on: &store)
        }
    }

    func answer(_ script: Script) -> Observations {
        var copy: Self = self
        return (try? copy.apply(script, at: ApplyContext(index: .zero))) ?? Observations()
    }

    var pendingDeadlines: [Int] {
        records.compactMap {
            if case .deadline(let script, _) = $0.value { script.id } else { nil }
        }
    }

    var nextDeadline: GroupTime? {
        records.lazy.filter { !$0.value.expires }.compactMap(\.value.due).min().map {
            GroupTime(milliseconds: $0)
        }
    }

    mutating func advance(at context: ApplyContext) {
        for (key, value) in deadlinePrefixes.flatMap({ records[prefix: $0] })
        where !value.expires && value.due ?? .max <= context.time.milliseconds {
            expire(String(decoding: key, as: UTF8.self), at: context)
        }
    }

    static func deadline(of value: ScriptedValue) -> GroupTime? {
        value.expires ? value.due.map(GroupTime.init(milliseconds:)) : nil
    }

    mutating func expire(_ key: String, at context: ApplyContext) {
        guard case .deadline(let script, let due) = records[key], due <= context.time.milliseconds
        else { preconditionFailure("\(key) isn't due") }
        let index: UInt64 = context.index.rawValue
        let seen: Observations = (try? apply(script, at: context)) ?? Observations()
        records[key] = .receipt(script, index: index, seen)
        let tick: UInt64 = clock.deadlines[script.id]?[index] ?? clock.tick()
        clock.deadlines[script.id, default: [:]][index] = tick
    }

    mutating func postpone(by span: Duration) {
        for case (let key, .deadline(let script, let due)) in Array(records) {
            records[key] = .deadline(script, due: due + span.wholeMilliseconds)
        }
    }
}

extension ScriptedRecords: KeyPositioning where Keys: KeyPositioning {
    static var keyFunction: KeyFunction { Keys.keyFunction }
}

/// Changes a machine's records in place, as a program would.
private struct RecordStore: ScriptStore {
    let records: UnsafeMutablePointer<Records<ScriptedValue>>
    let time: GroupTime

    func value(of key: String) -> Int? { records.pointee[key]?.number }

    func values(withPrefix prefix: String) -> [String: Int] {
        numbers(in: records.pointee[prefix: prefix])
    }

    func values(from start: String, before end: String?) -> [String: Int] {
        numbers(
            in: end.map { records.pointee[from: start, before: $0] } ?? records.pointee[from: start]
        )
    }

    func count() -> Int { records.pointee.count }

    private func numbers(in slice: Slice<Records<ScriptedValue>>) -> [String: Int] {
        slice.reduce(into: [:]) {
            $0[String(decoding: $1.key, as: UTF8.self)] = $1.value.number
        }
    }

    func set(_ key: String, to value: Int?) { records.pointee[key] = value.map { .number($0) } }

    func schedule(_ script: Script, after milliseconds: Int) {
        let due: UInt64 = time.milliseconds + UInt64(milliseconds)
        records.pointee[script.key ?? ""] = .deadline(script, due: due)
    }
}
