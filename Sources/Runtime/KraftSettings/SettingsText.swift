import Foundation

/// Cleans up the raw text of `kraft-node run`'s settings, for `SettingsReader`. The text often
/// comes from deployment templates, so this removes quotes, expands `${NAME}`, and recognizes
/// placeholders for missing values. The static functions parse sizes and times with units.
package struct SettingsText {
    package var environment: [String: String]

    package init(environment: [String: String]) { self.environment = environment }

    /// What YAML and templates write for a missing value.
    private static let nulls = ["", "null", "<nil>", "<no value>"]

    /// The cleaned text of an entry; nil if it counts as not set. Throws if it needs an environment
    /// variable that isn't set.
    ///
    /// - `isPath`: `~` and `$NAME` are expanded too.
    package func value(of entry: SettingsLayer.Entry, isPath: Bool) throws(SettingsError) -> String?
    {
        guard !entry.isNull else { return nil }
        var text = entry.text.trimmed
        // The files of `docker --env-file` keep their quotes.
        if !entry.isQuoted, text.count > 1, let mark = text.first, "\"'".contains(mark),
            text.last == mark
        {
            text = String(text.dropFirst().dropLast())
        }
        text = try expanded(text, isPath: isPath).trimmed
        if text.isEmpty || !entry.isQuoted && SettingsText.nulls.contains(text.lowercased()) {
            return nil
        }
        guard isPath else { return text == "~" ? nil : text }
        guard text.hasPrefix("~") else { return text }
        guard text == "~" || text.hasPrefix("~/"), let home = environment["HOME"], !home.isEmpty
        else {
            throw SettingsError("the home folder in '\(text)' isn't known; write the whole path")
        }
        return home + text.dropFirst()
    }

    private func expanded(_ text: String, isPath: Bool) throws(SettingsError) -> String {
        var (done, rest) = ("", text[...])
        // The groups are: 1, the name in `${NAME}`; 2, its default in `${NAME:-default}`; 3, the
        // name in `$NAME`. Any other match is an unfilled template.
        while let match = rest.firstMatch(
            of: /\$\{(\w+)(?::?-([^}$]*))?\}|\$([A-Za-z_]\w*)|\$[({]|\{\{/)
        {
            done += rest[..<match.range.lowerBound]
            rest = rest[match.range.upperBound...]
            guard let name = match.1 ?? match.3 else {
                throw SettingsError(
                    "'\(text)' has a template that wasn't filled in; write ${NAME} for a variable")
            }
            let value = environment[String(name)]
            if match.3 != nil, !isPath {
                done += match.0
            } else if let found = value?.isEmpty == false ? value : match.2.map(String.init) {
                done += found
            } else if value == nil || match.0 != text {
                // An empty variable may only be the whole text, which then counts as not set.
                throw SettingsError("'\(text)' needs the variable \(name), which isn't set")
            }
        }
        return done + rest
    }

    /// Parses a size in bytes, with an optional unit. `MB` is 1,000,000 bytes. `MiB` and `Mi` are
    /// 1,048,576, and so is `M`, as for Docker and systemd.
    package static func size(_ text: String) -> Int? {
        let text = text.replacing("_", with: "")
        let digits = text.prefix { $0.isASCII && ($0.isNumber || $0 == ".") }
        let unit = String(text.dropFirst(digits.count)).trimmed.lowercased()
        var factors: [String: Double] = ["": 1, "b": 1]
        for (index, letter) in ["k", "m", "g", "t"].enumerated() {
            for end in ["", "i", "ib"] { factors[letter + end] = pow(1_024, Double(index + 1)) }
            factors[letter + "b"] = pow(1_000, Double(index + 1))
        }
        // Refuse a dot without a unit: in 100.000 it may separate thousands.
        guard let number = Double(digits), let factor = factors[unit], number * factor < 1e18,
            factor > 1 || !digits.contains(".")
        else { return nil }
        return Int(number * factor)
    }

    /// A number of milliseconds, or numbers with units: `1.5s`, `1m30s`.
    package static func milliseconds(_ text: String) -> Int? {
        if let plain = whole(text) { return plain }
        let units: [Substring: Double] = [
            "ms": 1, "s": 1e3, "sec": 1e3, "m": 6e4, "min": 6e4, "h": 3.6e6, "d": 8.64e7,
        ]
        var (rest, sum) = (text.lowercased()[...], 0.0)
        while let match = rest.prefixMatch(of: /([0-9]+(?:\.[0-9]+)?)\s*([a-z]+)\s*/) {
            guard let number = Double(match.1), let unit = units[match.2] else { return nil }
            (sum, rest) = (sum + number * unit, rest[match.range.upperBound...])
        }
        guard rest.isEmpty, sum < 1e15, abs(sum - sum.rounded()) < 1e-6 else { return nil }
        return Int(sum.rounded())
    }

    package static func whole(_ text: String) -> Int? { Int(text.replacing("_", with: "")) }
}

extension StringProtocol {
    package var trimmed: String { trimmingCharacters(in: .whitespacesAndNewlines) }
}
