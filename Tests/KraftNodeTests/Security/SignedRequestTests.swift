import Foundation
import KraftHarness
import KraftMultiRaft
import KraftTLS
import Synchronization
import Testing

@testable import KraftTokens

@Suite(.hangLimit) struct SignedRequestTests {
    /// The status of a signed `ListQueues`.
    private func listQueues(on node: SecuredNode, id: String, secret: String) async throws -> Int {
        let style = Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted)
        let (time, target) = (Date().formatted(style), "AmazonSQS.ListQueues")
        let scope = [String(time.prefix(8)), "us-east-1", "sqs", "aws4_request"]
        let names = "host;x-amz-date;x-amz-target"
        let canonical =
            "POST\n/\n\nhost:\(node.http)\nx-amz-date:\(time)\nx-amz-target:\(target)\n\n\(names)\n"
            + Cryptography.sha256(Array("{}".utf8)).hex
        let text =
            "AWS4-HMAC-SHA256\n\(time)\n\(scope.joined(separator: "/"))\n"
            + Cryptography.sha256(Array(canonical.utf8)).hex
        let signature = (scope + [text]).reduce(Array("AWS4\(secret)".utf8)) { key, part in
            Cryptography.hmac(of: Array(part.utf8), key: key)
        }
        let credential = ([id] + scope).joined(separator: "/")
        let header =
            "AWS4-HMAC-SHA256 Credential=\(credential), SignedHeaders=\(names), Signature=\(signature.hex)"
        return try await node.send(
            "POST / {}", as: nil,
            [("authorization", header), ("x-amz-date", time), ("x-amz-target", target)]
        ).status
    }

    @Test func `signatures outlive the admin token, also those of tokens from an earlier format`()
        async throws
    {
        try await SecuredNode.with { node in
            let admin = try node.files.adminToken
            let made = try await node.tokens.create("made", role: .read, timeout: .seconds(30))
            let salt: [UInt8] = [1, 2, 3]
            let earlier = AccessTokens.Issued(
                id: String(repeating: "a", count: 20),
                secret: Cryptography.hmac(of: salt, key: Array(admin.utf8)).hex)
            let stored = StoredToken(
                description: TokenDescription(id: earlier.id, name: "earlier", role: .read),
                salt: salt, hash: Cryptography.sha256(Array(earlier.token.utf8)))
            _ = try await node.tokens.keyspace(until: .now + .seconds(30)).propose(.add(stored))
            try await waitFor("the signing key") {
                node.tokens.known.find(earlier.id)?.stored.signingKey != nil
            }

            try node.files.write("second-admin-token\n", to: "admin-token")
            try await waitFor("the reload") { node.tokens.identity(of: admin) == nil }
            for token in [made, earlier] {
                #expect(try await listQueues(on: node, id: token.id, secret: token.secret) == 200)
                let key = try #require(node.tokens.signingKey(of: token.id))
                #expect(node.tokens.identity(of: "\(token.id).\(key.hex)") == nil)
            }
        }
    }

    @Test func `a wrong signature is delayed and counted like a wrong token`() async throws {
        try await SecuredNode.with { node in
            let token = try await node.tokens.create("app", role: .read, timeout: .seconds(30))
            for (number, id) in [token.id, String(repeating: "b", count: 20), "AKIA"].enumerated() {
                let start = ContinuousClock.now
                #expect(try await listQueues(on: node, id: id, secret: "wrong") == 403)
                #expect(.now - start > .milliseconds(250))
                #expect(node.kraft.configuration.gate?.failureCount == UInt64(number + 1))
            }
        }
    }

    @Test func `a transaction of Redis is checked again when it is executed`() async throws {
        // The first check is that of `SET`, when it is queued.
        let writeCount = Mutex(0)
        let check: AccessGate.Check = { _, request in
            request.role == .read
                || writeCount.withLock { count in
                    count += 1
                    return count == 1
                }
        }
        try await SecuredNode.with(check: check) { node in
            let replies = await node.redis(
                ["MULTI", "SET a 1", "EXEC", "EXISTS a"], as: try await node.token(.write))
            #expect(replies.count == 4 && replies[1].contains("QUEUED"), "\(replies)")
            #expect(replies.dropFirst(2).first?.contains("NOPERM") == true, "\(replies)")
            #expect(replies.last?.contains("0") == true)
        }
    }

    @Test func `a damaged admin token file is in health`() async throws {
        try await SecuredNode.with { node in
            let admin = try node.files.adminToken
            try node.files.write("\(admin)\ntwo words\n", to: "admin-token")
            try await waitFor("the reason") {
                await node.kraft.cluster.health().reasons.contains { $0.contains("admin-token") }
            }
            let answer = try await node.send(
                "GET /v1/cluster/explain", as: nil, [("api-key", admin)])
            #expect(answer.text.contains("has trouble with tokens"))
        }
    }
}
