import KraftHTTPClient
import KraftMultiRaft
import KraftRedis
import KraftVectors
import Testing

@testable import KraftQueueService
@testable import KraftServer

/// Each route and each Redis command, with each role. One that is added fails here until it is listed.
@Suite(.hangLimit) struct AccessWalkTests {
    private static let open = ["GET /healthz", "GET /readyz", "GET /"]
    /// These work with a token for the prefix `in`.
    private static let limited: [AccessRole: [String]] = [
        .read: [
            "GET /metrics", "GET /metrics/summary", "GET /v1/health", "GET /v1/cluster/info",
            "GET /v1/cluster/members",
            "GET /v1/cluster/policy", "GET /v1/kv/in", "GET /v1/kv?prefix=in", "GET /v1/kv/a/b/c",
            "GET /v1/kv?start=ina&end=io", "GET /v1/kv/%69n", "GET /v1/queues", "GET /v1/queues/",
            "GET /collections", "POST /collections/out/facet",
            "GET /aliases",
            "POST /collections/out/points/recommend", "POST /collections/out/points/discover",
        ]
            + [
                "cluster", "cluster/a", "snapshots", "snapshots/a", "issues", "quotas", "telemetry",
                "livez",
            ].map { "GET /\($0)" } + services("in", .read),
        .write: [
            "PUT /v1/kv/in 1", "DELETE /v1/kv/in", "POST /v1/kv/in/append 1",
            "POST /v1/kv/in/increment", "POST /v1/sessions",
            #"POST /collections/aliases {"actions":[{"delete_alias":{"alias_name":"in"}}]}"#,
            #"POST /v1/txn {"writes":[{"delete":{"key":"in"}}]}"#,
        ] + services("in", .write),
    ]
    /// These don't.
    private static let wide: [AccessRole: [String]] = [
        .read: [
            "GET /v1/kv/out", "GET /v1/kv/i", "GET /v1/kv", "GET /v1/kv?prefix=i",
            "GET /v1/kv?start=in",
            "GET /v1/kv?start=in&end=ioa", "GET /v1/kv?prefix=in00&encoding=base64",
            "GET /v1/cluster/sharding", "GET /v1/groups", "GET /v1/groups/none", "GET /v1/plans",
            "GET /v1/plans/7", "GET /v1/cluster/migrations", "GET /v1/overview",
            "GET /v1/overview/groups", "GET /v1/groups/none/explain", "GET /v1/cluster/explain",
            "GET /v1/cluster/slow", "GET /v1/cluster/can-stop",
        ] + services("out", .read),
        .write: [
            "PUT /v1/kv/out 1", "DELETE /v1/kv/out", "POST /v1/kv/out/append 1",
            "POST /v1/kv/out/increment",
            #"POST /collections/aliases {"actions":[{"create_alias":{"alias_name":"in","collection_name":"out"}}]}"#,
            #"POST /v1/txn {"writes":[{"delete":{"key":"in"}},{"delete":{"key":"out"}}]}"#,
            #"POST /v1/txn {"conditions":[{"key":"out","version":0}],"writes":[{"delete":{"key":"in"}}]}"#,
        ] + services("out", .write),
        // With bodies and names for which nothing happens.
        .admin: [
            "GET /v1/tokens", "DELETE /v1/tokens/7", "GET /v1/groups/none/backup",
            "DELETE /v1/groups/none", "DELETE /v1/groups/none/replication", "DELETE /v1/plans/7",
            "DELETE /v1/cluster/migrations/7",
        ]
            + ["tokens", "groups"].map { "POST /v1/\($0) x" }
            + "init join leave drain maintenance migrations rebalance policy backup rebuild-directory"
            .split(separator: " ").map { "POST /v1/cluster/\($0) x" }
            + "transfer step-down elect snapshot accept-replay members replication home split merge move restore"
            .split(separator: " ").map { "POST /v1/groups/none/\($0) x" },
    ]

    private static func services(_ name: String, _ role: AccessRole) -> [String] {
        let vectors = VectorOperation.allCases.filter {
            $0 != .list && $0 != .changeAliases && $0.isWrite == (role == .write)
        }
        return queues(name, role) + coordination(name, role)
            + vectors.map { "\($0.method) \($0.path.replacing(/\{[a-z]+\}/, with: name))" }
    }

    private static func coordination(_ name: String, _ role: AccessRole) -> [String] {
        guard role == .write else {
            return [
                "GET /v1/locks/\(name)", "GET /v1/locks?prefix=\(name)",
                "GET /v1/changes?key=\(name)",
                #"POST /v1/changes {"prefix":"\#(name)"}"#,
            ]
        }
        return ["acquire", "renew", "release"].map { "POST /v1/locks/\(name)/\($0) x" }
            + [
                #"POST /v1/txn {"conditions":[{"lock":"\#(name)","token":1}],"writes":[{"delete":{"key":"in"}}]}"#
            ]
    }

    private static func queues(_ name: String, _ role: AccessRole) -> [String] {
        func job(_ more: String) -> String {
            let jobs = ["in", name].map { #"{"job_id":"\#($0):1","lease_id":"1"\#(more)}"# }
            return #" {"jobs":[\#(jobs.joined(separator: ","))]}"#
        }
        let lines =
            role == .read
            ? ["stats", "dead", "rate_limit", "settings"].map {
                ("GET /v1/queues/\(name)/\($0)", "")
            }
            : ["enqueue", "lease", "redrive", "purge", "rate_limit", "settings"].map {
                ("POST /v1/queues/\(name)/\($0)", "")
            }
                + [("DELETE /v1/queues/\(name)", ""), ("POST /v1/ack", job(""))]
                + [("POST /v1/nack", job("")), ("POST /v1/extend", job(#","visibility_ms":1"#))]
        let transaction = #"POST /v1/txn {"writes":[{"enqueue":{"queue":"\#(name)","payload":1}}]}"#
        return lines.flatMap { [$0 + $1, $0 + "/" + $1] } + (role == .write ? [transaction] : [])
    }

    @Test func `a reader whose token is revoked while it waits gets no further change`()
        async throws
    {
        try await SecuredNode.with { node in
            let reader = try await node.tokens.create("reader", role: .read, timeout: .seconds(30))
            let cursor = try await node.send(#"POST /v1/changes {"from":"now"}"#, as: reader.token)[
                "cursor"]
            let line = #"POST /v1/changes {"cursor":"\#(try #require(cursor))","wait_ms":20000}"#
            let waiting = Task { [http = node.http, tls = node.tls] in
                let request = HTTPClientRequest(
                    .post, "https://\(http)/v1/changes",
                    body: .bytes(Array(line.utf8.dropFirst(17))),
                    credentials: ClientCredentials(tls: tls, token: reader.token))
                return try await HTTPClient.shared.send(request, timeout: .seconds(30)).status
            }
            try await Task.sleep(for: .milliseconds(200))
            let admin = try node.files.adminToken
            #expect(
                try await node.send("DELETE /v1/tokens/\(reader.id)", as: admin).status
                    == 200)
            _ = try await eventually("the revocation") {
                try await node.send("GET /v1/kv/secret", as: reader.token).status == 401
                    ? true : nil
            }
            #expect(try await node.send("PUT /v1/kv/secret 1", as: admin).status == 200)
            // The port closes the connection, unless the change comes first.
            #expect([401, nil].contains(try? await waiting.value))
        }
    }

    @Test func `each route is refused to all who lack its role or its keys`() async throws {
        try await SecuredNode.with { node in
            var holders: [(role: AccessRole, isLimited: Bool, token: String)] = []
            for role in AccessRole.allCases {
                holders.append((role, false, try await node.token(role)))
                holders.append((role, true, try await node.token(role, ["zz", "in"])))
            }
            let table = node.server.dispatcher.table
            var unvisited = table.routes
            // The vector service answers `/` in the server's place, and hands browsers the same page.
            let roots = unvisited.filter { route in
                route.method == "GET"
                    && Array("/".utf8).withUnsafeBytes { route.pattern.matches($0) }
            }
            #expect(roots.count == 2)
            unvisited.removeAll { $0 === roots.last }
            func visit(_ line: String) throws -> HTTPRoute {
                let words = line.split(separator: " ")
                let route = try table.route(String(words[0]), words[1].prefix { $0 != "?" })
                unvisited.removeAll { $0 === route }
                return route
            }
            for line in Self.open {
                _ = try visit(line)
                #expect(try await ![401, 403].contains(node.send(line, as: nil).status))
            }
            // Only the admin token file's tokens may use these, whatever another token is called.
            let namesake = try await node.tokens.create(
                "admin", role: .admin, timeout: .seconds(30))
            for line in ["GET /v1/tokens/backup", "POST /v1/tokens/restore []"] {
                _ = try visit(line)
                #expect(try await node.send(line, as: nil).status == 401, "\(line)")
                #expect(
                    try await node.send(line, as: node.files.adminToken).status == 200, "\(line)")
                for token in holders.map(\.token) + [namesake.token] {
                    #expect(try await node.send(line, as: token).status == 403, "\(line)")
                }
            }
            for (isWide, lists) in [(false, Self.limited), (true, Self.wide)] {
                for (role, line) in lists.flatMap({ list in list.value.map { (list.key, $0) } }) {
                    _ = try visit(line)
                    let posing = [(name: "Kraft-Forwarded", value: "2")]
                    #expect(try await node.send(line, as: nil, posing).status == 401, "\(line)")
                    for holder in holders {
                        let status = try await node.send(line, as: holder.token).status
                        let isAllowed = holder.role >= role && !(isWide && holder.isLimited)
                        #expect(
                            status != 401 && (status != 403) == isAllowed,
                            "\(line) as \(holder.role), limited: \(holder.isLimited): \(status)")
                    }
                }
            }
            #expect(unvisited.isEmpty, "\(unvisited.map(\.pattern))")
            for line in ["GET /nowhere", "PUT /healthz", "GET /v1/vectors", "GET /readyz?a=b"] {
                #expect(try await node.send(line, as: nil).status == 401)
            }
        }
    }

    @Test func `a token can't take an alias away from a collection that it doesn't allow`()
        async throws
    {
        try await SecuredNode.with { node in
            let (writer, limited) = (
                try await node.token(.write), try await node.token(.write, ["in"])
            )
            func status(_ action: String, as token: String) async throws -> Int {
                try await node.send(
                    #"POST /collections/aliases {"actions":[\#(action)]}"#, as: token
                ).status
            }
            func create(_ alias: String, of name: String) -> String {
                #"{"create_alias":{"alias_name":"\#(alias)","collection_name":"\#(name)"}}"#
            }
            for name in ["in", "out"] {
                let line =
                    #"PUT /collections/\#(name)?timeout=30 {"vectors":{"size":1,"distance":"Dot"}}"#
                #expect(try await node.send(line, as: writer).status == 200)
            }
            #expect(try await status(create("in-shared", of: "out"), as: writer) == 200)
            #expect(try await status(create("in-own", of: "in"), as: limited) == 200)
            for action in [
                create("in-shared", of: "in"), #"{"delete_alias":{"alias_name":"in-shared"}}"#,
                #"{"rename_alias":{"old_alias_name":"in-shared","new_alias_name":"in-other"}}"#,
                #"{"rename_alias":{"old_alias_name":"in-own","new_alias_name":"in-shared"}}"#,
            ] { #expect(try await status(action, as: limited) == 403, "\(action)") }
        }
    }

    @Test func `each action of SQS is refused to all who lack its role or its queue`() async throws
    {
        try await SecuredNode.with { node in
            let (reader, limited) = (
                try await node.token(.read), try await node.token(.write, ["in"])
            )
            for action in SQSAction.allCases {
                func isRefused(_ token: String?, _ queue: String) async throws -> Bool {
                    let names = [
                        ("QueueName", queue), ("SourceArn", "arn:aws:sqs:r:0:\(queue)"),
                        ("TaskHandle", "\(queue):1"),
                    ]
                    let (field, name) =
                        names.first { action.form.fields.contains($0.0) } ?? ("QueueUrl", queue)
                    let target = [(name: "X-Amz-Target", value: "AmazonSQS.\(action.rawValue)")]
                    return try await node.send(
                        #"POST / {"\#(field)":"\#(name)"}"#, as: token, target
                    ).status == 403
                }
                let reads = ["Get", "List"].contains(where: action.rawValue.hasPrefix)
                #expect(try await isRefused(nil, "in"), "\(action)")
                #expect(try await isRefused(reader, "in") != reads, "\(action)")
                #expect(try await !isRefused(limited, "in"), "\(action)")
                #expect(try await isRefused(limited, "out") == (action != .listQueues), "\(action)")
            }
            for queue in ["in", "out"] {
                _ = try await node.send(
                    #"POST /v1/queues/\#(queue)/enqueue {"payload":1}"#, as: node.files.adminToken)
            }
            #expect(
                try await node.send("GET /v1/queues", as: limited).text.hasPrefix(
                    #"{"queues":["in"],"dead_letter_queues":[]}"#))
        }
    }

    @Test func `a Redis client sees only the connections of its own token`() async throws {
        try await SecuredNode.with { node in
            let (own, other) = (try await node.token(.read), try await node.token(.read))
            let list: String = await onThread { [port = node.redisPort] in
                let clients = [(own, "first"), (other, "hush"), (own, "second")].map {
                    token, name in
                    let client = try? RedisConnection(port: port)
                    _ = client?.ask([["AUTH", token], ["CLIENT", "SETNAME", name]])
                    return client
                }
                defer { withExtendedLifetime(clients) {} }
                return "\(clients[0]?.ask([["CLIENT", "LIST"]]) ?? [])"
            }
            for field in ["name=first", "name=second", "addr=127.0.0.1:", "user=read"] {
                #expect(list.contains(field), "\(list)")
            }
            #expect(!list.contains("hush"), "\(list)")
            #expect(await node.redis(["ACL WHOAMI"], as: own).first?.contains("read") == true)
        }
    }

    @Test(.needsLua)
    func `each Redis command is refused to all who lack its role or its keys`() async throws {
        try await SecuredNode.with { node in
            let (reader, writer) = (try await node.token(.read), try await node.token(.write))
            let limited = try await node.token(.write, ["in"])
            for command in RedisCommand.allCases where ![.auth, .quit, .reset].contains(command) {
                let count =
                    command.keys.last < 0
                    ? 1 + 2 * command.keys.step : max(abs(command.arity), command.keys.last + 1)
                let lastKey = command.keys.last < 0 ? count - command.keys.step : command.keys.last
                func refusal(_ token: String?, lastKey key: String = "in") async -> String? {
                    let arguments = (0..<count).dropFirst().map { $0 == lastKey ? key : "in" }
                    let line = ([command.rawValue] + arguments).joined(separator: " ")
                    let answer = await node.redis([line], as: token).first ?? "NONE"
                    return ["NOAUTH", "NOPERM", "NONE"].first { answer.contains($0) }
                }
                #expect(await refusal(nil) == "NOAUTH", "\(command)")
                #expect(await refusal(reader) == (command.isWrite ? "NOPERM" : nil), "\(command)")
                #expect(await refusal(writer, lastKey: "out") == nil, "\(command)")
                let isWide =
                    command.isOnAllKeys && command != .keys && command != .scan
                    || command == .slowlog
                #expect(await refusal(limited) == (isWide ? "NOPERM" : nil), "\(command)")
                guard lastKey > 0 else { continue }
                #expect(await refusal(limited, lastKey: "out") == "NOPERM", "\(command)")
            }
            _ = await node.redis(["MSET in 1 out 2"], as: writer)
            let lists: [String] = [
                "KEYS *", "SCAN 0 COUNT 100", "EVAL return(redis.call('keys','*')) 0",
                "EVAL return(redis.call('scan',0)) 0",
            ]
            for answer in await node.redis(lists, as: limited) {
                #expect(answer.contains("in") && !answer.contains("out"), "\(answer)")
            }
            #expect(
                await node.redis(["KEYS *t"], as: limited) == node.redis(["KEYS none"], as: writer))
            let queued = await node.redis(
                ["MULTI", "SET in 3", "SET out 3", "EXEC", "GET in"], as: limited)
            #expect(queued[3].contains("EXECABORT") && queued[4].contains("1"), "\(queued)")
            let scripts = await node.redis(
                [
                    "EVAL return(redis.call('get','out')) 0", "EVAL return(1) 1 out",
                    "EVAL redis.call('set','in',7);redis.pcall('del','out') 0", "COPY in in DB 1",
                    "SELECT 1", "GET in", "SELECT 0",
                    "EVAL return(redis.call('incr',KEYS[1])) 1 in",
                ], as: limited)
            #expect(
                scripts.map { $0.contains("NOPERM") } == [
                    true, true, true, true, false, true, false, false,
                ])
            #expect(scripts.last == "number(2)")
            let read = await node.redis(
                [
                    "EVAL return(redis.call('get','in')) 0", "EVAL redis.call('del','in') 0",
                    "SCRIPT FLUSH",
                ], as: reader)
            #expect(read.map { $0.contains("NOPERM") } == [false, true, true])
            let changing = await node.redis(
                [
                    "HELLO 2 AUTH any \(reader)", "GET in", "AUTH wrong", "RESET", "GET in",
                    "NOSUCH",
                ], as: nil)
            #expect(
                changing.map { $0.contains("NOAUTH") } == [false, false, false, false, true, true])
            #expect(changing[2].contains("WRONGPASS"))
        }
    }
}
