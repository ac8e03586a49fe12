import KraftBodies

extension JSON {
    /// The microseconds since 1970 of a text that has a date in one of Qdrant's forms: RFC 3339, perhaps with
    /// a space for its `T`, and perhaps without its zone, its seconds or its time. The usual zone is UTC.
    package var microseconds: Int64? {
        guard case .string(let text) = self else { return nil }
        var rest: Substring.UTF8View = text[...].utf8.drop { $0 == 32 }
        func skip(_ choices: String) -> Bool {
            rest.first.map(choices.utf8.contains) == true && rest.popFirst() != nil
        }
        func digits() -> [Int64] { rest.prefix { (48...57).contains($0) }.map { Int64($0) - 48 } }
        func number(_ length: Int, in range: ClosedRange<Int64>) -> Int64? {
            let some: ArraySlice<Int64> = digits().prefix(length)
            rest = rest.dropFirst(some.count)
            let value: Int64 = some.reduce(0) { 10 * $0 + $1 }
            return some.count == length && range.contains(value) ? value : nil
        }
        guard let year = number(4, in: 0...9_999), skip("-"), let month = number(2, in: 1...12),
            skip("-"),
            let day = number(
                2,
                in:
                    1...(JSON.days(before: month + 1, of: year) - JSON.days(before: month, of: year))
            )
        else { return nil }
        var (seconds, fraction): (Int64, Int64) = (
            (JSON.days(before: month, of: year) + day - 1) * 86_400, 0
        )
        if skip("Tt ") {
            guard let hour = number(2, in: 0...23), skip(":"), let minute = number(2, in: 0...59),
                let second = skip(":") ? number(2, in: 0...60) : 0
            else { return nil }
            seconds += hour * 3_600 + minute * 60 + second
            if skip(".") {
                let all: [Int64] = digits()
                guard !all.isEmpty else { return nil }
                fraction = (all + repeatElement(0, count: 5)).prefix(6).reduce(0) { 10 * $0 + $1 }
                rest = rest.dropFirst(all.count)
            }
            _ = skip(" ")
            let sign: Int64 = rest.first == UInt8(ascii: "-") ? -1 : 1
            if skip("+-") {
                guard let hours = number(2, in: 0...23),
                    let minutes = skip(":") || !rest.isEmpty ? number(2, in: 0...59) : 0
                else { return nil }
                seconds -= sign * (hours * 3_600 + minutes * 60)
            } else if !skip("Zz"), rest.elementsEqual("UTC".utf8) {
                rest = rest.dropFirst(3)
            }
        }
        return rest.isEmpty ? seconds * 1_000_000 + fraction : nil
    }

    /// The days from 1970 to the first of a month. Month 13 is the next year's January.
    private static func days(before month: Int64, of year: Int64) -> Int64 {
        // These years begin in March, so that a leap day is the last, and 400 years early, so that none is negative.
        let (years, months): (Int64, Int64) = (
            year + 400 - (month < 3 ? 1 : 0), month < 3 ? month + 9 : month - 3
        )
        return years * 365 + years / 4 - years / 100 + years / 400 + (153 * months + 2) / 5
            - 865_565
    }
}
