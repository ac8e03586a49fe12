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
