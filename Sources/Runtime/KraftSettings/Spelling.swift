/// "Did you mean …?" suggestions for mistyped commands, flags and settings of `kraft-node`.
///
/// People follow a hint, so a wrong one is worse than none. Words that look alike often do different
/// jobs: `set` and `get`, `restart` and `restore`, `decrement` and `increment`.
extension String {
    /// These resemble `http` and `from-now`, but ask for something else.
    private static let distinctWords: [String] = ["https", "from"]

    /// The only word of which this text is a typo, or else the only one that begins with this text
    /// and a dash. Nil if there is none, or if there are several.
    package func correction(among words: [String]) -> String? {
        let typed: [Character] = stem
        guard !String.distinctWords.contains(String(typed)) else { return nil }
        let matches: [[String]] = [
            words.filter { $0.stem == typed },
            words.filter { String.isTypo(typed, of: $0.stem) },
            words.filter { $0.stem.starts(with: typed + ["-"]) },
        ]
        return matches.first { !$0.isEmpty }.flatMap { $0.count == 1 ? $0[0] : nil }
    }

    /// `; did you mean …?`, or nothing.
    package func suggestion(among words: [String]) -> String {
        correction(among: words).map { "; did you mean '\($0)'?" } ?? ""
    }

    /// Whether two edits turn this text into the word. That is too loose for a hint.
    func resembles(_ word: String) -> Bool {
        String.distance(Array(prefix(64)), Array(word)) <= 2
    }

    /// The text in lower case, with dashes for underscores, and without the unit `-ms`.
    private var stem: [Character] {
        let letters: [Character] = prefix(64).lowercased().map { $0 == "_" ? "-" : $0 }
        return letters.dropLast(letters.suffix(3).elementsEqual("-ms") ? 3 : 0)
    }

    /// The shorter a word is, the likelier an edit makes another word of it, above all at its start.
    private static func isTypo(_ typed: [Character], of word: [Character]) -> Bool {
        switch distance(typed, word) {
        case 1 where word.count >= 6 || typed.sorted() == word.sorted(): true
        case 1: typed.first == word.first && (word.count == 5 || typed.count != word.count)
        case 2: word.count >= 9 && typed.prefix(3) == word.prefix(3)
        default: false
        }
    }

    /// The fewest insertions, deletions, replacements and swaps of neighbours that turn `a` into `b`.
    private static func distance(_ a: [Character], _ b: [Character]) -> Int {
        var rows: [[Int]] = [Array(0...b.count)]
        for (row, letter) in a.enumerated() {
            var next = [row + 1]
            for column in b.indices {
                var changed = rows[row][column] + (letter == b[column] ? 0 : 1)
                if row > 0, column > 0, letter == b[column - 1], a[row - 1] == b[column] {
                    changed = Swift.min(changed, rows[row - 1][column - 1] + 1)
                }
                next.append(Swift.min(changed, rows[row][column + 1] + 1, next[column] + 1))
            }
            rows.append(next)
        }
        return rows[a.count][b.count]
    }
}
