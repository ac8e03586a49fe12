/// Splits a byte stream into lines that end with CRLF, for `HTTPParser`. It copies a line only if
/// the line arrives in several reads.
///
/// A line has no control characters other than tabs. So a bare CR or LF fails, and so does most of
/// what isn't HTTP at all, as soon as it arrives.
struct HTTPLineSplitter {
    /// Lines come without their CRLF.
    enum Outcome {
        /// The line is a part of the bytes that were passed in.
        case line(UnsafeRawBufferPointer)
        /// The line has arrived in several parts.
        case joined([UInt8])
        /// The bytes ended before the line did.
        case starved
        case failed
    }

    /// How many more bytes the lines may take, with their CRLFs. The parser sets this budget, and a
    /// line that exceeds it fails.
    var budgetBytes = 0

    private var unfinished: [UInt8] = []
    private var isAfterCR = false

    /// Removes CR and LF from the start of `bytes`. Returns false if they exceed the budget.
    mutating func skipLineEnds(_ bytes: inout UnsafeRawBufferPointer) -> Bool {
        var count = 0
        while count < bytes.count, bytes[count] == .cr || bytes[count] == .lf { count += 1 }
        bytes.advance(by: count)
        budgetBytes -= count
        return budgetBytes >= 0
    }

    /// Removes the next line from `bytes`, or as much of it as is there.
    @inline(__always)
    mutating func next(_ bytes: inout UnsafeRawBufferPointer) -> Outcome {
        var text = UnsafeRawBufferPointer(start: nil, count: 0)
        if !isAfterCR {
            var cursor = HTTPCursor(bytes)
            text = cursor.text()
            bytes.advance(by: text.count)
            budgetBytes -= text.count
            guard budgetBytes >= 2 else { return .failed }
            if !bytes.isEmpty {
                guard bytes[0] == .cr else { return .failed }
                bytes.advance(by: 1)
                isAfterCR = true
            }
        }
        guard !bytes.isEmpty else {
            unfinished.append(contentsOf: text)
            return .starved
        }
        guard bytes[0] == .lf else { return .failed }
        bytes.advance(by: 1)
        budgetBytes -= 2
        isAfterCR = false
        guard !unfinished.isEmpty else { return .line(text) }
        defer { unfinished = [] }
        return .joined(unfinished + text)
    }
}

extension UnsafeRawBufferPointer {
    /// Drops the first `count` bytes.
    @inline(__always)
    mutating func advance(by count: Int) {
        precondition(count <= self.count, "advanced past the end")
        self = UnsafeRawBufferPointer(
            start: baseAddress?.advanced(by: count), count: self.count - count)
    }
}
