import KraftTestKit

/// Fills the log of a key's group index by index, in every way that there is, and asks a plain store:
/// what `KeyValueModel` says of versions, said otherwise.
struct NaiveLog {
    private struct Point: Hashable {
        var end: UInt64
        var value: [UInt8]?
        var version: UInt64
        var rest: [Int]
    }

    private let entries: [KeyHistory.Entry]
    /// Indexes that answers about other keys name.
    private let foreign: Set<UInt64>
    private let lastNamed: UInt64
    private var failed: Set<Point> = []

    static func isLinearizable(_ history: KeyHistory) -> Bool {
        let keys = Set(history.entries.map(\.object))
        return keys.allSatisfy { key in
            var own: [KeyHistory.Entry] = []
            var foreign: Set<UInt64> = []
            for entry in history.entries {
                if entry.object == key {
                    own.append(entry)
                } else if entry.server.group != nil, let version = version(entry.outcome) {
                    foreign.insert(version)
                }
            }
            var log = NaiveLog(own, foreign)
            return log.canEnd(Point(end: 0, version: 0, rest: Array(own.indices)))
        }
    }

    private init(_ entries: [KeyHistory.Entry], _ foreign: Set<UInt64>) {
        self.entries = entries
        self.foreign = foreign
        lastNamed = entries.reduce(foreign.max() ?? 0) { last, entry in
            var condition: UInt64?
            switch entry.operation {
            case .put(_, let version), .delete(let version): condition = version
            default: break
            }
            return max(last, NaiveLog.version(entry.outcome) ?? 0, condition ?? 0)
        }
    }

    private static func version(_ outcome: KeyHistory.Outcome) -> UInt64? {
        guard case .answered(let answer, _) = outcome else { return nil }
        switch answer {
        case .value(_, let version), .written(let version), .deleted(_, let version),
            .appended(_, let version), .incremented(_, let version), .conflict(let version):
            return version
        case .missing: return nil
        }
    }

    private mutating func canEnd(_ point: Point) -> Bool {
        let heard = point.rest.filter { NaiveLog.end(entries[$0]) != nil }
        if heard.isEmpty { return true }
        guard !failed.contains(point) else { return false }
        for place in point.rest {
            let entry = entries[place]
            if case .refused = entry.outcome { continue }
            let isPreceded = heard.contains { (NaiveLog.end(entries[$0]) ?? .max) < entry.invoked }
            if !isPreceded, canGoOn(from: point, with: place) { return true }
        }
        failed.insert(point)
        return false
    }

    private static func end(_ entry: KeyHistory.Entry) -> UInt64? {
        if case .answered(_, let end) = entry.outcome { end } else { nil }
    }

    private mutating func canGoOn(from point: Point, with place: Int) -> Bool {
        var after = point
        after.rest.removeAll { $0 == place }
        if entries[place].operation == .get {
            let seen =
                point.value.map { KeyAnswer.value($0, version: point.version) } ?? .missing
            return fits(seen, entries[place]) && canEnd(after)
        }
        // Beyond all that anybody names, one index is as good as another.
        for index in (point.end + 1)...max(point.end + 1, lastNamed + 1)
        where !foreign.contains(index) {
            after.end = index
            after.value = point.value
            after.version = point.version
            let answer = apply(entries[place].operation, to: &after, at: index)
            if fits(answer, entries[place]), canEnd(after) { return true }
        }
        return false
    }

    private func apply(
        _ operation: KeyOperation, to point: inout Point, at index: UInt64
    ) -> KeyAnswer {
        func write(_ value: [UInt8]?) {
            (point.value, point.version) = (value, value == nil ? 0 : index)
        }
        switch operation {
        case .get: return .missing
        case .put(let value, let condition):
            guard condition ?? point.version == point.version else {
                return .conflict(version: point.version)
            }
            write(value)
            return .written(version: index)
        case .delete(let condition):
            guard condition ?? point.version == point.version else {
                return .conflict(version: point.version)
            }
            let existed = point.value != nil
            write(nil)
            return .deleted(existed: existed, index: index)
        case .append(let piece):
            let value = (point.value ?? []) + piece
            write(value)
            return .appended(length: value.count, version: index)
        case .increment(let by):
            let old = String(decoding: point.value ?? bytes("0"), as: UTF8.self)
            guard let number = Int64(old) else { return .conflict(version: point.version) }
            write(bytes("\(number + by)"))
            return .incremented(value: number + by, version: index)
        }
    }

    /// Whether the client was told this, or was told nothing.
    private func fits(_ answer: KeyAnswer, _ entry: KeyHistory.Entry) -> Bool {
        guard case .answered(let told, _) = entry.outcome else { return true }
        func agree<Value: Equatable>(_ told: Value?, _ real: Value?) -> Bool {
            told == nil || told == real
        }
        switch (told, answer) {
        case (.missing, .missing): return true
        case (.value(let told, let toldVersion), .value(let real, let version)):
            return told == real && agree(toldVersion, version)
        case (.written(let told), .written(let real)), (.conflict(let told), .conflict(let real)):
            return agree(told, real)
        case (.deleted(let told, let toldIndex), .deleted(let real, let index)):
            return told == real && agree(toldIndex, index)
        case (.appended(let told, let toldVersion), .appended(let real, let version)):
            return agree(told, real) && agree(toldVersion, version)
        case (.incremented(let told, let toldVersion), .incremented(let real, let version)):
            return told == real && agree(toldVersion, version)
        default: return false
        }
    }
}
