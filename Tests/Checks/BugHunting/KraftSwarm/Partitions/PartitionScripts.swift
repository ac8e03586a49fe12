import KraftTestKit

/// Draws the scripts of a `LayoutProgram`. Most keep to the keys that they may use. The others reach for
/// near neighbours, such as `a` or `a2/1` from `a/1`.
struct PartitionScripts {
    let keys: [String]
    var reference: PartitionedDictionary
    /// During a roll-out, nobody knows by which version's rule an expiry is judged.
    var deadlinesMayStray: Bool = true
    private var random: SeededRandom
    private var lastID: Int = 0

    init(seed: UInt64, for reference: PartitionedDictionary) {
        let tenants: [String] =
            reference.position == .tag ? ["{a}", "{a2}", "{d}", "g"] : ["a", "a2", "d", "g"]
        keys = tenants.flatMap { tenant in
            ["", "/", "/1", "/1/", "/1/x", "/1/y", "/2/x", "/2/y"].map { tenant + $0 }
        }
        self.reference = reference
        random = SeededRandom(seed: seed, stream: 10_901)
    }

    mutating func query() -> Script {
        let key: String = random.pick(keys)
        let steps: [Script.Step] = (0..<random.pick(1, 2, 3)).map { _ in
            read(from: key, strays: true)
        }
        return script(on: key, steps)
    }

    mutating func command() -> Script {
        var script: Script = command(on: random.pick(keys), strays: true)
        guard !reference.isSQL, let prefix = reference.prefix(of: script.key ?? ""),
            random.chance(200)
        else { return script }
        // `advance` sees its whole group, so it names its keys. An expiry has a key, and is like a command.
        let key: String = "\(prefix)due/\(script.id)"
        let later: [Script.Step] =
            script.id.isMultiple(of: 2)
            ? steps(on: key, strays: deadlinesMayStray)
            : [.read(other(than: key, strays: false)), .writeSum(other(than: key, strays: false))]
        script.steps.insert(.setDeadline(key, milliseconds: random.pick(0, 10), later), at: 0)
        return script
    }

    /// Writes a key of its tenant from what it reads in another.
    mutating func linkingCommand() -> Script {
        let key: String = random.pick(keys.filter { $0.contains("/") })
        let (read, written): (String, String) = (
            other(than: key, strays: false), other(than: key, strays: false)
        )
        return script(on: key, [.read(read), .writeSum(written)])
    }

    /// At most one command may be refused, because it depends on the borders which of two refusals is told.
    mutating func transaction() -> [Script] {
        reference.isInTransaction = true
        defer { reference.isInTransaction = false }
        let first: String = random.pick(keys)
        let count: Int = random.pick(2, 3, 4)
        let stray: Int = random.below(count)
        return (0..<count).map { index in
            let key: String =
                random.chance(400) ? other(than: first, strays: false) : random.pick(keys)
            return command(on: key, strays: index == stray)
        }
    }

    private mutating func command(on key: String, strays: Bool) -> Script {
        let steps: [Script.Step] = steps(on: key, strays: strays)
        return script(on: key, steps + (strays && random.chance(60) ? [.fail] : []))
    }

    private mutating func script(on key: String, _ steps: [Script.Step]) -> Script {
        lastID += 1
        return Script(id: lastID, key: key, steps: steps)
    }

    private mutating func steps(on key: String, strays: Bool) -> [Script.Step] {
        (0..<random.pick(1, 2, 3, 4)).map { _ in
            guard random.chance(650) else { return read(from: key, strays: strays) }
            var target: String = other(than: key, strays: strays)
            // Whether SQL refuses such a write depends on whether its statement changes a row.
            if reference.writesOnlyOwnKey, reference.areTogether(key, target) { target = key }
            return random.pick(
                .write(target, nil), .write(target, 1), .writeSum(target), .writeSum(target))
        }
    }

    private mutating func read(from key: String, strays: Bool) -> Script.Step {
        let (first, second): (String, String) = (
            other(than: key, strays: strays), other(than: key, strays: strays)
        )
        let mayBeRefused: Bool = strays && random.chance(200)
        let hasRanges: Bool = reference.allowsRanges(from: key) || mayBeRefused
        let hasOpenWalks: Bool = reference.allowsOpenWalks(from: key) || mayBeRefused
        switch random.below(6) {
        case 0 where first != second && hasRanges:
            return .readBetween(min(first, second), max(first, second))
        case 1 where hasOpenWalks:
            return .readBetween(random.pick("", first), nil)
        case 2 where hasOpenWalks: return .count
        case 3 where mayBeRefused:
            return .readRange(prefix: first.hasSuffix("/") ? first : first + "/")
        case 3, 4:
            guard hasRanges, let prefix = reference.prefix(of: key) else { return .read(first) }
            return .readRange(prefix: prefix.hasSuffix("}") ? prefix + "/" : prefix)
        default: return .read(first)
        }
    }

    private mutating func other(than key: String, strays: Bool) -> String {
        guard !strays || !random.chance(70) else {
            // The key of a deadline may begin like no other, and the reference can't write it.
            return random.element(keys.filter { $0.first == key.first || random.chance(100) })
                ?? keys[0]
        }
        return random.element(keys.filter { reference.areTogether(key, $0) }) ?? key
    }
}
