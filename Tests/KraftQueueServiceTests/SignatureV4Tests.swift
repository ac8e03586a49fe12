import Foundation
import KraftHTTP
import Testing

@testable import KraftQueueService
@testable import KraftServer

/// The signatures are those of botocore 1.43, for the secret `secret` and the body `{}`.
@Suite struct SignatureV4Tests {
    private static let time: String = "X-Amz-Date: 20250309T070501Z"
    private static let plain: String =
        "6d45830e31ff693c7eff94f97e63e1d3e8233ccf1c9ec3cfda1d1703756f19ee"

    /// Empty if the request is accepted.
    private func refusal(
        _ signature: String, target: String = "/", fields: [String] = [SignatureV4Tests.time],
        signed: String = "host;x-amz-date;x-amz-target", terminator: String = "aws4_request",
        secondsLater: Double = 0
    ) throws -> String {
        let authorization: String =
            "Authorization: AWS4-HMAC-SHA256 Credential=id/20250309/eu-west-1/sqs/\(terminator), "
            + "SignedHeaders=\(signed), Signature=\(signature)"
        let usual: [String] = ["Host: kraft", "X-Amz-Target: AmazonSQS.ListQueues", authorization]
        // The route makes no difference to a signature.
        let routed = try RequestHead(TestRoutes.head("GET /healthz"), TestRoutes.table)
        let request = ServerRequest(
            TestRoutes.head("POST \(target)", usual + fields), routed, body: Array("{}".utf8))
        let parsed = try #require(SignatureV4(request))
        let now = Date(timeIntervalSince1970: 1_741_503_901 + secondsLater)
        do throws(HTTPFault) {
            try parsed.verify(request, key: Array("AWS4secret".utf8), now: now)
            return ""
        } catch {
            return error.message
        }
    }

    @Test func `paths are normalized and encoded twice, and parameters encoded and sorted`() throws
    {
        let samples: [(target: String, signature: String)] = [
            ("/", Self.plain),
            ("//a/../..", Self.plain),
            ("/a/./b/../c//d/", "c21181d66976e75f574f5786ba793f8089aed019dc896929c45419d1af34bb73"),
            ("/a%20b/c:d", "f34e73d1ebd5d68b47c64a40800330980670d8b882341958bec61313ed52f635"),
            (
                "/?a-b=1&a=2&a=10&c",
                "16f406cd5f0292b94472f792727aa68f702da59fb8d3ca54bb6ad511a0924c12"
            ),
            ("/?k=a+b%2F~%3A", "d4f5bbde2806a08cdc7f27ce441b3224d3b5c417713bee5c7e0c9501d0c62f19"),
            (
                "/?%6b=a%20b/%7E:",
                "d4f5bbde2806a08cdc7f27ce441b3224d3b5c417713bee5c7e0c9501d0c62f19"
            ),
        ]
        for (target, signature) in samples {
            #expect(try refusal(signature, target: target) == "", "\(target)")
        }
        for target in ["/a", "/?a", "/?%"] {
            #expect(try refusal(Self.plain, target: target).contains("secret"), "\(target)")
        }
    }

    @Test func `spaces and tabs in a header count as one space`() throws {
        let message = try refusal(
            "56136206eab060770599b8074fcce34326412cc219b6a854c011981fe29813cc",
            fields: [Self.time, "X-Note:  a \t b\tc", "X-Note: d"],
            signed: "host;x-amz-date;x-amz-target;x-note")
        #expect(message == "")
    }

    @Test func `a signed Date stands for a missing X-Amz-Date`() throws {
        let samples: [(date: String, signature: String)] = [
            (
                "Sun, 09 Mar 2025 07:05:01 -0000",
                "3bc54727303e616eadb1d3c28c90c42e73c75cea4bfe9b63d313b0d8e68190eb"
            ),
            (
                "Sun, 09 Mar 2025 07:05:01 GMT",
                "83755dc7f06241506ad1fe892297da49b54426a707e91767f9064966e455b764"
            ),
            (
                "20250309T070501Z",
                "4fd8e5bc074b63edae0c5c7aecfd117e836d6f327bb3391010bcefcc07d6e3b8"
            ),
        ]
        let signed = "date;host;x-amz-target"
        for (date, signature) in samples {
            let fields: [String] = ["Date: \(date)"]
            #expect(try refusal(signature, fields: fields, signed: signed) == "", "\(date)")
            let late = try refusal(signature, fields: fields, signed: signed, secondsLater: 901)
            #expect(late.contains("expired"))
            let both = try refusal(signature, fields: fields + [Self.time], signed: signed)
            #expect(both.contains("x-amz-date"))
        }
        #expect(try refusal(Self.plain, fields: [Self.time, "Date: from a proxy"]) == "")
        #expect(
            try refusal(Self.plain, fields: ["Date: 9"], signed: signed).contains("a time like"))
    }

    @Test func `a scope with another terminator or another day is refused`() throws {
        #expect(try refusal(Self.plain, terminator: "aws5_request").contains("aws4_request"))
        let message = try refusal(
            Self.plain, fields: ["X-Amz-Date: 20250310T070501Z"], secondsLater: 86_400)
        #expect(message.contains("20250310"))
    }
}
