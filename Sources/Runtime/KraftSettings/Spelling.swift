/// "Did you mean …?" suggestions for mistyped commands, flags and settings of `kraft-node`.
extension String {
    /// The word with the smallest edit distance from this text, if that is at most `limit`. By
    /// default the limit is half of the text's length, and failing that, a word is accepted that
    /// contains the text or is a prefix of it.
    package func nearest(among words: [String], within limit: Int? = nil) -> String? {
        let typed = Array(lowercased().prefix(64))
        let distances = words.map {
            (word: $0, distance: String.distance(typed, Array($0.lowercased())))
        }
        if let best = distances.min(by: { $0.distance < $1.distance }),
            best.distance <= limit ?? Swift.max(1, typed.count / 2)
        {
            return best.word
        }
        guard limit == nil, typed.count > 2 else { return nil }
        return words.first { $0.contains(String(typed)) || String(typed).hasPrefix($0) }
    }

    /// `; did you mean …?`, or nothing.
    package func suggestion(among words: [String]) -> String {
        nearest(among: words).map { "; did you mean '\($0)'?" } ?? ""
    }

    /// Levenshtein's distance.
    private static func distance(_ a: [Character], _ b: [Character]) -> Int {
        var row = Array(0...b.count)
        for (index, letter) in a.enumerated() {
            var next = [index + 1]
            for column in b.indices {
                let changed = row[column] + (letter == b[column] ? 0 : 1)
                next.append(Swift.min(changed, row[column + 1] + 1, next[column] + 1))
            }
            row = next
        }
        return row[b.count]
    }
}
