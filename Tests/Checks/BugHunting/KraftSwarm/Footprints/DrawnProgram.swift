import KraftTestKit

/// Draws a program's scripts. Each seed allows only some ways to other keys, so that a failure tells
/// which of them is at fault.
///
/// A tenant has a key of its own and three below it. Those are neighbours, and the keys of other
/// tenants are far away. If a partition key is declared, the tenant's own key ends with the separator.
struct DrawnProgram {
    enum Feature: String, CaseIterable {
        case deadlines
        case otherWrites = "writes of other keys"
        case otherReads = "reads of other keys"
        /// Scripts name far keys, and borders may part a tenant.
        case partedKeys = "parted keys"
        case transactions
    }

    /// When the program declares that each tenant is a partition.
    enum Declaration { case never, fromStart, inPlace }

    let features: [Feature]
    let tenants: [String]
    let keys: [String]
    private let declaration: Declaration
    var isDeclared: Bool { declaration != .never }
    /// Follows a tenant in the keys of its deadlines.
    let deadlineInfix: String
    private let delayMilliseconds: [Int]
    private let placement: KeyPart.Placement
    private let hasTags: Bool
    private var random: SeededRandom
    /// The keys of the last transaction, at which other calls aim, because they may be locked.
    var recent: [String] = []
    private var lastID: Int = 0

    /// - Parameter takesBackups: Deadlines then last long enough to be in a backup, and a restore loads
    ///   them before the keys that they use.
    init(
        seed: UInt64, placement: KeyPart.Placement, allowsDeadlines: Bool, takesBackups: Bool,
        declaration: Declaration
    ) {
        let isDeclared: Bool = declaration != .never
        // A deadline has a key of its own, which must be in its command's partition or at its position.
        let allowsDeadlines: Bool = allowsDeadlines && (isDeclared || placement != .key)
        deadlineInfix = takesBackups ? "/0/due/" : "/due/"
        delayMilliseconds = takesBackups ? [10, 200, 1_000, 3_000] : [0, 10, 50, 200]
        var random = SeededRandom(seed: seed, stream: 8_701)
        features = Feature.allCases.filter {
            random.chance($0 == .transactions ? 800 : 500) && ($0 != .deadlines || allowsDeadlines)
        }
        let hasTags: Bool = placement != .key && !placement.isFunction && !isDeclared
        tenants = ["a", "d", "g", "b"].prefix(random.pick(3, 4)).map { hasTags ? "{\($0)}" : $0 }
        keys = tenants.flatMap { DrawnProgram.keys(of: $0, isDeclared: isDeclared) }
        self.declaration = declaration
        self.hasTags = hasTags
        self.placement = placement
        self.random = random
    }

    private static func keys(of tenant: String, isDeclared: Bool) -> [String] {
        [isDeclared ? "/" : "", "/1", "/2", "/3"].map { tenant + $0 }
    }

    private func keys(near key: String) -> [String] {
        DrawnProgram.keys(of: tenant(of: key), isDeclared: isDeclared)
    }

    /// The keys at which groups may be split.
    var borders: [String] {
        has(.partedKeys) && declaration != .fromStart
            ? keys : tenants.map { isDeclared ? $0 + "/" : $0 }
    }

    /// Whether all keys of a script are one tenant's.
    private func keepsToTenant(_ script: Script) -> Bool {
        Set(script.names.map(tenant)).count <= 1
    }

    func has(_ feature: Feature) -> Bool { features.contains(feature) }

    private func tenant(of key: String) -> String { String(key.prefix { $0 != "/" }) }

    /// Whether a call may run this script while the groups have these keys.
    func allows(_ script: Script, in parts: [KeyPart]) -> Bool {
        let walks: Bool = script.steps.contains { if case .readRange = $0 { true } else { false } }
        guard let key = script.key, walks || Set(script.names).count > 1 else { return true }
        guard keepsToTenant(script) else { return false }
        guard isDeclared else { return hasTags || placement.isFunction && !walks }
        return parts.contains { part in keys(near: key).allSatisfy { part.contains($0.keyBytes) } }
    }

    mutating func command() -> Script {
        let key: String = ownKey()
        var script: Script = script(on: key, steps: steps(on: key, isWide: true))
        if has(.otherReads), random.chance(200) {
            script.steps.insert(range(beside: key, mayBeFar: hasTags), at: 0)
        }
        if has(.deadlines), random.chance(400) {
            var later: [Script.Step] = steps(on: other(than: key), isWide: true)
            // An expiry that uses another tenant would never run. Only `advance` sees its whole group.
            let mustKeep: Bool = isDeclared || script.id.isMultiple(of: 2)
            later.removeAll { mustKeep && !keepsToTenant(Script(id: 0, key: key, steps: [$0])) }
            script.steps.append(
                .setDeadline(
                    "\(tenant(of: key))\(deadlineInfix)\(script.id)",
                    milliseconds: random.pick(delayMilliseconds),
                    later))
        }
        if random.chance(100) { script.steps.append(.fail) }
        return script
    }

    mutating func query() -> Script {
        let key: String = ownKey()
        guard has(.otherReads) else { return script(on: key, steps: [.read(key)]) }
        let steps: [Script.Step] = (0..<random.pick(1, 1, 2, 3)).map { _ in
            random.chance(300)
                ? range(beside: key, mayBeFar: !placement.isFunction) : .read(other(than: key))
        }
        return script(on: key, steps: steps)
    }

    /// Now and then a command uses other keys, for which the transaction may be refused unless they are
    /// in its partition.
    mutating func transaction() -> [Script] {
        recent = (0..<random.pick(2, 3)).map { _ in random.pick(keys) }
        return recent.map { key in
            let steps: [Script.Step] = steps(on: key, isWide: isDeclared || random.chance(100))
            let walk: [Script.Step] =
                isDeclared && random.chance(200) ? [range(beside: key, mayBeFar: false)] : []
            return script(on: key, steps: walk + steps + (random.chance(30) ? [.fail] : []))
        }
    }

    /// What a closure writes after it has read: often other keys, as in write skew.
    mutating func decision() -> [Script] {
        recent = (0..<random.pick(0, 1, 1, 2)).map { _ in ownKey() }
        return recent.map {
            script(
                on: $0,
                steps: steps(on: $0, isWide: isDeclared) + (random.chance(80) ? [.fail] : []))
        }
    }

    /// A query, or a command, on a key of the side keyspace.
    mutating func sideCall(writes: Bool) -> Script {
        let key: String = PlainDictionary.sidePrefix + random.pick("1", "2", "3")
        return script(on: key, steps: [.read(key)] + (writes ? [.writeSum(key)] : []))
    }

    private mutating func script(on key: String, steps: [Script.Step]) -> Script {
        lastID += 1
        return Script(id: lastID, key: key, steps: steps)
    }

    private mutating func steps(on key: String, isWide: Bool) -> [Script.Step] {
        // A lost write shows only if somebody reads the key before it is written again.
        let first: [Script.Step] = random.chance(700) ? [.read(key)] : []
        return first
            + (0..<random.pick(1, 1, 2)).map { _ in
                let isRead: Bool = isWide && has(.otherReads) && random.chance(400)
                let isOther: Bool = isRead || isWide && has(.otherWrites) && random.chance(700)
                let target: String = isOther ? other(than: key) : key
                return isRead
                    ? .read(target)
                    : random.pick(
                        .write(target, nil), .write(target, nil), .write(target, 1),
                        .writeSum(target), .writeSum(target))
            }
    }

    private mutating func ownKey() -> String {
        guard random.chance(800), let key = random.element(recent) else { return random.pick(keys) }
        return random.pick(keys(near: key).filter { !recent.contains($0) })
    }

    private mutating func other(than key: String) -> String {
        let near: String? = recent.last { tenant(of: $0) == tenant(of: key) }
        if let near, random.chance(700) { return near }
        let isFar: Bool = has(.partedKeys) && random.chance(120)
        return random.pick(isFar ? keys : keys(near: key))
    }

    private mutating func range(beside key: String, mayBeFar: Bool) -> Script.Step {
        .readRange(prefix: tenant(of: mayBeFar ? other(than: key) : key) + "/")
    }
}
