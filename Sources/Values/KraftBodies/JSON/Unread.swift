/// The input of `JSONParser`: a cursor over the bytes that it hasn't read yet. Unlike an
/// `ArraySlice`, it needs no reference counting, so the parser can cheaply copy it to save a
/// position. It doesn't own the bytes.
struct Unread: RandomAccessCollection {
    let bytes: UnsafeBufferPointer<UInt8>
    private(set) var startIndex = 0

    init(_ bytes: UnsafeBufferPointer<UInt8>) { self.bytes = bytes }

    var endIndex: Int { bytes.count }
    subscript(index: Int) -> UInt8 { bytes[index] }

    /// The next byte; 0 at the end.
    var next: UInt8 { startIndex < endIndex ? bytes[startIndex] : 0 }

    mutating func advance(_ count: Int = 1) { startIndex += count }

    mutating func skip(_ text: StaticString) -> Bool {
        let count = text.utf8CodeUnitCount
        guard endIndex - startIndex >= count else { return false }
        for index in 0..<count where bytes[startIndex + index] != text.utf8Start[index] {
            return false
        }
        startIndex += count
        return true
    }

    mutating func skipSpace() {
        while case let byte = next, byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 {
            startIndex += 1
        }
    }

    /// The bytes that were read since the copy `earlier` was made.
    func read(since earlier: Unread) -> UnsafeBufferPointer<UInt8> {
        UnsafeBufferPointer(rebasing: bytes[earlier.startIndex..<startIndex])
    }
}

/// The fast path for long lists of numbers, such as the vectors of a similarity search.
extension Unread {
    private static let powersOfTen = Array(sequence(first: 1.0) { $0 * 10 }.prefix(309))

    /// Reads a list of numbers from its `[` on, far faster than `Double.init`. Returns nil and
    /// reads nothing if the list is empty or holds anything else.
    mutating func floats() -> [Float]? {
        var (rest, values) = (self, [Float]())
        repeat {
            rest.advance()
            rest.skipSpace()
            guard let value = rest.float() else { return nil }
            values.append(value)
            rest.skipSpace()
        } while rest.next == UInt8(ascii: ",")
        guard rest.skip("]") else { return nil }
        self = rest
        return values
    }

    /// Reads one number. It drops digits beyond the 18th, and computes in `Double`. Both errors are
    /// far below the precision of a `Float`.
    private mutating func float() -> Float? {
        let isNegative = skip("-")
        var (digits, exponent, count): (UInt64, Int, Int) = (0, 0, 0)
        var isFraction = false
        while true {
            let byte = next
            if byte &- 0x30 < 10 {
                count += 1
                if digits < 100_000_000_000_000_000 {
                    digits = digits &* 10 &+ UInt64(byte &- 0x30)
                    exponent -= isFraction ? 1 : 0
                } else if !isFraction {
                    exponent += 1
                }
            } else if byte == UInt8(ascii: "."), !isFraction, count > 0 {
                (isFraction, count) = (true, 0)
            } else {
                break
            }
            advance()
        }
        guard count > 0 else {
            return !isFraction && (skip("NaN") || skip("Infinity") || skip("null")) ? .nan : nil
        }
        if next | 0x20 == UInt8(ascii: "e") {
            advance()
            let sign = skip("-") ? -1 : 1
            if sign > 0 { _ = skip("+") }
            guard next &- 0x30 < 10 else { return nil }
            var power = 0
            while next &- 0x30 < 10 {
                power = Swift.min(power * 10 + Int(next - 0x30), 100_000_000)
                advance()
            }
            exponent += sign * power
        }
        let factor = Unread.powersOfTen[Swift.min(abs(exponent), 308)]
        let value = Float(exponent < 0 ? Double(digits) / factor : Double(digits) * factor)
        return isNegative ? -value : value
    }
}
