import KraftRouting

// The hints with which `KeyValueModel` prunes the search for a linearization. `SequentialModel`
// states what each hint must guarantee. They affect only speed, never the verdict.
//
// An operation is *heard* if its client got an answer, and *unheard* if its outcome is unknown.
// Unheard writes make the search expensive, because each may take effect at any later time. The
// hints limit them in two ways. Versions are log indexes, so only so many writes fit between two
// versions. And bytes that nobody read are interchangeable, so they are replaced with a filler
// byte.
//
// The hints use these members, which KeyValueModel.swift declares:
// - `versionsRise`: whether versions are indexes of one log. If not, no hint uses versions.
// - `taken`: the log indexes that other keys have used, so that no write of this key can have them.
// - `end(of:)`: an index that the log has certainly reached in a state. The next write is later.
// - `State.isExact`: whether the state's version is known. If not, it is only a lower bound.
// - `heardVersions`, `unheardVersions`, `values`, `horizon`, `readValues` and `filler`: what
//   `prepared(unheard:heard:)` learns from the whole history before the search starts.

extension KeyValueModel {
    /// The version that the operation created or saw, or the log index at which it was applied.
    public func position(_ operation: Operation, _ answer: Answer) -> UInt64? {
        guard versionsRise else { return nil }
        return switch answer {
        case .value(_, let version), .conflict(let version), .written(let version),
            .appended(_, let version), .incremented(_, let version):
            version == 0 ? nil : version
        case .deleted(_, let index): index
        case .missing: nil
        }
    }

    /// Whether a log index is free for an unheard write between the state and `position`.
    public func isRoom(after state: State, before position: UInt64) -> Bool {
        guard versionsRise else { return true }
        let next = taken.free(after: end(of: state))
        // A version that only reads mention may belong to an unheard write.
        return heardVersions.contains(position) ? next < position : next <= position
    }

    /// Whether the history mentions a version up to `position` that only an unheard write can have.
    public func isPositionNamed(after state: State, before position: UInt64) -> Bool {
        guard versionsRise else { return false }
        let next = unheardVersions.lowerBound(of: end(of: state) + 1)
        return next < unheardVersions.count && unheardVersions[next] <= position
    }

    /// Replaces a value that no answer can reveal with filler bytes, so that the search treats such
    /// states as one. If neither the value nor any value that begins with it was read, later
    /// answers depend only on its length. A value that may be a number is kept, because increments
    /// use it.
    public func essence(of state: State) -> State {
        guard let filler, let value = state.value, !value.allSatisfy(KeyValueModel.isNumeric),
            !isReadBeginning(value)
        else { return state }
        var essence = state
        essence.value = Array(repeating: filler, count: value.count)
        return essence
    }

    /// Whether some value that was read begins with these bytes.
    private func isReadBeginning(_ value: [UInt8]) -> Bool {
        let index: Int = countOfLeading(readValues.count) {
            readValues[$0].lexicographicallyPrecedes(value)
        }
        return index < readValues.count && readValues[index].starts(with: value)
    }

    /// What unheard operations could do to a value.
    public struct Summary: Sendable {
        /// Whether any of the operations is an append.
        var isAppended = false
        /// The most that one append adds, in bytes.
        var longestPiece = 0
        /// The least and the most that one increment adds.
        var step: ClosedRange<Int64> = 0...0
        /// Whether digits are appended, so that a number may become any other.
        var isDigitAppended = false
        /// Whether any of the operations is an increment.
        var isAdded = false
        /// The least and the most that increments add up to.
        var sums: ClosedRange<Int64> = 0...0
        /// The most that appends add, in bytes.
        var mostAppended = 0
        /// Operations with a condition. They may replace a value with anything.
        var conditional: [Operation] = []
    }

    public func summary(unheard operations: [(operation: Operation, count: Int)]) -> Summary {
        var summary = Summary()
        for (operation, count) in operations {
            switch operation {
            case .append(let piece):
                summary.isAppended = true
                summary.longestPiece = max(summary.longestPiece, piece.count)
                summary.mostAppended += piece.count * count
                if piece.allSatisfy(KeyValueModel.isNumeric) { summary.isDigitAppended = true }
            case .increment(let by):
                summary.isAdded = true
                summary.step = min(summary.step.lowerBound, by)...max(summary.step.upperBound, by)
                summary.add(by, count)
            case .put(_, .some), .delete(.some): summary.conditional.append(operation)
            default: break
            }
        }
        return summary
    }

    /// Whether unheard operations, applied to `state`, could help to explain this answer. False
    /// only if the answer is impossible after them, or just as possible without them. The search
    /// then doesn't try further unheard operations for this answer.
    public func canBuild(
        on state: State, towards operation: Operation, _ answer: Answer, unheard: Summary
    ) -> Bool {
        var (operation, answer) = (operation, answer)
        if versionsRise, let version = version(neededBy: operation, answer) {
            // The answer needs the version of a heard write, which no unheard write can create.
            guard !heardVersions.contains(version) else { return false }
            // The value at that version is known, so ask whether a get could return that value.
            if let value = values[version] {
                (operation, answer) = (.get, .value(value, version: version))
            }
        }
        let room = room(after: state, before: answer)
        guard room > 0 else { return false }
        return unheard.conditional.contains { step(state, $0, nil) != nil }
            || (unheard.isAppended || unheard.isAdded)
                && canGrow(state, operation, answer, unheard.limited(to: room))
    }

    /// How many unheard writes fit between the state and the answer.
    private func room(after state: State, before answer: Answer) -> UInt64 {
        guard versionsRise, let version = answer.version, version > 0 else { return .max }
        let end = end(of: state)
        // The version that a read or a conflict mentions may belong to the last of these writes.
        return taken.freeCount(after: end, before: version)
            + (answer.isWrite || version <= end ? 0 : 1)
    }

    /// The version that the key must have for the operation to be given this answer.
    private func version(neededBy operation: Operation, _ answer: Answer) -> UInt64? {
        let version: UInt64? =
            switch (operation, answer) {
            case (_, .value(_, let version)), (_, .conflict(let version)): version
            case (.put(_, let condition), _), (.delete(let condition), _): condition
            default: nil
            }
        return version == 0 ? nil : version
    }

    /// Like `canBuild`, if only appends and increments can come in between.
    private func canGrow(
        _ state: State, _ operation: Operation, _ answer: Answer, _ unheard: Summary
    ) -> Bool {
        let old = state.value ?? []
        let mayBeNumber = old.allSatisfy(KeyValueModel.isNumeric)
        switch (operation, answer) {
        case (.get, .value(let value, _)):
            if unheard.isAppended, value.count > old.count || state.value == nil,
                value.count - old.count <= unheard.mostAppended, value.starts(with: old)
            {
                return true
            }
            return canCount(from: state, to: value, unheard)
        // Appends and increments can't help to explain these answers:
        // - They always leave a value, but four answers need a key without one: a get that found
        //   nothing, a conflict at version 0, and a successful put or delete with condition 0.
        // - A put without a condition succeeds whatever the value is.
        // - The model accepts a refused append whatever the value's length is.
        case (.get, _), (_, .conflict(0?)), (.put(_, nil), _), (.put(_, 0?), .written),
            (.delete(0?), .deleted), (.append, .conflict):
            return false
        case (.increment(let by), .incremented(let sum, _)):
            return mayBeNumber && unheard.isDigitAppended
                || canCount(from: state, to: Array("\(sum &- by)".utf8), unheard)
        case (.increment, _): return mayBeNumber
        case (.delete(nil), _), (_, .conflict(nil)):
            // These answers depend only on whether there is a value, and on its version. An unheard
            // write helps only if it creates the value, or replaces an exactly known version with
            // an unknown one.
            return state.value == nil || state.isExact
        case (.append(let piece), .appended(let length?, let version)):
            if let value = version.flatMap({ values[$0] }) {
                guard value.suffix(piece.count) == piece[...] else { return false }
                let before = Array(value.dropLast(piece.count))
                return canGrow(state, .get, .value(before, version: nil), unheard)
            }
            let missing = length - old.count - piece.count
            return missing > 0 && missing <= unheard.mostAppended
                || mayBeNumber && unheard.isAdded
        default: return true
        }
    }

    /// Whether increments, followed by appends, can turn a number into this value.
    private func canCount(from state: State, to value: [UInt8], _ unheard: Summary) -> Bool {
        guard unheard.isAdded, (state.value ?? []).allSatisfy(KeyValueModel.isNumeric) else {
            return false
        }
        if unheard.isDigitAppended { return true }
        let digits = value.prefix { KeyValueModel.isNumeric($0) }
        guard let number = state.value.map({ KeyValueModel.number($0) }) ?? 0,
            let wanted = KeyValueModel.number(Array(digits))
        else { return false }
        let (difference, overflow) = wanted.subtractingReportingOverflow(number)
        return overflow || unheard.sums.contains(difference)
    }

    // MARK: Unheard writes

    /// Runs once for each key, before the search. Returns a copy of the model that knows the
    /// versions and values in the history, and the unheard operations with their unread bytes
    /// replaced by the filler.
    public func prepared(
        unheard: [Operation], heard: [(operation: Operation, answer: Answer)]
    ) -> (model: KeyValueModel, unheard: [Operation]) {
        var model = self
        if versionsRise {
            model.learn(heard, unheard)
            // The key's value at each version, where reads and the lengths of appends reveal it.
            model.values = KnownValues(heard, unheard, taken).values
        }
        model.readValues = KeyValueModel.longestValues(heard.map(\.answer))
        model.filler = KeyValueModel.filler(for: model.readValues)
        return (model, model.simplified(unheard))
    }

    /// Sorts the versions that the history mentions into those of heard writes and all others.
    ///
    /// Also sets `horizon`, the first index above all of them. No answer can tell higher versions
    /// apart, so the model caps the versions of unheard writes there, which leaves fewer states.
    private mutating func learn(
        _ heard: [(operation: Operation, answer: Answer)], _ unheard: [Operation]
    ) {
        var named = Set(unheard.compactMap(\.condition))
        for (operation, answer) in heard {
            if let condition = operation.condition { named.insert(condition) }
            if let version = answer.version { named.insert(version) }
            if let index = answer.ownIndex { heardVersions.insert(index) }
        }
        let last = named.max() ?? 0
        horizon = last == .max ? last : last + 1
        unheardVersions = named.subtracting(heardVersions).sorted()
    }

    /// A byte that can replace bytes that nobody read. It occurs in no value that was read. Nil if
    /// there is no such byte.
    private static func filler(for read: [[UInt8]]) -> UInt8? {
        var isTaken = Array(repeating: false, count: 256)
        for value in read { for byte in value { isTaken[Int(byte)] = true } }
        return (UInt8.min...UInt8.max).first { !isTaken[Int($0)] && !isNumeric($0) }
    }

    /// Makes writes equal if they differ only in bytes that nobody has read.
    private func simplified(_ operations: [Operation]) -> [Operation] {
        guard let filler else { return operations }
        func simple(_ bytes: [UInt8]) -> [UInt8] {
            // A number must stay a number, and other values must not become one.
            guard !bytes.allSatisfy(KeyValueModel.isNumeric),
                !readValues.contains(where: { KeyValueModel.contains($0, bytes) })
            else { return bytes }
            return Array(repeating: filler, count: bytes.count)
        }
        return operations.map { operation in
            switch operation {
            case .put(let value, let condition): .put(simple(value), ifVersion: condition)
            case .append(let piece): .append(simple(piece))
            default: operation
            }
        }
    }

    /// The values that were read, without those that are the beginning of another one.
    private static func longestValues(_ answers: [Answer]) -> [[UInt8]] {
        var values = answers.compactMap { answer in
            if case .value(let value, _) = answer { value } else { nil }
        }
        values.sort { $0.lexicographicallyPrecedes($1) }
        return values.indices.compactMap { index in
            index + 1 < values.count && values[index + 1].starts(with: values[index])
                ? nil : values[index]
        }
    }

    private static func contains(_ value: [UInt8], _ part: [UInt8]) -> Bool {
        guard let first = part.first else { return true }
        guard value.count >= part.count else { return false }
        return value.withUnsafeBufferPointer { value in
            part.withUnsafeBufferPointer { part in
                (0...(value.count - part.count)).contains { start in
                    value[start] == first
                        && value[start..<(start + part.count)].elementsEqual(part)
                }
            }
        }
    }
}

extension KeyValueModel.Operation {
    /// The version that the key must have, if it matters.
    var condition: UInt64? {
        switch self {
        case .put(_, let condition), .delete(let condition): condition
        default: nil
        }
    }
}

extension KeyValueModel.Answer {
    /// The version that the answer mentions, whichever write it belongs to.
    var version: UInt64? {
        switch self {
        case .value(_, let version), .conflict(let version), .written(let version),
            .deleted(_, let version), .appended(_, let version), .incremented(_, let version):
            version
        case .missing: nil
        }
    }

    /// Whether this answers a write that was executed.
    var isWrite: Bool {
        switch self {
        case .value, .missing, .conflict: false
        default: true
        }
    }

    /// The index of the operation's own entry, if the answer tells.
    var ownIndex: UInt64? { isWrite ? version : nil }
}

extension KeyValueModel.Summary {
    /// What at most this many of the operations could do.
    fileprivate func limited(to count: UInt64) -> KeyValueModel.Summary {
        guard count < UInt64(Int32.max) else { return self }
        var rest = self
        rest.mostAppended = min(mostAppended, longestPiece * Int(count))
        func most(_ by: Int64) -> Int64 {
            let (product, overflow) = by.multipliedReportingOverflow(by: Int64(count))
            return overflow ? (by < 0 ? .min : .max) : product
        }
        rest.sums =
            max(
                sums.lowerBound, most(step.lowerBound))...min(
                sums.upperBound, most(step.upperBound))
        return rest
    }

    /// Widens `sums` by `count` increments of `by`. Saturates instead of overflowing.
    fileprivate mutating func add(_ by: Int64, _ count: Int) {
        let (product, overflow) = by.multipliedReportingOverflow(by: Int64(count))
        let most = overflow ? (by < 0 ? Int64.min : .max) : product
        func sum(_ left: Int64, _ right: Int64) -> Int64 {
            let (sum, overflow) = left.addingReportingOverflow(right)
            return overflow ? (right < 0 ? .min : .max) : sum
        }
        sums =
            by < 0
            ? sum(sums.lowerBound, most)...sums.upperBound
            : sums.lowerBound...sum(sums.upperBound, most)
    }
}
