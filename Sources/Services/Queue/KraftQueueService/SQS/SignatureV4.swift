import Foundation
import KraftServer
import KraftTLS

/// The `Authorization` header of a request that is signed with AWS Signature Version 4. `SQSRoute`
/// authenticates clients of SQS with it: the key id is the id of a Kraft access token, and the
/// secret key is that token's secret.
struct SignatureV4 {
    private static let algorithm = "AWS4-HMAC-SHA256"
    /// The largest accepted clock skew. It also limits how long a recorded request can be replayed.
    private static let skewLimitSeconds: Double = 900
    /// The headers that must be signed. Otherwise a signed body could be replayed as another
    /// action, or to another cluster.
    private static let neededHeaders = ["host", "x-amz-target"]
    private static let terminator = "aws4_request"
    private static let months: [Substring] = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ]

    let keyID: String
    /// Date, region, service and terminator.
    private let scope: [String]
    private let signedHeaders: String
    private let signature: String

    var region: String { scope[1] }

    /// Parses the header. Nil if the request has no such signature.
    init?(_ request: ServerRequest) {
        guard let header = request.header("authorization"), header.hasPrefix(SignatureV4.algorithm)
        else { return nil }
        let parts = header.dropFirst(SignatureV4.algorithm.count).split { $0 == "," || $0 == " " }
        func part(_ name: String) -> String {
            String(parts.first { $0.hasPrefix(name + "=") }?.dropFirst(name.count + 1) ?? "")
        }
        let credential = part("Credential").split(separator: "/").map(String.init)
        guard credential.count == 5 else { return nil }
        (keyID, scope) = (credential[0], Array(credential[1...]))
        (signedHeaders, signature) = (part("SignedHeaders"), part("Signature"))
    }

    /// Checks the request's time, and recomputes its signature.
    ///
    /// - `key`: the key of the first HMAC. That is "AWS4" followed by the secret, or the hash that
    ///   HMAC would replace it with.
    func verify(_ request: ServerRequest, key: [UInt8], now: Date = Date()) throws(HTTPFault) {
        func refusal(_ message: String) -> HTTPFault {
            HTTPFault(status: 403, code: "SignatureDoesNotMatch", message: message)
        }
        let names = signedHeaders.split(separator: ";").map(String.init)
        guard scope[2] == "sqs", scope[3] == SignatureV4.terminator else {
            throw refusal("the credential's scope must end with sqs/\(SignatureV4.terminator)")
        }
        let (amzDate, httpDate) = (request.header("x-amz-date"), request.header("date"))
        let timeHeader: String = amzDate == nil && httpDate != nil ? "date" : "x-amz-date"
        let needed: [String] = SignatureV4.neededHeaders + [timeHeader]
        guard names.count <= 64, needed.allSatisfy(names.contains) else {
            throw refusal(
                "the signature must cover \(needed.joined(separator: ", ")), and at most 64 headers"
            )
        }
        let time: String = amzDate ?? SignatureV4.timestamp(ofDate: httpDate ?? "")
        let style = Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted)
        guard time.utf8.count == 16, let date = try? style.parse(time) else {
            throw refusal("\(timeHeader): must be a time like 20250309T070501Z")
        }
        guard abs(date.timeIntervalSince(now)) <= SignatureV4.skewLimitSeconds else {
            throw refusal("Signature expired: \(time) is over 15 minutes from the node's time")
        }
        guard time.prefix(8) == scope[0] else {
            throw refusal("the credential's scope must have the request's day, \(time.prefix(8))")
        }
        let canonical = SignatureV4.canonical(request, names)
        let text = [
            SignatureV4.algorithm, time, scope.joined(separator: "/"),
            Cryptography.sha256(Array(canonical.utf8)).hex,
        ]
        let expected = (scope + [text.joined(separator: "\n")]).reduce(key) { key, part in
            Cryptography.hmac(of: Array(part.utf8), key: key)
        }
        guard Cryptography.areEqual(Array(expected.hex.utf8), Array(signature.utf8)) else {
            throw refusal("the signature isn't that of the token's secret")
        }
    }

    /// Converts `Sun, 09 Mar 2025 07:05:01 GMT` to `20250309T070501Z`. Returns text in any other
    /// form unchanged.
    private static func timestamp(ofDate text: String) -> String {
        let words: [Substring] = text.split(separator: " ")
        let zones: [Substring] = ["GMT", "+0000", "-0000"]
        guard words.count == 6, zones.contains(words[5]),
            let index = months.firstIndex(of: words[2])
        else { return text }
        let (month, day) = ("0\(index + 1)".suffix(2), "0\(words[1])".suffix(2))
        return "\(words[3])\(month)\(day)T\(words[4].replacingOccurrences(of: ":", with: ""))Z"
    }

    /// The path without empty and dot segments. It arrives percent-encoded, and is encoded once
    /// more.
    private static func canonicalPath(_ path: String) -> String {
        var segments: [String] = []
        for segment in path.split(separator: "/") where segment != "." {
            if segment == ".." {
                _ = segments.popLast()
            } else {
                segments.append(PercentCoding.encode(segment.utf8))
            }
        }
        if path.hasSuffix("/") { segments.append("") }
        return "/" + segments.joined(separator: "/")
    }

    /// The query with its names and values in one canonical encoding, sorted by name and then by
    /// value.
    private static func canonicalQuery(_ query: String) -> String {
        func encoded(_ text: Substring) -> String {
            let spaced: String = text.replacingOccurrences(of: "+", with: "%20")
            return PercentCoding.encode(PercentCoding.decode(spaced) ?? Array(text.utf8))
        }
        var parameters: [(String, String)] = []
        for parameter in query.split(separator: "&") {
            let name: Substring = parameter.prefix { $0 != "=" }
            parameters.append((encoded(name), encoded(parameter[name.endIndex...].dropFirst())))
        }
        parameters.sort { $0 < $1 }
        return parameters.map { "\($0.0)=\($0.1)" }.joined(separator: "&")
    }

    /// The "canonical request" of AWS's specification, with the signed headers `names`.
    private static func canonical(_ request: ServerRequest, _ names: [String]) -> String {
        let all = Dictionary(grouping: request.headers) { $0.name.lowercased() }
        let headers = names.map { name in
            let values = (all[name] ?? []).map { header -> String in
                let words: [Substring] = header.value.split { $0 == " " || $0 == "\t" }
                return words.joined(separator: " ")
            }
            return "\(name):\(values.joined(separator: ","))\n"
        }
        return [
            request.method, canonicalPath(request.path), canonicalQuery(request.rawQuery),
            headers.joined(), names.joined(separator: ";"), Cryptography.sha256(request.body).hex,
        ].joined(separator: "\n")
    }
}
