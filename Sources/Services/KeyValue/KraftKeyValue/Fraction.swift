/// A decimal number with up to 17 digits after the point. Sums are exact: 0.1 and 0.2 are 0.3,
/// which binary floating point can't represent. The store uses this for Redis's `INCRBYFLOAT`.
struct Fraction: Equatable {
    private static let digitsBehindPoint = 17
    private static let one: Int128 = 100_000_000_000_000_000
    /// The maximum number of digits before the point.
    private static let digitsBeforePoint = 20

    /// The number times 10^17.
    private var units: Int128

    static let zero = Fraction(units: 0)
    private init(units: Int128) { self.units = units }

    /// Parses an optional sign, digits with an optional point, and an optional exponent. Nil for
    /// anything else, and for numbers with more than 20 digits before the point. Rounds if there
    /// are too many digits after it.
    init?(_ text: UnsafeRawBufferPointer) {
        let isNegative = text.first == UInt8(ascii: "-")
        let start = isNegative || text.first == UInt8(ascii: "+") ? 1 : 0
        let whole = start..<text.endOfDigits(from: start)
        var behind = whole.upperBound..<whole.upperBound
        if behind.upperBound < text.count, text[behind.upperBound] == UInt8(ascii: ".") {
            let first = whole.upperBound + 1
            behind = first..<text.endOfDigits(from: first)
        }
        guard whole.count + behind.count > 0 else { return nil }
        var exponent = 0
        if behind.upperBound < text.count {
            let mark = text[behind.upperBound]
            guard mark == UInt8(ascii: "e") || mark == UInt8(ascii: "E"),
                let found = Fraction.exponent(text[(behind.upperBound + 1)...])
            else { return nil }
            exponent = found
        }
        units = 0
        // The position of the next digit: 0 for the ones, increasing to the right.
        var position = 1 - whole.count - exponent
        for part in [whole, behind] {
            var next = text.endOfZeros(from: part.lowerBound)
            position += next - part.lowerBound
            // The 18th digit after the point decides the rounding. Later digits don't matter.
            while next < part.upperBound, position <= Fraction.digitsBehindPoint + 1 {
                let digit = text[next] - UInt8(ascii: "0")
                if digit > 0, !add(Int128(digit), at: position) { return nil }
                (next, position) = (next + 1, position + 1)
            }
            position += part.upperBound - next
        }
        if isNegative { units = -units }
    }

    private static func exponent(_ text: Slice<UnsafeRawBufferPointer>) -> Int? {
        var rest = text
        if rest.first == UInt8(ascii: "+") {
            rest.removeFirst()
            guard rest.first != UInt8(ascii: "-") else { return nil }
        }
        // Clamp the exponent, so that positions can't overflow. No value has enough digits to make
        // up for a larger exponent.
        return Decimal.parse(UnsafeRawBufferPointer(rebasing: rest)).map {
            Int(max(-100_000_000, min(100_000_000, $0)))
        }
    }

    /// Returns false if the digit is too far to the left.
    private mutating func add(_ digit: Int128, at position: Int) -> Bool {
        guard position > -Fraction.digitsBeforePoint else { return false }
        if position > Fraction.digitsBehindPoint {
            if position == Fraction.digitsBehindPoint + 1, digit >= 5 { units += 1 }
            return true
        }
        var value = digit
        for _ in position..<Fraction.digitsBehindPoint { value *= 10 }
        units += value
        return true
    }

    /// Nil if the sum has too many digits.
    func adding(_ other: Fraction) -> Fraction? {
        var sum = self
        sum.units += other.units
        let limit = Fraction.one * 100_000_000_000_000_000_000
        return sum.units.magnitude < limit.magnitude ? sum : nil
    }

    /// The shortest text, without an exponent.
    var text: String {
        let (whole, behind) = units.magnitude.quotientAndRemainder(
            dividingBy: Fraction.one.magnitude)
        var text = units < 0 ? "-\(whole)" : "\(whole)"
        guard behind > 0 else { return text }
        var digits = "\(behind)"
        digits = String(repeating: "0", count: Fraction.digitsBehindPoint - digits.count) + digits
        while digits.hasSuffix("0") { digits.removeLast() }
        text += "." + digits
        return text
    }
}
