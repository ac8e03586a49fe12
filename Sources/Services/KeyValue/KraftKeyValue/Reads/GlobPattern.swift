/// A glob pattern for `KEYS`, `SCAN` and `CONFIG GET`, with the syntax of Redis: `*`, `?`, `[a-z]`,
/// `[^a]`, and `\` to escape a byte.
package struct GlobPattern: Sendable {
    /// A long pattern with many stars would take too long on long keys.
    package static let sizeLimitBytes = 1_024

    private let bytes: [UInt8]

    package init(_ bytes: some Sequence<UInt8>) { self.bytes = Array(bytes) }

    /// Whether the whole text matches. After a mismatch, only the last star is tried with one more
    /// byte, so the time is never exponential.
    ///
    /// - `effort`: incremented by the number of steps taken, so that callers can limit their work.
    package func matches(_ text: UnsafeRawBufferPointer, effort: inout Int) -> Bool {
        var (index, next) = (0, 0)
        /// The position after the last star, and where in the text the rest was last tried.
        var star: (index: Int, next: Int)?
        while true {
            effort += 1
            if index < bytes.count, bytes[index] == UInt8(ascii: "*") {
                index += 1
                star = (index, next)
                continue
            }
            if next == text.count { return index == bytes.count }
            if index < bytes.count, let end = match(index, text[next], &effort) {
                (index, next) = (end, next + 1)
                continue
            }
            guard let last = star else { return false }
            star = (last.index, last.next + 1)
            (index, next) = (last.index, last.next + 1)
        }
    }

    /// The position at which the pattern continues if its part at `index`, which isn't a star,
    /// matches `byte`.
    private func match(_ index: Int, _ byte: UInt8, _ effort: inout Int) -> Int? {
        switch bytes[index] {
        case UInt8(ascii: "?"): index + 1
        case UInt8(ascii: "["): matchSet(index + 1, byte, &effort)
        case UInt8(ascii: "\\") where index + 1 < bytes.count:
            bytes[index + 1] == byte ? index + 2 : nil
        default: bytes[index] == byte ? index + 1 : nil
        }
    }

    /// A set without a closing bracket extends to the end of the pattern.
    private func matchSet(_ start: Int, _ byte: UInt8, _ effort: inout Int) -> Int? {
        var index = start
        defer { effort += index - start }
        let isInverted = index < bytes.count && bytes[index] == UInt8(ascii: "^")
        if isInverted { index += 1 }
        var isFound = false
        while index < bytes.count, bytes[index] != UInt8(ascii: "]") {
            if bytes[index] == UInt8(ascii: "\\"), index + 1 < bytes.count {
                isFound = isFound || bytes[index + 1] == byte
                index += 2
            } else if index + 2 < bytes.count, bytes[index + 1] == UInt8(ascii: "-") {
                let (first, last) = (bytes[index], bytes[index + 2])
                isFound = isFound || (min(first, last)...max(first, last)).contains(byte)
                index += 3
            } else {
                isFound = isFound || bytes[index] == byte
                index += 1
            }
        }
        return isFound != isInverted ? min(index + 1, bytes.count) : nil
    }
}
