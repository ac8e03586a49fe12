/// The content of an admin token file: one token a line. A word that begins with `#` starts a
/// comment.
struct AdminTokenFile {
    private static let countLimit: Int = 8
    /// Shorter tokens can be guessed.
    private static let leastLength: Int = 16
    private static let lengthLimit: Int = 4_096
    private static let advice: String = "make one with 'openssl rand -hex 32'"

    /// The tokens of the valid lines.
    private(set) var tokens: [[UInt8]] = []
    /// The first thing that is wrong with the file. It never quotes a line, which may be a secret.
    private(set) var fault: String?

    init(_ bytes: [UInt8]) {
        let text: Substring = String(decoding: bytes, as: UTF8.self).trimmingPrefix("\u{FEFF}")
        let lines: [Substring] = text.split(
            omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (index, line) in lines.enumerated() {
            let words: [Substring] = line.split(whereSeparator: \.isWhitespace)
                .prefix { $0.utf8.first != UInt8(ascii: "#") }
            guard !words.isEmpty else { continue }
            let token: [UInt8] = Array(words.joined(separator: " ").utf8)
            if let reason = refusal(of: token) {
                fault = fault ?? "line \(index + 1): \(reason)"
            } else {
                tokens.append(token)
            }
        }
        if tokens.isEmpty { fault = fault ?? "has no token; \(AdminTokenFile.advice)" }
    }

    private func refusal(of token: [UInt8]) -> String? {
        guard token.count <= AdminTokenFile.lengthLimit, token.allSatisfy({ $0 > 32 && $0 < 127 })
        else {
            return "must be one token of up to \(AdminTokenFile.lengthLimit) ASCII characters "
                + "without spaces, or a comment after #, in a file that is saved as UTF-8"
        }
        guard token.count >= AdminTokenFile.leastLength else {
            return "a token of fewer than \(AdminTokenFile.leastLength) characters can be guessed; "
                + AdminTokenFile.advice
        }
        return tokens.count < AdminTokenFile.countLimit
            ? nil : "the file may have up to \(AdminTokenFile.countLimit) tokens"
    }
}
