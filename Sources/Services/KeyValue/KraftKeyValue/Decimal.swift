/// Signed 64-bit numbers as decimal text, the form in which `increment` stores them.
enum Decimal {
    /// The number in a text that consists of an optional `-` and digits. Nil for anything else and
    /// for numbers that don't fit into 64 bits.
    static func parse(_ text: UnsafeRawBufferPointer) -> Int64? {
        var digits = text[...]
        let isNegative = digits.first == UInt8(ascii: "-")
        if isNegative { digits.removeFirst() }
        guard !digits.isEmpty else { return nil }
        digits = text[text.endOfZeros(from: digits.startIndex)...]
        var number: Int64 = 0
        for byte in digits {
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) else { return nil }
            let digit = Int64(byte - UInt8(ascii: "0"))
            let (shifted, overflowed) = number.multipliedReportingOverflow(by: 10)
            // Add up negative numbers, because `Int64.min` has no positive counterpart.
            let (sum, overflowedToo) = shifted.subtractingReportingOverflow(digit)
            guard !overflowed, !overflowedToo else { return nil }
            number = sum
        }
        if isNegative { return number }
        let (positive, overflowed) = Int64(0).subtractingReportingOverflow(number)
        return overflowed ? nil : positive
    }

    /// Passes the shortest text of a number to `body`, without an allocation.
    static func withText<R>(of number: Int64, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        withUnsafeTemporaryAllocation(byteCount: 20, alignment: 1) { buffer in
            var start = 20
            var rest = number.magnitude
            repeat {
                start -= 1
                buffer[start] = UInt8(ascii: "0") + UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            if number < 0 {
                start -= 1
                buffer[start] = UInt8(ascii: "-")
            }
            return body(UnsafeRawBufferPointer(rebasing: buffer[start...]))
        }
    }
}

// A value may have a million digits, and other groups wait while it is parsed. So these functions
// check eight bytes at a time.
extension UnsafeRawBufferPointer {
    /// Where the zeros end that begin at `start`.
    func endOfZeros(from start: Int) -> Int {
        var index = start
        while index + 8 <= count,
            loadUnaligned(fromByteOffset: index, as: UInt64.self) == 0x3030_3030_3030_3030
        {
            index += 8
        }
        while index < count, self[index] == UInt8(ascii: "0") { index += 1 }
        return index
    }

    /// Where the digits end that begin at `start`.
    func endOfDigits(from start: Int) -> Int {
        let (upperHalves, zeros): (UInt64, UInt64) = (0xF0F0_F0F0_F0F0_F0F0, 0x3030_3030_3030_3030)
        var index = start
        while index + 8 <= count {
            let word = loadUnaligned(fromByteOffset: index, as: UInt64.self)
            // Digits are 0x30 to 0x39. Adding 6 changes the upper half of 0x3A to 0x3F, and of no
            // digit.
            guard word & upperHalves == zeros,
                (word &+ 0x0606_0606_0606_0606) & upperHalves == zeros
            else { break }
            index += 8
        }
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        while index < count, digits.contains(self[index]) { index += 1 }
        return index
    }
}
