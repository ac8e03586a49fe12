/// Damages bytes as faulty hardware or an attacker might, in ways that a seed determines. For tests
/// that feed a decoder with almost valid input.
///
/// Start from valid encodings. A decoder's first check would refuse entirely random bytes.
package struct ByteMutator: Sendable {
    package let seed: UInt64
    /// The random numbers, for anything else that a test wants to draw.
    package var random: SeededRandom

    package init(seed: UInt64) {
        self.seed = seed
        random = SeededRandom(seed: seed)
    }

    /// Numbers that often break decoders: around zero, around the limits of each width, and lengths
    /// that are too large for anything.
    private static let edges: [UInt64] = [
        0, 1, 2, 7, 8, 0x7F, 0x80, 0xFF, 0x100, 0x7FFF, 0x8000, 0xFFFF, 1 << 31, 1 << 32,
        (1 << 31) - 1, (1 << 32) - 1, 1 << 62, (1 << 62) - 1, 1 << 63, (1 << 63) - 1, .max,
        .max - 1,
    ]

    /// Makes one to six changes. A change flips a bit, changes a byte, inserts a number from
    /// `edges`, removes or duplicates a part, inserts or appends random bytes, truncates the end,
    /// or joins the start of these bytes to the end of another sample.
    ///
    /// `others` are samples to splice with.
    package mutating func mutate(_ bytes: inout [UInt8], others: [[UInt8]] = []) {
        for _ in 0..<random.number(in: 1...6) { change(&bytes, others) }
    }

    private mutating func change(_ bytes: inout [UInt8], _ others: [[UInt8]]) {
        guard !bytes.isEmpty else {
            bytes = noise(upTo: 64)
            return
        }
        let index = random.below(bytes.count)
        switch random.below(10) {
        case 0: bytes[index] ^= 1 << UInt8(random.below(8))
        case 1: bytes[index] = random.pick(0, 1, 0x7F, 0x80, 0xFF, byte())
        case 2, 3: putNumber(into: &bytes, at: index)
        case 4: bytes.removeLast(bytes.count - index)
        case 5: bytes += noise(upTo: 32)
        case 6: bytes.removeSubrange(part(of: bytes, from: index))
        case 7: bytes.insert(contentsOf: bytes[part(of: bytes, from: index)], at: index)
        case 8: bytes.insert(contentsOf: noise(upTo: 16), at: index)
        default:
            guard let other = random.element(others), !other.isEmpty else { return }
            bytes = Array(bytes[..<index]) + other[random.below(other.count)...]
        }
    }

    private mutating func byte() -> UInt8 { UInt8(truncatingIfNeeded: random.next()) }

    private mutating func noise(upTo count: Int) -> [UInt8] {
        (0..<random.number(in: 1...count)).map { _ in byte() }
    }

    private mutating func part(of bytes: [UInt8], from start: Int) -> Range<Int> {
        start..<(start + random.number(in: 1...min(24, bytes.count - start)))
    }

    /// Overwrites 1 to 8 bytes with a little-endian number: one of `edges`, or the old number with
    /// a small change.
    private mutating func putNumber(into bytes: inout [UInt8], at index: Int) {
        let width = min(random.pick(1, 2, 4, 8), bytes.count - index)
        var number = random.pick(ByteMutator.edges)
        if random.chance(400) {
            number = 0
            for (shift, byte) in bytes[index..<(index + width)].enumerated() {
                number |= UInt64(byte) << UInt64(8 * shift)
            }
            // The last three wrap around, and so subtract 1, 2 and 8.
            number &+= random.pick(1, 2, 8, .max, .max - 1, .max - 7)
        }
        for offset in 0..<width {
            bytes[index + offset] = UInt8(truncatingIfNeeded: number >> UInt64(8 * offset))
        }
    }
}
