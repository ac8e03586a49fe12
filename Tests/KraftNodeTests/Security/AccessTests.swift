import Foundation
import KraftClient
import KraftHarness
import KraftLoop
import KraftServer
import KraftTLS
import KraftTokens
import Testing

@testable import KraftMultiRaft

private struct Sums: RecordStateMachine {
    struct Add: Codable, BinaryCodable { var name: String }
    var records = Records<Int>()

    static func key(of add: Add) -> [UInt8] { Array(add.name.utf8) }
    static func key(of name: String) -> [UInt8]? { name.isEmpty ? nil : Array(name.utf8) }
    mutating func apply(_ add: Add, at context: ApplyContext) -> Int {
        records[add.name, default: 0] += 1
        return records[add.name, default: 0]
    }
    func answer(_ name: String) -> Int { name.isEmpty ? records.count : records[name] ?? 0 }
}

@Suite(.hangLimit) struct AccessTests {
    private func code(_ body: () async throws -> Any) async -> KraftError.Code? {
        do { _ = try await body() } catch { return (error as? KraftError)?.code ?? .configuration }
        return nil
    }

    @Test func `Swift clients need a token for their keys, and the program's check has a say`()
        async throws
    {
        let check: AccessGate.Check = { $1.keyspace != "closed" || $1.role == .read }
        try await SecuredNode.with(check: check) { node in
            for name in ["sums", "closed"] {
                _ = try await node.kraft.keyspace(name, .range(borders: ["in5"])) { Sums() }
            }
            func client(_ token: String?) throws -> KraftClient {
                try KraftClient(
                    seeds: [node.kraft.clientAddress ?? ""], tls: node.tls, token: token,
                    requestTimeout: .seconds(30))
            }
            for token in [nil, "wrong"] {
                #expect(
                    await code { try await client(token).keyspace("sums", of: Sums.self) }
                        == .unauthenticated)
            }
            let issued = try await node.tokens.create(
                "a", role: .write, prefixes: ["in"], timeout: .seconds(30))
            let limited = try client(issued.token)
            let sums = try await limited.keyspace("sums", of: Sums.self)
            #expect(try await sums.propose(.init(name: "in1")) == 1)
            #expect(
                try await sums.transaction([.init(name: "in1"), .init(name: "in9")]) == [2, 1])
            #expect(await code { try await sums.propose(.init(name: "out")) } == .forbidden)
            #expect(await code { try await sums.read("out") } == .forbidden)
            #expect(await code { try await sums.readAll("") } == .forbidden)
            #expect(await code { try await sums.scan(of: Int.self) } == .forbidden)
            let page = try await sums.scan(of: Int.self, in: .prefix("in"), from: Array("in2".utf8))
            #expect(page.records.map(\.value) == [1])
            for other in ["a", "out"] {
                #expect(
                    await code {
                        try await sums.transaction([.init(name: "in1"), .init(name: other)])
                    } == .forbidden)
            }
            let closed = try await limited.keyspace("closed", of: Sums.self)
            #expect(await code { try await closed.propose(.init(name: "in1")) } == .forbidden)
            let reading = try await client(node.token(.read)).keyspace("sums", of: Sums.self)
            #expect(try await [reading.read("in1"), reading.readAll("").reduce(0, +)] == [2, 2])
            #expect(await code { try await reading.propose(.init(name: "in1")) } == .forbidden)
            let admin = try client(node.files.adminToken)
            #expect(
                await code {
                    try await admin.keyspace("kraft", of: Sums.self, timeout: .milliseconds(300))
                } != nil)

            try await node.tokens.revoke(issued.id)
            #expect(await code { try await sums.read("in1") } == .unauthenticated)
        }
    }

    @Test func `no client can seal a group, or hide a transaction in a command`() throws {
        var mark = ByteWriter()
        TransactionMark.write(to: &mark)
        let seal = try #require(ByteWriter.bytes(of: TransactionCommand.seal))
        for work in [
            KeyspaceRequest.Work.transact(command: seal, session: 0, sequence: 0, epoch: 1),
            .propose(command: mark.bytes + seal, session: 0, sequence: 0, epoch: 1),
        ] {
            let request = KeyspaceRequest(GroupName("sums.1"), work, timeout: .seconds(1))
            #expect(throws: KraftError.self) { try Keyspaces().admit(request, from: nil, nil) }
        }
    }

    @Test func `a transaction can't name its keys as those of another keyspace`() throws {
        var mark = ByteWriter()
        TransactionMark.write(to: &mark)
        let own = try #require(KeyBytes("in"))
        let foreign = try #require(KeyBytes(mark.bytes + [1] + "ain".utf8))
        let identity = AccessIdentity(name: "a", role: .write, prefixes: [own.bytes])
        func refusal(of key: KeyBytes, home: KeyBytes) -> KraftError.Code? {
            var share = Transaction()
            share.add([0], on: key)
            let head = TransactionHead(
                id: .init(process: 1, number: 1), primary: home, deadline: .never)
            let bytes = ByteWriter.bytes(of: TransactionCommand.prepare(head, share)) ?? []
            let request = KeyspaceRequest(
                GroupName("sums.1"), .transact(command: bytes, session: 0, sequence: 0, epoch: 1),
                timeout: .seconds(1))
            do { try Keyspaces().admit(request, from: identity, AccessGate { _ in nil }) } catch {
                return error.code
            }
            return nil
        }
        #expect(refusal(of: own, home: own) == nil)
        #expect(refusal(of: foreign, home: own) == .forbidden)
        #expect(refusal(of: own, home: foreign) == .badRequest)
    }

    @Test func `tokens expire, the admin token can be replaced, and no secret is kept or logged`()
        async throws
    {
        try await SecuredNode.with { node in
            let admin = try node.files.adminToken
            let made = try await node.send(
                #"POST /v1/tokens?timeout_ms=20000 {"name":"app","role":"write"}"#, as: admin)
            let (id, secret, token) = (made["id"] ?? "", made["secret"] ?? "", made["token"] ?? "")
            #expect(made.status == 201 && node.tokens.secret(of: id) == secret)
            #expect(
                try await node.send("PUT /v1/kv/a 1", as: nil, [("api-key", token)]).status == 200)
            let brief = try await node.tokens.create(
                "brief", role: .read, lifetime: .milliseconds(1))
            let start = ContinuousClock.now
            #expect(try await node.send("GET /v1/kv/a", as: brief.token).status == 401)
            #expect(.now - start > .milliseconds(250))
            #expect(try await node.send("GET /v1/kv/a", as: id + "." + admin).status == 401)

            try node.files.write("second-admin-token\r\n", to: "admin-token")
            try await waitFor("the reload") { node.tokens.identity(of: admin) == nil }
            #expect(try await node.send("GET /v1/kv/a", as: token).status == 200)
            var texts: [String] = []
            for line in [
                "GET /v1/tokens", "GET /metrics", "DELETE /v1/tokens/\(token)",
                "GET /v1/groups/kv-0/backup",
            ] {
                texts.append(try await node.send(line, as: "second-admin-token").text)
            }
            #expect(texts[0].contains(id) && !texts[0].contains(brief.id))
            #expect(texts[1].contains("kraft_auth_failures_total 2"))
            texts += node.log.all(with: " ")
            #expect(!texts.contains { $0.contains(secret) || $0.contains(admin) })
            let folder = node.kraft.configuration.dataDirectory
            #expect(try await shell("grep -r -e \(secret) -e \(admin) '\(folder)'").status == 1)
            #expect(
                try FileManager.default.attributesOfItem(atPath: folder)[.posixPermissions] as? Int
                    == 0o700)
            let audit = node.log.all(with: "audit")
            #expect(audit.count == 2, "\(audit)")
            #expect(
                ["who=\"admin\"", "POST /v1/tokens", "from=127.0.0.1:", "app"].allSatisfy(
                    audit[0].contains))
        }
    }

    @Test func `optional tokens let unknown clients pass and count them, but not make tokens`()
        async throws
    {
        try await SecuredNode.with(isOptional: true) { node in
            let reader = try await node.token(.read)
            #expect(try await node.send("PUT /v1/kv/a 1", as: nil).status == 200)
            #expect(await node.redis(["KEYS *"], as: nil)[0].contains("a"))
            #expect(
                try await node.send("GET /metrics", as: reader).text.contains(
                    "kraft_unauthenticated_requests_total 2"))
            #expect(try await node.send("PUT /v1/kv/a 1", as: reader).status == 403)
            #expect(try await node.send("PUT /v1/kv/a 1", as: "wrong").status == 401)
            #expect(
                try await node.send(#"POST /v1/tokens {"name":"a","role":"admin"}"#, as: nil).status
                    == 401)
        }
    }

    @Test func `an unknown peer can make a port keep little`() async throws {
        try await SecuredNode.with { node in
            let http = try #require(NetworkAddress(node.http)?.port)
            let filling = String(repeating: "a", count: 60_000)
            for (port, text) in [
                (http, "GET /healthz HTTP/1.1\r\nA: "),
                (node.redisPort, "*2\r\n$3\r\nGET\r\n$900000\r\n"),
            ] {
                // After ten seconds the port closes any such connection, so an attempt ends before that.
                try await waitFor("the port to close the connection for its size") {
                    await onThread {
                        let socket = try? RawSocket(port: port, timeoutSeconds: 5)
                        socket?.write(text + filling)
                        return socket?.readToEnd().isClosed == true
                    }
                }
            }
            let writer = try await node.token(.write)
            #expect(
                await node.redis(["SET a \(filling)", "STRLEN a"], as: writer).last?.contains(
                    "60000") == true)
        }
    }

    @Test func `health tells of a certificate 30 days ahead, and of open ports`() throws {
        let day = 86_400
        let term = CertificateTerm(subject: "CN=a", start: 0, end: 90 * day)
        #expect(term.warning(atUnixSeconds: 59 * day) == nil)
        #expect(
            try #require(term.warning(atUnixSeconds: 60 * day)) == (
                "the TLS certificate CN=a expires in 30 days", false
            ))
        #expect(
            try #require(term.warning(atUnixSeconds: 90 * day)) == (
                "the TLS certificate CN=a has expired", true
            ))

        var configuration = KraftConfiguration(
            node: 1, dataDirectory: "unused", listen: "127.0.0.1:1")
        configuration.clientListen = "[::1]:2"
        #expect(configuration.exposures.isEmpty)
        (configuration.listen, configuration.clientListen) = ("0.0.0.0:1", "10.0.0.1:2")
        #expect(
            configuration.exposures.map { $0.contains("without authentication") } == [true, true])
        configuration.gate = AccessGate { _ in nil }
        #expect(configuration.exposures.last?.contains("without TLS") == true)
    }
}
