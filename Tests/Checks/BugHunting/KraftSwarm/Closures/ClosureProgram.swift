import KraftTestKit

/// Draws the scripts of a program that works with closures. Each seed has only some features, so that a
/// failure tells which of them is at fault.
struct ClosureProgram {
    enum Feature: String, CaseIterable {
        case wideClosures = "wide closures"
        case sharedReads = "shared reads"
        case plainCalls = "plain calls in closures"
        case refusals
        case leases
        case windows
        /// A closure reads the time, and writes a key that has that time.
        case timedKeys = "timed keys"
        case fences
        case jobs
    }

    static let tenants: [String] = ["a/", "b/", "d/", "g/"]
    /// Many closures read this key, and few calls write it.
    static let price: String = "d/price"
    /// The keys that most calls use.
    static let hotKeys: [String] = tenants.flatMap { [$0 + "0", $0 + "1"] }

    let features: [Feature]
    /// Whether each tenant is a partition.
    let isDeclared: Bool
    private var random: SeededRandom
    private var lastID: Int = 0

    init(seed: UInt64, isDeclared: Bool) {
        var random = SeededRandom(seed: seed, stream: 11_001)
        features = Feature.allCases.filter { _ in random.chance(400) }
        self.isDeclared = isDeclared
        self.random = random
    }

    func has(_ feature: Feature) -> Bool { features.contains(feature) }

    mutating func newID() -> Int {
        lastID += 1
        return lastID
    }

    /// A key that nobody has used.
    mutating func newKey(_ kind: String) -> String {
        "\(random.pick(Self.tenants))\(kind)\(newID())"
    }

    mutating func query(_ key: String) -> Script { script(on: key, [.read(key)]) }

    /// Stores a value that no other command stores.
    mutating func write(_ key: String) -> Script {
        script(on: key, (random.chance(500) ? [.read(key)] : []) + [.writeSum(key)])
    }

    /// Queries on a few hot keys. In a partition, a query may use other keys than its own.
    mutating func queries() -> [Script] {
        (0..<random.pick(1, 2, 2, 3)).map { _ in
            let key: String = random.pick(Self.hotKeys)
            guard isDeclared, random.chance(300) else { return query(key) }
            let tenant = String(key.prefix(2))
            return script(on: key, [random.pick(.readRange(prefix: tenant), .read(tenant + "1"))])
        }
    }

    /// Queries on 20 to 100 keys of all tenants, among which are all hot keys.
    mutating func wideQueries() -> [Script] {
        (0..<random.pick(5, 5, 10, 25)).flatMap { number in
            Self.tenants.map { query("\($0)\(number)") }
        }
    }

    /// Writes of hot keys that depend on what a closure has seen. They are seldom the keys that it has read,
    /// as in write skew.
    mutating func decision(after seen: [Observations]) -> [Script] {
        let sum: Int = seen.flatMap(\.values).reduce(0) { $0 + $1 + 1 }
        return (0..<random.pick(0, 1, 1, 1, 2)).map {
            write(Self.hotKeys[(sum + 3 * $0) % Self.hotKeys.count])
        }
    }

    /// Commands on hot keys, of which at least two are refused.
    mutating func refusedCommands() -> [Script] {
        let count: Int = random.pick(2, 3, 4)
        return (0..<count).map { index in
            var command: Script = write(random.pick(Self.hotKeys))
            if index >= count - 2 || random.chance(300) { command.steps.append(.fail) }
            return command
        }
    }

    mutating func transfer(among keys: [String] = hotKeys) -> [Script] {
        (0..<2).map { _ in write(random.pick(keys)) }
    }

    private mutating func script(on key: String, _ steps: [Script.Step]) -> Script {
        Script(id: newID(), key: key, steps: steps)
    }
}
