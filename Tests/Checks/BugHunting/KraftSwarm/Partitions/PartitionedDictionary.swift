import KraftTestKit

/// The reference for the keys that a call may use: one dictionary, of which a call sees one partition or
/// one position. It works on text, and shares no code with Kraft's rule.
struct PartitionedDictionary: ScriptStore {
    /// What a call gets for naming a key that it may not use.
    struct Foreign: Error {}

    enum Declaration: Equatable {
        case nothing, wholeKey, wholeKeyspace
        case components(Int)
    }

    /// What the router places a key by.
    enum Position { case key, tag, firstLetter }

    var declaration: Declaration
    let position: Position
    let isSQL: Bool
    /// The partitions whose keys are in several groups. Calls keep to their positions there.
    var dividedPartitions: Set<String> = []
    /// Without a declaration, a transaction's command writes only its own key, and only SQL reads others.
    var isInTransaction: Bool = false
    /// The records of deadlines have no number.
    private(set) var records: [String: Int?] = [:]
    /// A record whose expiry was refused. It can't be read until it is written.
    private(set) var overdueKey: String?
    private var scheduled: [Script] = []
    private var ownKey: String = ""

    init(_ declaration: Declaration, position: Position, isSQL: Bool) {
        self.declaration = declaration
        self.position = position
        self.isSQL = isSQL
    }

    /// The text with which all keys of this key's declared partition begin; nil if the key is alone.
    func partition(of key: String) -> String? {
        guard declaration != .wholeKeyspace else { return "" }
        let parts: [Substring] = key.split(separator: "/", omittingEmptySubsequences: false)
        guard case .components(let count) = declaration, parts.count > count else { return nil }
        return parts.prefix(count).joined(separator: "/") + "/"
    }

    private func hasWholePartition(_ key: String) -> Bool {
        declaration != .nothing && partition(of: key).map(dividedPartitions.contains) != true
    }

    /// The text with which all keys begin that a call with this key may read; nil if that is only the key.
    func prefix(of key: String) -> String? {
        guard !hasWholePartition(key) else { return partition(of: key) }
        guard isSQL || !writesOnlyOwnKey else { return nil }
        return switch position {
        case .key: nil
        case .tag: key.firstIndex(of: "}").map { String(key[...$0]) }
        case .firstLetter: String(key.prefix(1))
        }
    }

    var writesOnlyOwnKey: Bool { isInTransaction && declaration == .nothing }

    func areTogether(_ key: String, _ other: String) -> Bool {
        key == other || prefix(of: key) != nil && prefix(of: key) == prefix(of: other)
    }

    /// Kraft can't know that a key function gives all keys of a range one position.
    func allowsRanges(from key: String) -> Bool { hasWholePartition(key) || position == .tag }

    /// Whether a call may count, and walk without two bounds. Records end such a walk with the partition.
    func allowsOpenWalks(from key: String) -> Bool {
        declaration == .wholeKeyspace || !isSQL && declaration != .wholeKey
            ? hasWholePartition(key) : false
    }

    /// Runs all scripts of a call or none, and then the deadlines that they have set.
    mutating func run(_ call: ScriptCall) throws -> [Observations] {
        var next: PartitionedDictionary = self
        var replies: [Observations] = try call.plainScript.map { [try next.run($0)] } ?? []
        next.isInTransaction = true
        replies += try call.transactionScripts.map { try next.run($0) }
        next.isInTransaction = false
        self = next
        for script in exchange(&scheduled, with: []) {
            do { _ = try run(.command(script)) } catch { overdueKey = script.key }
        }
        return replies
    }

    private mutating func run(_ script: Script) throws -> Observations {
        ownKey = script.key ?? ""
        return try script.run(on: &self)
    }

    // MARK: What scripts do

    func value(of key: String) throws -> Int? {
        guard areTogether(ownKey, key), key != overdueKey else { throw Foreign() }
        return records[key] ?? nil
    }

    mutating func set(_ key: String, to value: Int?) throws {
        guard writesOnlyOwnKey ? key == ownKey : areTogether(ownKey, key) else { throw Foreign() }
        records[key] = value.map { $0 }
        if key == overdueKey { overdueKey = nil }
    }

    mutating func schedule(_ script: Script, after _: Int) throws {
        try set(script.key ?? "", to: nil)
        records[script.key ?? ""] = .some(nil)
        scheduled.append(script)
    }

    func values(withPrefix text: String) throws -> [String: Int] {
        guard !text.isEmpty else { return try values(from: "", before: nil) }
        guard allowsRanges(from: ownKey), let own = prefix(of: ownKey), text.hasPrefix(own) else {
            throw Foreign()
        }
        return numbers { $0.hasPrefix(text) }
    }

    func values(from start: String, before end: String?) throws -> [String: Int] {
        if let end {
            // "0" follows the separator, so it ends a partition.
            let isInside: Bool =
                areTogether(ownKey, start)
                && (areTogether(ownKey, end)
                    || prefix(of: ownKey).map { $0.dropLast() + "0" } == end[...])
            guard isInside, allowsRanges(from: ownKey) else { throw Foreign() }
        } else {
            let first: String = prefix(of: ownKey) ?? ownKey
            guard allowsOpenWalks(from: ownKey),
                first.hasPrefix(start) || areTogether(ownKey, start)
            else {
                throw Foreign()
            }
        }
        return numbers { key in key >= start && end.map { key < $0 } ?? true }
    }

    func count() throws -> Int {
        guard allowsOpenWalks(from: ownKey) else { throw Foreign() }
        return records.keys.count { areTogether(ownKey, $0) }
    }

    private func numbers(where isWanted: (String) -> Bool) -> [String: Int] {
        records.filter { areTogether(ownKey, $0.key) && isWanted($0.key) }.compactMapValues { $0 }
    }
}
