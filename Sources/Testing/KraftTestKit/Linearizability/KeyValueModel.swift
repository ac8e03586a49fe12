/// The specification of one key of the key-value store, for `LinearizabilityChecker`: put, get,
/// delete, append, increment, and conditions on versions.
///
/// A key's version is normally the log index of its last write. Versions are optional in every
/// answer, and those that are known are checked. An operation is *heard* if its client got an
/// answer, and *unheard* if its outcome is unknown. After an unheard write, the state has only a
/// lower bound for the version, until a later answer reveals it.
public struct KeyValueModel: SequentialModel {
    public enum Operation: Hashable, Sendable {
        /// Reads the key's value.
        case get
        /// `ifVersion`: the version that the key must have; 0 for "has no value".
        case put([UInt8], ifVersion: UInt64? = nil)
        /// Deletes the key. `ifVersion` is the version that it must have.
        case delete(ifVersion: UInt64? = nil)
        /// Adds bytes to the end of the value.
        case append([UInt8])
        /// Adds a number to the value.
        case increment(by: Int64)
    }

    public enum Answer: Hashable, Sendable {
        /// To a get.
        case value([UInt8], version: UInt64?)
        /// The key has no value.
        case missing
        /// To a put.
        case written(version: UInt64?)
        /// `index`: the log index of the deletion, comparable to a version. Nil if keys move.
        case deleted(existed: Bool, index: UInt64?)
        /// `length`: the length of the whole value, in bytes.
        case appended(length: Int?, version: UInt64?)
        /// `value`: the sum.
        case incremented(value: Int64, version: UInt64?)
        /// The condition failed and nothing changed. The key has another version, which is
        /// `version` if known. For an increment: the value isn't a number, or the sum doesn't fit.
        /// For an append: the value would be too long.
        case conflict(version: UInt64?)
    }

    /// A value and what is known about its version.
    public struct State: Hashable, Sendable {
        /// Nil if the key has no value.
        var value: [UInt8]?
        /// The version of the last write if `isExact`; otherwise the lowest that it can have. For a
        /// key without a value: an index that the log has reached at least.
        var version: UInt64
        var isExact: Bool
        /// How many later log entries left the key unchanged.
        var followers = 0
        /// Versions that the key could have, but that conflicts rule out.
        var excluded: Set<UInt64> = []
    }

    /// Whether versions are indexes of one group's log. Each entry then has its own index, even if
    /// it changes nothing, and later entries have higher ones.
    public var versionsRise: Bool
    /// Whether groups split, merge or hand keys over. A key's versions rise nevertheless. But they
    /// aren't indexes of one log, so answers about other keys tell nothing about them.
    public var keysMove: Bool

    /// The indexes that belong to other keys of the group, according to the answers about them.
    var taken = TakenIndexes()
    /// What the answers of the history tell, if known: the indexes of answered entries
    /// (`heardVersions`), the values at versions (`values`), and the first index above all that are
    /// mentioned (`horizon`).
    var heardVersions: Set<UInt64> = []
    /// All other versions that are mentioned, in order. Only an unheard write can have one of them.
    var unheardVersions: [UInt64] = []
    var values: [UInt64: [UInt8]] = [:]
    var horizon = UInt64.max
    /// The values that were read, in order, without those that another one begins with; and a byte
    /// that occurs neither in them nor in a number.
    var readValues: [[UInt8]] = []
    var filler: UInt8?

    /// Creates the model. The defaults describe a key that stays in one group.
    public init(versionsRise: Bool = true, keysMove: Bool = false) {
        (self.versionsRise, self.keysMove) = (versionsRise, keysMove)
    }

    public var initialState: State { State(value: nil, version: 0, isExact: false) }

    public func isRead(_ operation: Operation, _ answer: Answer?) -> Bool {
        switch answer {
        case .conflict, .deleted(existed: false, _): true
        default: operation == .get
        }
    }

    // MARK: Possible answers

    public func step(_ state: State, _ operation: Operation, _ answer: Answer?) -> State? {
        switch (operation, answer) {
        case (.get, .value(let value, let version)):
            guard state.value == value else { return nil }
            return version.map { known($0, in: state) } ?? state
        case (.get, .missing): return state.value == nil ? state : nil
        case (.get, nil): return state
        case (.put(let value, let condition), .written(let version)):
            return written(value, version, to: state, if: condition)
        case (.put(let value, let condition), nil):
            return written(value, nil, to: state, if: condition)
        case (.delete(let condition), .deleted(let existed, let index)):
            guard existed == (state.value != nil) else { return nil }
            return meeting(condition, state).flatMap { entered(nil, at: index, after: $0) }
        case (.delete(let condition), nil):
            guard state.value != nil else { return nil }
            return meeting(condition, state).flatMap { entered(nil, at: nil, after: $0) }
        case (.append(let piece), .appended(let length, let version)):
            let value = (state.value ?? []) + piece
            guard length == nil || length == value.count else { return nil }
            return written(value, version, to: state, if: nil)
        case (.append(let piece), nil):
            return written((state.value ?? []) + piece, nil, to: state, if: nil)
        case (.increment(let by), .incremented(let value, let version)):
            guard let sum = sum(state, by), sum == value else { return nil }
            return written(Array("\(sum)".utf8), version, to: state, if: nil)
        case (.increment(let by), nil):
            guard let sum = sum(state, by) else { return nil }
            return written(Array("\(sum)".utf8), nil, to: state, if: nil)
        case (.put(_, let condition?), .conflict(let actual)),
            (.delete(let condition?), .conflict(let actual)):
            return conflicting(state, with: condition, actual).map(followed)
        case (.increment(let by), .conflict(let actual)):
            guard sum(state, by) == nil else { return nil }
            return meeting(actual, state).map(followed)
        case (.append, .conflict(let actual)): return meeting(actual, state).map(followed)
        default: return nil
        }
    }

    /// The state, now known to have this version; nil if it can't have it.
    private func known(_ version: UInt64, in state: State) -> State? {
        if state.isExact { return state.version == version ? state : nil }
        // The last write is unheard, so its version can't be that of an answered entry.
        guard !versionsRise || version >= state.version && !taken.contains(version),
            !heardVersions.contains(version), !state.excluded.contains(version),
            isRead(state.value, as: version)
        else { return nil }
        return State(
            value: state.value, version: version, isExact: true, followers: state.followers)
    }

    /// Whether every read of this version returned this value.
    private func isRead(_ value: [UInt8]?, as version: UInt64) -> Bool {
        guard let read = values[version] else { return true }
        return read == value
    }

    /// The state if a condition holds in it; nil if it can't hold.
    private func meeting(_ condition: UInt64?, _ state: State) -> State? {
        switch condition {
        case nil: state
        case 0: state.value == nil ? state : nil
        case let version?: state.value == nil ? nil : known(version, in: state)
        }
    }

    private func written(
        _ value: [UInt8], _ version: UInt64?, to state: State, if condition: UInt64?
    ) -> State? {
        guard let state = meeting(condition, state),
            version.map({ isRead(value, as: $0) }) ?? true
        else { return nil }
        return entered(value, at: version, after: state)
    }

    /// The state after a log entry that changes the key; nil if there is no room for the entry.
    ///
    /// - `index`: the entry's index, if known. Otherwise the entry takes the first free one, which
    ///   leaves the most room for later entries.
    private func entered(_ value: [UInt8]?, at index: UInt64?, after state: State) -> State? {
        guard let index else {
            let version = versionsRise ? min(taken.free(after: end(of: state)), horizon) : 0
            return State(value: value, version: version, isExact: false)
        }
        guard !versionsRise || index > end(of: state) && !taken.contains(index) else { return nil }
        guard value != nil else {
            return State(value: nil, version: versionsRise ? index : 0, isExact: false)
        }
        return State(value: value, version: index, isExact: true)
    }

    /// The state after an entry that changes nothing but has its own index.
    private func followed(_ state: State) -> State {
        guard versionsRise, end(of: state) < horizon else { return state }
        var state = state
        state.followers += 1
        return state
    }

    /// An index that the log has reached at least.
    func end(of state: State) -> UInt64 {
        (0..<state.followers).reduce(state.version) { end, _ in taken.free(after: end) }
    }

    /// The state if a condition fails in it; nil if it can't fail.
    ///
    /// - `actual`: the version that the conflict reported, if any.
    private func conflicting(
        _ state: State, with condition: UInt64, _ actual: UInt64?
    ) -> State? {
        if let actual {
            guard actual != condition else { return nil }
            return meeting(actual, state)
        }
        guard state.value != nil else { return condition == 0 ? nil : state }
        if state.isExact { return state.version == condition ? nil : state }
        guard condition > 0, known(condition, in: state) != nil else { return state }
        var state = state
        state.excluded.insert(condition)
        return state
    }

    /// Nil if the value isn't a number or the sum doesn't fit into 64 bits.
    func sum(_ state: State, _ by: Int64) -> Int64? {
        guard let value = state.value else { return by }
        guard let number = KeyValueModel.number(value) else { return nil }
        let (sum, overflow) = number.addingReportingOverflow(by)
        return overflow ? nil : sum
    }

    /// The number that the whole value represents: an optional `-`, then digits, within 64 bits.
    static func number(_ value: [UInt8]) -> Int64? {
        guard value.allSatisfy(isNumeric), let last = value.last,
            last != UInt8(ascii: "-")
        else { return nil }
        return Int64(String(decoding: value, as: UTF8.self))
    }

    /// Whether a value that contains this byte may be a number.
    static func isNumeric(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) || byte == UInt8(ascii: "-")
    }
}
