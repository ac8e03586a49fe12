import Foundation
import KraftBase

/// A time in the text form of SQLite's date functions, such as `2027-01-05 14:30:00.250`, in UTC. These
/// texts sort as their times do.
struct Timestamp {
    /// The years 0000 to 9999, for which SQLite's functions are defined.
    private static let range: ClosedRange<Int64> = -62_167_219_200_000...253_402_300_799_999
    /// The number of digits in each field, and what precedes the field.
    private static let fields: [(width: Int, separator: String)] = [
        (4, ""), (2, "-"), (2, "-"), (2, " "), (2, ":"), (2, ":"), (3, "."),
    ]

    /// Since 1970.
    private let milliseconds: Int64

    private init?(milliseconds: Int64?) {
        guard let milliseconds, Timestamp.range.contains(milliseconds) else { return nil }
        self.milliseconds = milliseconds
    }

    /// Rounds to the nearest millisecond. Nil if the year doesn't have four digits.
    init?(_ date: Date) {
        self.init(milliseconds: Int64(exactly: (date.timeIntervalSince1970 * 1_000).rounded()))
    }

    /// The last timestamp stands for `never`, and for all times in between.
    init(_ time: GroupTime) {
        milliseconds = min(Int64(clamping: time.milliseconds), Timestamp.range.upperBound)
    }

    var date: Date { Date(timeIntervalSince1970: Double(milliseconds) / 1_000) }

    /// Nil before 1970.
    var groupTime: GroupTime? {
        guard milliseconds < Timestamp.range.upperBound else { return .never }
        return UInt64(exactly: milliseconds).map(GroupTime.init(milliseconds:))
    }

    var text: String {
        let fraction: Int64 = (milliseconds - Timestamp.range.lowerBound) % 1_000
        var seconds = time_t((milliseconds - fraction) / 1_000)
        var time = tm()
        gmtime_r(&seconds, &time)
        let numbers: [Int32] = [
            time.tm_year + 1900, time.tm_mon + 1, time.tm_mday, time.tm_hour, time.tm_min,
            time.tm_sec, Int32(fraction),
        ]
        return zip(numbers, Timestamp.fields).map { number, field in
            let digits = String(number)
            return field.separator + String(repeating: "0", count: field.width - digits.count)
                + digits
        }.joined()
    }

    /// Also takes the shorter results of SQLite's `date` and `datetime`, and ISO 8601's `T` and `Z`.
    init?(text: String) {
        var bytes = Array(text.utf8.prefix(25))
        if bytes.count > 16, bytes.last == UInt8(ascii: "Z") { bytes.removeLast() }
        guard [10, 16, 19, 23].contains(bytes.count) else { return nil }
        bytes += "0000-00-00 00:00:00.000".utf8.dropFirst(bytes.count)
        if bytes[10] == UInt8(ascii: "T") { bytes[10] = UInt8(ascii: " ") }
        var rest: ArraySlice<UInt8> = bytes[...]
        let numbers: [Int32] = Timestamp.fields.map { width, separator in
            rest.removeFirst(separator.utf8.count)
            defer { rest.removeFirst(width) }
            return rest.prefix(width).reduce(0) { 10 * $0 + Int32($1) - 48 }
        }
        var time = tm()
        (time.tm_year, time.tm_mon, time.tm_mday) = (numbers[0] - 1900, numbers[1] - 1, numbers[2])
        (time.tm_hour, time.tm_min, time.tm_sec) = (numbers[3], numbers[4], numbers[5])
        self.init(milliseconds: Int64(timegm(&time)) * 1_000 + Int64(numbers[6]))
        // This refuses wrong separators, other characters than digits, and days such as February 30.
        guard self.text.utf8.elementsEqual(bytes) else { return nil }
    }
}
