import KraftCalls
import KraftTestKit

/// What plain commands have made of the keys that can be deleted, as the replicas applied them.
///
/// `@unchecked Sendable`: a simulation has one thread.
final class CellHistory: @unchecked Sendable {
    /// For each key, its number after each version; nil for a deletion.
    fileprivate(set) var changes: [String: [UInt64: Int?]] = [:]
}

/// Records whose changes a reader can check. Keys that end in a digit are counters, which only rise
/// by one, also in transactions. All other keys are set and deleted, and have a `CellHistory`.
struct Cells<Function: KeyPositioning & Sendable>: RecordStateMachine, KeyPositioning {
    static var keyFunction: KeyFunction { Function.keyFunction }

    struct Write: Codable, BinaryCodable {
        var key: String
        /// Nil deletes a key that isn't a counter.
        var number: Int?
        /// The keys of the whole transaction.
        var keys: [String] = []
    }

    var records = Records<Cell>()
    let history: CellHistory

    static func key(of write: Write) -> String { write.key }

    mutating func apply(_ write: Write, at context: ApplyContext) -> Bool {
        guard !Cell.isCounter(write.key) else {
            records[write.key, default: Cell()].number += 1
            records[write.key]?.together = []
            return true
        }
        // A trial has no origin, and no effect.
        if context.origin != 0, records[write.key]?.number != write.number {
            history.changes[write.key, default: [:]][context.index.rawValue] = .some(write.number)
        }
        records[write.key] = write.number.map { Cell(number: $0) }
        return true
    }

    /// The machine has the records of the transaction's keys in this group.
    mutating func applyInTransaction(_ write: Write, at context: ApplyContext) -> Bool? {
        let isInOneGroup = write.keys.allSatisfy { records[$0] != nil }
        let number = (records[write.key]?.number ?? 0) + 1
        records[write.key] = Cell(
            number: number, transaction: write.number ?? 0,
            together: isInOneGroup ? write.keys : [])
        return true
    }

    func answer(_ key: String) -> Cell? { records[key] }
}

struct Cell: Codable, BinaryCodable, Equatable {
    var number = 0
    var transaction = 0
    /// The keys that the last transaction has changed with one entry.
    var together: [String] = []

    static func isCounter(_ key: String) -> Bool { key.last?.isNumber == true }
}

/// Checks one reader's batches against the applied history (I17), and keeps what they add up to.
struct FeedCheck {
    let keys: [String]
    private(set) var cells: [String: Cell] = [:]
    /// Whether `cells` has all keys. A reader that begins with "now" knows only those that change.
    private(set) var isWhole = false
    private(set) var resetCount = 0
    private var isLoading = false
    private var versions: [String: UInt64] = [:]
    /// The highest value of each counter, also from before a reset.
    private var highest: [String: Int] = [:]

    init(keys: [String]) { self.keys = keys }

    /// Returns what is wrong with a batch.
    mutating func add(_ events: [ChangeEvent<Cell>], _ history: CellHistory) -> String? {
        let isSteady = !isLoading && !events.contains(.reset)
        for event in events {
            switch event {
            case .reset:
                (cells, versions, isLoading, isWhole) = ([:], [:], true, false)
                resetCount += 1
            case .synced:
                guard isLoading else { return "synced comes without a reset" }
                (isLoading, isWhole) = (false, true)
            case .put(let key, let cell, let version):
                if let fault = change("\(key)", to: cell, version, history) { return fault }
                if isSteady, let other = missing(beside: cell, in: events) {
                    return "\(key) and \(other) of one transaction come in two batches"
                }
            case .delete(let key, let version):
                if let fault = change("\(key)", to: nil, version, history) { return fault }
            }
        }
        return nil
    }

    private func missing(beside cell: Cell, in events: [ChangeEvent<Cell>]) -> String? {
        cell.together.filter(keys.contains).first { other in
            !events.contains {
                guard case .put(let key, let found, _) = $0 else { return false }
                return "\(key)" == other && found.transaction == cell.transaction
            }
        }
    }

    private mutating func change(
        _ key: String, to cell: Cell?, _ version: UInt64, _ history: CellHistory
    ) -> String? {
        let (old, last) = (cells[key], versions[key])
        (cells[key], versions[key]) = (cell, version)
        guard keys.contains(key) else { return "\(key) wasn't asked for" }
        guard last ?? 0 < version else {
            return "\(key) goes from version \(last ?? 0) to \(version)"
        }
        if Cell.isCounter(key) {
            let number = cell?.number ?? 0
            defer { highest[key] = number }
            let isNext = number == (old?.number ?? 0) + 1 || old == nil && !isWhole
            return isNext && number >= highest[key] ?? 0
                ? nil : "\(key) goes from \(old?.number ?? highest[key] ?? 0) to \(number)"
        }
        let applied = (history.changes[key] ?? [:]).sorted { $0.key < $1.key }
        guard let last else {
            // A page has the state at its version, and a key that no page had was missing.
            let past = applied.filter { $0.key <= version }
            let wasMissing = past.dropLast().last?.value == nil
            return past.last?.value == cell?.number && (wasMissing || !isWhole)
                ? nil : "\(key) begins with what it didn't have at version \(version)"
        }
        let next = applied.first { $0.key > last }
        return next?.key == version && next?.value == cell?.number
            ? nil : "\(key) goes from version \(last) to \(version), not to \(next?.key ?? 0)"
    }
}
