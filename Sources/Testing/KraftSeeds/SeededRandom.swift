/// Random numbers from a seed: xoshiro256** (Blackman and Vigna), initialised by splitmix64.
///
/// All algorithms are here instead of the standard library's, so that a seed gives the same run
/// with every toolchain.
package struct SeededRandom: Sendable {
    private var s0, s1, s2, s3: UInt64

    package init(seed: UInt64) {
        var state = seed
        s0 = SeededRandom.splitmix(&state)
        s1 = SeededRandom.splitmix(&state)
        s2 = SeededRandom.splitmix(&state)
        s3 = SeededRandom.splitmix(&state)
    }

    /// A separate stream for one purpose, so that drawing one more number there doesn't shift the
    /// others.
    package init(seed: UInt64, stream: UInt64) {
        var state = seed ^ (stream &* 0xD1B5_4A32_D192_ED03)
        self.init(seed: SeededRandom.splitmix(&state))
    }

    private static func splitmix(_ state: inout UInt64) -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var z = state
        z = (z ^ (z >> 30)) &* 0xBF58_476D_1CE4_E5B9
        z = (z ^ (z >> 27)) &* 0x94D0_49BB_1331_11EB
        return z ^ (z >> 31)
    }

    package mutating func next() -> UInt64 {
        let result = SeededRandom.rotate(s1 &* 5, by: 7) &* 9
        let t = s1 << 17
        s2 ^= s0
        s3 ^= s1
        s1 ^= s2
        s0 ^= s3
        s2 ^= t
        s3 = SeededRandom.rotate(s3, by: 45)
        return result
    }

    private static func rotate(_ value: UInt64, by bits: UInt64) -> UInt64 {
        (value << bits) | (value >> (64 - bits))
    }

    /// A number from 0 to `bound - 1`; 0 if `bound` is less than 1.
    package mutating func below(_ bound: Int) -> Int {
        bound <= 1 ? 0 : Int(next().multipliedFullWidth(by: UInt64(bound)).high)
    }

    package mutating func number(in range: ClosedRange<Int>) -> Int {
        range.lowerBound + below(range.upperBound - range.lowerBound + 1)
    }

    package mutating func number(in range: ClosedRange<UInt64>) -> UInt64 {
        let count = range.upperBound - range.lowerBound
        guard count < .max else { return next() }
        return range.lowerBound + next().multipliedFullWidth(by: count + 1).high
    }

    /// True in `permille` of 1,000 cases.
    package mutating func chance(_ permille: Int) -> Bool {
        permille > 0 && below(1_000) < permille
    }

    /// One of these elements; nil if there are none.
    package mutating func element<T>(_ elements: [T]) -> T? {
        elements.isEmpty ? nil : elements[below(elements.count)]
    }

    /// One of these elements. There must be at least one.
    package mutating func pick<T>(_ elements: [T]) -> T { elements[below(elements.count)] }
    package mutating func pick<T>(_ elements: T...) -> T { pick(elements) }

    /// A Fisher–Yates shuffle.
    package mutating func shuffle<T>(_ elements: inout [T]) {
        guard elements.count > 1 else { return }
        for last in stride(from: elements.count - 1, to: 0, by: -1) {
            elements.swapAt(last, below(last + 1))
        }
    }
}
