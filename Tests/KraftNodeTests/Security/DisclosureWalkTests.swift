import KraftHTTPClient
import KraftHarness
import KraftMultiRaft
import KraftRedis
import Testing

@testable import KraftQueueService
@testable import KraftServer

/// Asks all that the product's tables list, with a token for the prefix `in`.
///
/// Requests name `in` and `out`, which errors may repeat. All other names and values outside the prefix have the word `hush`.
@Suite(.hangLimit) struct DisclosureWalkTests {
    private typealias Exchange = (request: String, answer: String)

    private static let names: [String] = ["in", "out"]
    /// Each route that takes a body gets each of these.
    private static let bodies: [String] = [
        "", #" {"with_payload":true}"#, #" {"ids":[1],"with_payload":true}"#,
        #" {"query":[1,0],"with_payload":true}"#,
        #" {"searches":[{"query":[1,0],"with_payload":true}]}"#,
        #" {"conditions":[{"key":"out","version":0}],"writes":[{"delete":{"key":"in"}}]}"#,
    ]
    /// Each Redis command gets each of these.
    private static let arguments: [String] = [
        "", "in", "out", "*", "0", "in out", "out in", "out 0 -1", "all", "list", "info", "stats",
        "usage out", "get *", "return(redis.call('get','out')) 0",
    ]

    @Test func `no answer to a token with prefixes has a name or a value from outside them`()
        async throws
    {
        try await SecuredNode.with { node in
            let (admin, limited) = (try node.files.adminToken, try await node.token(.admin, ["in"]))
            try await fill(node)
            // What is looked for is there.
            let metrics = try await node.send("GET /metrics", as: admin).text
            #expect(metrics.contains(#"queue="out-hush""#))
            #expect(metrics.contains(#"collection="out-hush""#))
            #expect(metrics.contains("kraft_group_term{"))

            var all = try await walkActions(node, as: limited)
            all += await walkCommands(node, as: limited)
            try await fill(node)
            all += try await walkRoutes(node, as: limited)
            for (request, answer) in all {
                let leak = answer.split(separator: "\n").first { $0.contains("hush") }
                #expect(leak == nil, "\(request)")
            }

            func answer(to request: String) -> String {
                all.first { $0.request == request }?.answer ?? ""
            }
            #expect(answer(to: "ReceiveMessage in").contains("moved"))
            #expect(answer(to: "GetQueueAttributes in").contains("VisibilityTimeout"))
            #expect(answer(to: "GET /v1/kv/in").contains("own"))
            let own = answer(to: "GET /metrics")
            #expect(own.contains(#"queue="in""#) && own.contains(#"collection="in""#))
            #expect(!own.contains("kraft_group_term{"))
        }
    }

    /// Stores keys, queues and collections on both sides of the prefix.
    private func fill(_ node: SecuredNode) async throws {
        let admin = try node.files.adminToken
        for name in ["a-hush", "in", "out", "out-hush"] {
            let value = name == "in" ? "own" : "hush"
            let point = #"{"id":1,"vector":[1,0],"payload":{"a":"\#(value)"}}"#
            var requests: [(target: String, body: String)] = [
                ("PUT /v1/kv/\(name)", value),
                ("PUT /collections/\(name)", #"{"vectors":{"size":2,"distance":"Dot"}}"#),
                ("PUT /collections/\(name)/points", #"{"points":[\#(point)]}"#),
            ]
            if name != "in" {
                requests.append(("POST /v1/queues/\(name)/enqueue", #"{"payload":"hush"}"#))
            }
            for (target, body) in requests {
                let answer = try await node.send("\(target)?timeout_ms=30000 \(body)", as: admin)
                try #require(answer.status == 200 || answer.status == 409, "\(answer.text)")
            }
        }
        // Dead letters come into the token's queue from outside, and leave it again.
        for (name, target, limit) in [("in", "out-hush", 1_000), ("source-hush", "in", 1)] {
            let policy =
                #"{\"deadLetterTargetArn\":\"arn:\#(target)\",\"maxReceiveCount\":\#(limit)}"#
            let fields = #""QueueName":"\#(name)","Attributes":{"RedrivePolicy":"\#(policy)"}"#
            let answer = try await node.sqs(.createQueue, fields, as: admin)
            try #require(answer.status == 200, "\(answer.text)")
        }
        let source = #""QueueUrl":"source-hush""#
        _ = try await node.sqs(.sendMessage, source + #","MessageBody":"moved""#, as: admin)
        try await waitFor("the dead letter") {
            _ = try await node.sqs(.receiveMessage, source + #","VisibilityTimeout":0"#, as: admin)
            let answer = try await node.sqs(
                .getQueueAttributes, #""QueueUrl":"in","AttributeNames":["All"]"#, as: admin)
            return answer["Attributes.ApproximateNumberOfMessages"] == "1"
        }
    }

    private func walkActions(_ node: SecuredNode, as token: String) async throws -> [Exchange] {
        var all: [Exchange] = []
        let last: [SQSAction] = [.purgeQueue, .deleteQueue]
        for action in SQSAction.allCases.filter({ !last.contains($0) }) + last {
            for name in Self.names {
                var fields = #""QueueUrl":"\#(name)""#
                for field in action.form.fields {
                    if field == "QueueName" { fields += #","QueueName":"\#(name)""# }
                    if field.hasSuffix("AttributeNames") { fields += #","\#(field)":["All"]"# }
                }
                let answer = try await node.sqs(action, fields, as: token)
                all.append(("\(action.rawValue) \(name)", "\(answer.headers.all)\n\(answer.text)"))
            }
        }
        return all
    }

    private func walkCommands(_ node: SecuredNode, as token: String) async -> [Exchange] {
        var all: [Exchange] = []
        for command in RedisCommand.allCases {
            // One ends the connection, and the other pauses for each wrong token.
            let isSpecial = command == .quit || command == .auth
            // A command may have copied a value into the token's own key.
            let lines: [String] =
                isSpecial
                ? [command.rawValue]
                : Self.arguments.flatMap { ["\(command.rawValue) \($0)", "get in"] }
            let answers = await node.redis(lines, as: token)
            #expect(answers.count == lines.count, "\(command)")
            for (line, answer) in zip(lines, answers) { all.append((line, answer)) }
        }
        return all
    }

    private func walkRoutes(_ node: SecuredNode, as token: String) async throws -> [Exchange] {
        let table = node.server.dispatcher.table
        #expect(table.dialects.count == 1, "each protocol beside SQS needs a walk of its own")
        // Reads find the data as it was stored, and deletions come last.
        let routes: [HTTPRoute] =
            table.routes.filter { $0.method == "GET" }
            + table.routes.filter { $0.method != "DELETE" && $0.method != "GET" }
            + table.routes.filter { $0.method == "DELETE" }
        var all: [Exchange] = []
        for route in routes {
            let method = route.method == "*" ? "GET" : route.method
            let limit = route.parameters.contains("limit") ? "&limit=1" : ""
            for name in Self.names {
                let path = route.pattern.description
                    .replacing("{}", with: name, maxReplacements: 1).replacing("{}", with: "1")
                let queries: [String] = route.parameters.map { "?\($0)=\(name)\(limit)" }
                for rest in (method == "GET" ? [""] : Self.bodies) + queries {
                    let line = "\(method) \(path)\(rest)"
                    let answer = try await node.send(line, as: token)
                    all.append((line, "\(answer.headers.all)\n\(answer.text)"))
                }
            }
        }
        return all
    }
}

extension SecuredNode {
    /// - `fields`: the members of the body's JSON object.
    fileprivate func sqs(_ action: SQSAction, _ fields: String, as token: String) async throws
        -> Answer
    {
        let target = [(name: "X-Amz-Target", value: "AmazonSQS.\(action.rawValue)")]
        return try await send("POST / {\(fields)}", as: token, target)
    }
}
