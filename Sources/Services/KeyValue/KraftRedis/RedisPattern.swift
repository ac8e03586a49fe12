/// A pattern for keys with the syntax of Redis: `*`, `?`, `[a-z]`, `[^a]`, and `\` to escape a
/// byte.
struct RedisPattern: Sendable {
    /// A long pattern with many stars would take too long on long keys.
    static let sizeLimitBytes = 1_024

    private let bytes: [UInt8]

    init(_ bytes: some Sequence<UInt8>) { self.bytes = Array(bytes) }

    /// - `effort`: incremented by the number of steps taken.
    func matches(_ text: UnsafeRawBufferPointer, effort: inout Int) -> Bool {
        var (place, next) = (0, 0)
        /// The position after the last star, and where in the text the rest was last tried.
        var star: (place: Int, next: Int)?
        while true {
            effort += 1
            if place < bytes.count, bytes[place] == UInt8(ascii: "*") {
                place += 1
                star = (place, next)
                continue
            }
            if next == text.count { return place == bytes.count }
            if place < bytes.count, let end = match(place, text[next], &effort) {
                (place, next) = (end, next + 1)
                continue
            }
            guard let last = star else { return false }
            star = (last.place, last.next + 1)
            (place, next) = (last.place, last.next + 1)
        }
    }

    /// The position at which the pattern continues if its part at `place`, which isn't a star,
    /// matches `byte`.
    private func match(_ place: Int, _ byte: UInt8, _ effort: inout Int) -> Int? {
        switch bytes[place] {
        case UInt8(ascii: "?"): place + 1
        case UInt8(ascii: "["): matchSet(place + 1, byte, &effort)
        case UInt8(ascii: "\\") where place + 1 < bytes.count:
            bytes[place + 1] == byte ? place + 2 : nil
        default: bytes[place] == byte ? place + 1 : nil
        }
    }

    /// A set without a closing bracket extends to the end of the pattern.
    private func matchSet(_ start: Int, _ byte: UInt8, _ effort: inout Int) -> Int? {
        var place = start
        defer { effort += place - start }
        let isInverted = place < bytes.count && bytes[place] == UInt8(ascii: "^")
        if isInverted { place += 1 }
        var isFound = false
        while place < bytes.count, bytes[place] != UInt8(ascii: "]") {
            if bytes[place] == UInt8(ascii: "\\"), place + 1 < bytes.count {
                isFound = isFound || bytes[place + 1] == byte
                place += 2
            } else if place + 2 < bytes.count, bytes[place + 1] == UInt8(ascii: "-") {
                let (first, last) = (bytes[place], bytes[place + 2])
                isFound = isFound || (min(first, last)...max(first, last)).contains(byte)
                place += 3
            } else {
                isFound = isFound || bytes[place] == byte
                place += 1
            }
        }
        return isFound != isInverted ? min(place + 1, bytes.count) : nil
    }
}
