import Foundation
import KraftHTTPClient
import KraftHarness
import KraftKeyValue
import KraftKeyValueService
import KraftMultiRaft
import KraftQueueService
import KraftServer
import KraftTLS
import KraftTokens
import KraftVectorService
import Testing

/// A node in this process with TLS, tokens, the key-value store, queues, vectors, and a port for Swift clients. Its Redis port takes plain
/// connections too.
struct SecuredNode {
    let kraft: KraftMultiRaft
    let server: KraftServer
    let tokens: AccessTokens
    let files: TestCertificates
    let tls: TLSCertificates
    let log: LogLines
    let http: String
    let redisPort: UInt16

    static func with(
        isOptional: Bool = false, check: AccessGate.Check? = nil,
        browsers: BrowserPolicy = BrowserPolicy(), _ body: (SecuredNode) async throws -> Void
    ) async throws {
        let (remains, log) = (try Remains("kraft-secured"), LogLines())
        defer { remains.end() }
        let files = try TestCertificates(in: remains.folder + "/certs", nodes: "1")
        let tokens = try AccessTokens(adminTokenFile: files["admin-token"], logger: log.logger)
        var configuration = KraftConfiguration(
            node: 1, dataDirectory: remains.folder + "/data", listen: "127.0.0.1:0")
        (configuration.logger, configuration.clientListen) = (log.logger, "127.0.0.1:0")
        (configuration.tls, configuration.tlsOptional) = (
            try files.node("node-1"), ["redis", "http"]
        )
        configuration.gate = tokens.gate(isOptional: isOptional, check: check)
        configuration.requestTimeout = .seconds(30)
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        _ = try await kraft.createGroup("kv-0") { KeyValueStore() }
        let queues = QueueService(tokens: tokens)
        let store = KeyValueService(
            kraft, router: try .hash(groups: [try #require(GroupName("kv-0"))], hashing: .tags),
            redis: "127.0.0.1:0", participants: [queues])
        let server = KraftServer(
            kraft, http: "127.0.0.1:0",
            services: [tokens, store, queues, VectorService(), LockService()],
            browsers: browsers)
        let (addresses, listening) = AsyncStream<String>.makeStream()
        let serving = Task {
            defer { listening.finish() }
            try await server.run { listening.yield($0) }
        }
        do {
            let http = try #require(await addresses.first { _ in true })
            let redis = await store.redisAddress()?.split(separator: ":").last.flatMap {
                UInt16($0)
            }
            try await body(
                SecuredNode(
                    kraft: kraft, server: server, tokens: tokens, files: files,
                    tls: try files.client(), log: log,
                    http: http, redisPort: try #require(redis)))
        } catch {
            Issue.record(error)
        }
        await kraft.shutdown()
        try await serving.value
    }

    func token(_ role: AccessRole, _ prefixes: [String]? = nil) async throws -> String {
        try await tokens.create("\(role)", role: role, prefixes: prefixes, timeout: HangLimit.step)
            .token
    }

    /// - `line`: method, target and body.
    func send(
        _ line: String, as token: String?, _ fields: [(name: String, value: String)] = []
    ) async throws -> Answer {
        let words = line.split(separator: " ", maxSplits: 2).map(String.init)
        let request = HTTPClientRequest(
            try #require(HTTPMethod(rawValue: words[0])), "https://\(http)\(words[1])",
            fields: fields,
            body: words.count > 2 ? .bytes(Array(words[2].utf8)) : .none,
            credentials: ClientCredentials(tls: tls, token: token))
        return try await HTTPClient.shared.send(request, timeout: HangLimit.step)
    }

    /// The answers to Redis commands on one connection, as text.
    func redis(_ lines: [String], as token: String?) async -> [String] {
        let commands =
            (token.map { [["AUTH", $0]] } ?? [])
            + lines.map { $0.split(separator: " ").map(String.init) }
        return await onThread { [redisPort] in
            let replies = (try? RedisConnection(port: redisPort))?.ask(commands) ?? []
            return replies.dropFirst(token == nil ? 0 : 1).map { "\($0)" }
        }
    }
}
