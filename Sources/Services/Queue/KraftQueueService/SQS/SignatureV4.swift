import Foundation
import KraftServer
import KraftTLS

/// The `Authorization` header of a request that is signed with AWS Signature Version 4.
struct SignatureV4 {
    private static let algorithm = "AWS4-HMAC-SHA256"
    /// A request that was recorded can be sent again for this long.
    private static let skewLimitSeconds: Double = 900
    /// Without these, a signed body could be sent as another action, or to another cluster.
    private static let neededHeaders = ["host", "x-amz-date", "x-amz-target"]

    let keyID: String
    /// Date, region, service and a constant.
    private let scope: [String]
    private let signedHeaders: String
    private let signature: String

    var region: String { scope[1] }

    /// Nil if the request has none.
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

    func verify(_ request: ServerRequest, secret: String, now: Date = Date()) throws(HTTPFault) {
        func refusal(_ message: String) -> HTTPFault {
            HTTPFault(status: 403, code: "SignatureDoesNotMatch", message: message)
        }
        let names = signedHeaders.split(separator: ";").map(String.init)
        guard scope[2] == "sqs", names.count <= 64,
            SignatureV4.neededHeaders.allSatisfy(names.contains)
        else {
            throw refusal(
                "the signature must be for sqs, and cover \(SignatureV4.neededHeaders.joined(separator: ", "))"
            )
        }
        let time = request.header("x-amz-date") ?? ""
        let style = Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted)
        guard time.prefix(8) == scope[0], let date = try? style.parse(time),
            abs(date.timeIntervalSince(now)) <= SignatureV4.skewLimitSeconds
        else {
            throw refusal("Signature expired: X-Amz-Date is over 15 minutes from the node's time")
        }
        let canonical = SignatureV4.canonical(request, names)
        let text = [
            SignatureV4.algorithm, time, scope.joined(separator: "/"),
            Cryptography.hash(Array(canonical.utf8)).hex,
        ]
        let expected = (scope + [text.joined(separator: "\n")]).reduce(Array("AWS4\(secret)".utf8))
        { key, part in
            Cryptography.signature(of: Array(part.utf8), key: key)
        }
        guard Cryptography.areEqual(Array(expected.hex.utf8), Array(signature.utf8)) else {
            throw refusal("the signature isn't that of the token's secret")
        }
    }

    private static func canonical(_ request: ServerRequest, _ names: [String]) -> String {
        let path = request.path.split(separator: "/", omittingEmptySubsequences: false).map {
            PercentCoding.encode($0.utf8)
        }
        let query = request.rawQuery.split(separator: "&").map {
            $0.contains("=") ? String($0) : "\($0)="
        }
        let all = Dictionary(grouping: request.headers) { $0.name.lowercased() }
        let headers = names.map { name in
            let values = (all[name] ?? []).map {
                $0.value.split(separator: " ").joined(separator: " ")
            }
            return "\(name):\(values.joined(separator: ","))\n"
        }
        return [
            request.method, path.joined(separator: "/"), query.sorted().joined(separator: "&"),
            headers.joined(),
            names.joined(separator: ";"), Cryptography.hash(request.body).hex,
        ].joined(separator: "\n")
    }
}
