/// Counters that one client increments, and what it was told about them.
///
/// An increment without a known outcome may take effect once, at any time. Its counter isn't used again,
/// so at the end each counter has exactly the value that its client was told last, or in that one case
/// one more. Anything else was lost or done twice.
struct CounterBook: Sendable {
    struct Counter: Sendable {
        var name: String
        var acknowledged = 0
        var isOpen = false

        /// What is wrong with the counter's value at the end; nil if it is right.
        func problem(_ value: Int) -> String? {
            if value < acknowledged {
                return "\(name): \(acknowledged) increments acknowledged, but it is \(value)"
            }
            let most = acknowledged + (isOpen ? 1 : 0)
            return value > most ? "\(name): at most \(most) increments, but it is \(value)" : nil
        }
    }

    /// All that were ever used.
    private(set) var counters: [Counter] = []
    /// The counters in use, by their places in `counters`.
    private var current: [Int] = []
    private let client: String

    /// - `client`: a name that no other client has.
    init(client: String, count: Int) {
        self.client = client
        for _ in 0..<count {
            current.append(counters.count)
            add()
        }
    }

    var count: Int { current.count }
    func name(_ place: Int) -> String { counters[current[place]].name }

    /// Returns what is wrong with the answer to an increment; nil if it is right.
    mutating func acknowledged(_ place: Int, value: Int) -> String? {
        let counter = current[place]
        counters[counter].acknowledged += 1
        let expected = counters[counter].acknowledged
        guard value != expected else { return nil }
        // Report this once, and look for other problems from here on.
        counters[counter].acknowledged = value
        return "\(counters[counter].name): increment \(expected) was answered with \(value)"
    }

    /// An increment took effect, but its answer has no value.
    mutating func acknowledged(_ place: Int) { counters[current[place]].acknowledged += 1 }

    /// Nobody knows whether an increment took effect: continues with a new counter.
    mutating func abandon(_ place: Int) {
        counters[current[place]].isOpen = true
        current[place] = counters.count
        add()
    }

    private mutating func add() {
        counters.append(Counter(name: SpreadKey.name(counters.count, of: client)))
    }
}

/// Names of keys that are spread evenly over the ranges with which a cluster begins: they start with
/// three characters of `0-9 a-z`.
enum SpreadKey {
    static func name(_ number: Int, of owner: String) -> String {
        var random = SeededGenerator(seed: UInt64(number))
        for byte in owner.utf8 { random = SeededGenerator(seed: random.next() ^ UInt64(byte)) }
        return "\(start(Int(random.next() % 46_656)))-\(owner)-\(number)"
    }

    /// - `place`: below 46,656.
    static func start(_ place: Int) -> String {
        let digits = String(place, radix: 36)
        return String(repeating: "0", count: 3 - digits.count) + digits
    }
}
