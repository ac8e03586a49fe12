import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// `If-Match` and `If-None-Match` of a request about a key (RFC 9110, section 13). A key's entity
/// tag is its version in quotes.
struct Preconditions: Sendable, Equatable {
    /// The most tags that one header may list.
    static let tagLimit = VersionCondition.versionLimit / 2

    private var ifMatch: VersionCondition?
    private var ifNoneMatch: VersionCondition?

    /// Parses the headers. Returns nil if the request has neither of the two. Throws `bad_request`
    /// for any other precondition, and for a partial write: ignoring those would overwrite data
    /// that the client wants to keep.
    init?(_ headers: [HTTPAnswer.Header]) throws(HTTPFault) {
        for header in headers where !header.name.lowercased().hasPrefix("kraft-") {
            let name = header.name
            switch name.lowercased() {
            case "if-match" where ifMatch == nil:
                let tags = try Tags(header.value, of: name)
                ifMatch = tags.isAny ? .noneOf([.zero]) : .oneOf(tags.strong)
            case "if-none-match" where ifNoneMatch == nil:
                let tags = try Tags(header.value, of: name)
                ifNoneMatch = tags.isAny ? .oneOf([.zero]) : .noneOf(tags.strong + tags.weak)
            case "if-match", "if-none-match":
                throw .badRequest("\(name): given twice; list all tags in one header")
            case "content-range":
                throw .badRequest("\(name): not supported; send the whole body")
            default:
                throw .badRequest(
                    "\(name.prefix(40)): not supported; keys have If-Match and If-None-Match")
            }
        }
        if ifMatch == nil, ifNoneMatch == nil { return nil }
    }

    /// The condition that the two headers together put on the key's version.
    var condition: VersionCondition { (ifMatch ?? .noneOf([])).and(ifNoneMatch ?? .noneOf([])) }

    /// Changes an answer to 304 or 412 if a precondition fails (section 13.2.2). This applies to a
    /// successful read, and to a write that was refused because of the key's version. Other errors
    /// take precedence, so reading a key without a value stays 404 (section 13.2.1).
    func applied(to answer: HTTPAnswer, isRead: Bool) -> HTTPAnswer {
        guard answer.status == (isRead ? 200 : 409), let version = answer.keyVersion else {
            return answer
        }
        let isMatch = ifMatch?.holds(for: version) ?? true
        if isMatch, ifNoneMatch?.holds(for: version) ?? true { return answer }
        let others = answer.headers.filter { $0.name.lowercased() != "content-type" }
        if isMatch, isRead { return HTTPAnswer(status: 304, headers: others, body: []) }

        let state = version == .zero ? "the key has no value" : "the key's version is \(version)"
        var fault = HTTPFault(.conflict, "\(isMatch ? "If-None-Match" : "If-Match"): \(state)")
        (fault.status, fault.version) = (412, version)
        fault.group = answer.header("Kraft-Group") ?? HTTPFault(passedOn: answer).group
        var refusal = HTTPAnswer.fault(fault)
        refusal.headers += others
        return refusal
    }
}

/// The parsed value of `If-Match` or `If-None-Match`. Tags that no key can have are left out.
private struct Tags {
    var isAny = false
    var strong: [LogIndex] = []
    var weak: [LogIndex] = []

    init(_ value: String, of name: String) throws(HTTPFault) {
        isAny = value == "*"
        if isAny { return }
        let malformed = HTTPFault.badRequest(#"\#(name): must be *, or tags in quotes like "17""#)
        let (quote, comma) = (UInt8(ascii: "\""), UInt8(ascii: ","))
        func isSpace(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }
        var rest = Array(value.utf8)[...]
        var count = 0
        while true {
            // A list may have empty elements (section 5.6.1.2).
            rest = rest.drop { isSpace($0) || $0 == comma }
            if rest.isEmpty { break }
            let isWeak = rest.starts(with: "W/".utf8)
            if isWeak { rest = rest.dropFirst(2) }
            guard rest.popFirst() == quote, let end = rest.firstIndex(of: quote) else {
                throw malformed
            }
            add(String(decoding: rest[..<end], as: UTF8.self), isWeak: isWeak)
            rest = rest[(end + 1)...].drop(while: isSpace)
            guard rest.isEmpty || rest.first == comma else { throw malformed }
            count += 1
            guard count <= Preconditions.tagLimit else {
                throw .badRequest("\(name): more than \(Preconditions.tagLimit) tags")
            }
        }
        // A client that has lost its tag must not write unconditionally.
        guard count > 0 else { throw malformed }
    }

    private mutating func add(_ tag: String, isWeak: Bool) {
        // Tags are compared as text, so "017" isn't "17".
        guard let number = UInt64(tag), number > 0, "\(number)" == tag else { return }
        if isWeak { weak.append(LogIndex(number)) } else { strong.append(LogIndex(number)) }
    }
}

extension HTTPAnswer {
    /// The key's version, if this answer gives it in a header or in its body.
    fileprivate var keyVersion: LogIndex? {
        if let text = header("Kraft-Version") { return UInt64(text).map { LogIndex($0) } }
        let version =
            (try? ErrorInfo(answer: body))?.error.version ?? (try? WriteInfo(answer: body))?.version
        return version.map { LogIndex($0) }
    }

    mutating func addTag(_ version: LogIndex) {
        headers.append(Header(name: "ETag", value: "\"\(version)\""))
    }
}
