import KraftTestKit

/// The reference for programs with a partition key: one dictionary, of which a call sees one partition.
/// It works on text, and shares no code with Kraft's rule.
struct PartitionedDictionary: ScriptStore {
    /// What a call gets for naming a key of another partition.
    struct Foreign: Error {}

    /// How many components make a partition key; nil for whole keys.
    let componentCount: Int?
    /// SQL refuses a walk without two bounds. Records end it with the partition.
    let isSQL: Bool
    /// The records of deadlines have no number.
    private(set) var records: [String: Int?] = [:]
    private var scheduled: [Script] = []
    private var ownKey: String = ""

    init(componentCount: Int?, isSQL: Bool) {
        self.componentCount = componentCount
        self.isSQL = isSQL
    }

    /// The text with which all keys of this key's partition begin; nil if the key is alone.
    func prefix(of key: String) -> String? {
        let parts: [Substring] = key.split(separator: "/", omittingEmptySubsequences: false)
        guard let componentCount, parts.count > componentCount else { return nil }
        return parts.prefix(componentCount).joined(separator: "/") + "/"
    }

    func areTogether(_ key: String, _ other: String) -> Bool {
        key == other || prefix(of: key) != nil && prefix(of: key) == prefix(of: other)
    }

    /// Runs all scripts or none, and then the deadlines that they have set.
    mutating func run(_ scripts: [Script]) throws -> [Observations] {
        var next: PartitionedDictionary = self
        let replies: [Observations] = try scripts.map { try next.run($0) }
        self = next
        for script in exchange(&scheduled, with: []) { _ = try? run([script]) }
        return replies
    }

    private mutating func run(_ script: Script) throws -> Observations {
        ownKey = script.key ?? ""
        return try script.run(on: &self)
    }

    // MARK: What scripts do

    func value(of key: String) throws -> Int? {
        guard areTogether(ownKey, key) else { throw Foreign() }
        return records[key] ?? nil
    }

    mutating func set(_ key: String, to value: Int?) throws {
        guard areTogether(ownKey, key) else { throw Foreign() }
        records[key] = value.map { $0 }
    }

    mutating func schedule(_ script: Script, after _: Int) {
        records[script.key ?? ""] = .some(nil)
        scheduled.append(script)
    }

    func values(withPrefix text: String) throws -> [String: Int] {
        guard !text.isEmpty else { return try values(from: "", before: nil) }
        guard let own = prefix(of: ownKey), text.hasPrefix(own) else { throw Foreign() }
        return numbers { $0.hasPrefix(text) }
    }

    func values(from start: String, before end: String?) throws -> [String: Int] {
        if let end {
            // "0" follows the separator, so it ends a partition.
            let isInside: Bool =
                areTogether(ownKey, start)
                && (areTogether(ownKey, end)
                    || prefix(of: ownKey).map { $0.dropLast() + "0" } == end[...])
            guard isInside else { throw Foreign() }
        } else {
            let first: String = prefix(of: ownKey) ?? ownKey
            guard !isSQL, first.hasPrefix(start) || areTogether(ownKey, start) else {
                throw Foreign()
            }
        }
        return numbers { key in key >= start && end.map { key < $0 } ?? true }
    }

    func count() throws -> Int {
        guard !isSQL else { throw Foreign() }
        return records.keys.count { areTogether(ownKey, $0) }
    }

    private func numbers(where isWanted: (String) -> Bool) -> [String: Int] {
        records.filter { areTogether(ownKey, $0.key) && isWanted($0.key) }.compactMapValues { $0 }
    }
}
