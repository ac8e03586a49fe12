import Foundation
import KraftHarness
import KraftLoop
import KraftMultiRaft
import KraftTLS
import Testing

/// One end of a connection. `@unchecked Sendable`: used on one loop only.
private final class End: TCPConnectionDelegate, @unchecked Sendable {
    let (outcomes, outcome) = AsyncStream<String>.makeStream()
    private let message: NSData?
    private var received = Data()
    private var writtenCount = 0

    /// - `message`: is sent in pieces, and must come back. Nil for the end that echoes.
    init(message: Data? = nil) { self.message = message.map { NSData(data: $0) } }

    func connected(_ connection: TCPConnection) {
        guard let message else { return }
        for start in stride(from: 0, to: message.length, by: 100_000) {
            let count = min(100_000, message.length - start)
            connection.write(.init(start: message.bytes + start, count: count), owner: message)
        }
    }

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        guard let message else { return connection.send(bytes) }
        received += bytes
        guard received.count == message.length else { return }
        let isWhole = message.isEqual(to: received) && connection.queuedBytes == 0
        let kind = connection.isEncrypted ? "encrypted" : "plain"
        outcome.yield(isWhole ? "\(kind) in \(writtenCount)" : "damaged")
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) { writtenCount += 1 }

    func closed(_ connection: TCPConnection, _ error: LoopError) {
        outcome.yield(error.isPlain ? "dial again" : error.reason)
    }
}

@Suite(.hangLimit) final class TLSTests {
    private static let node = "subjectAltName=URI:kraft://node\n"

    private let remains: Remains
    private let files: TestCertificates

    init() throws {
        remains = try Remains("kraft-tls")
        files = try TestCertificates(in: remains.folder + "/certs")
    }

    deinit { remains.end() }

    /// What the dialler sees when it sends so many bytes to an echo.
    private func talk(
        _ dialler: Encryption?, to listener: Encryption?, byteCount: Int = 1
    ) async throws -> String {
        let loop = try EventLoop()
        try loop.start()
        let end = End(
            message: Data((0..<byteCount).map { UInt8(truncatingIfNeeded: 65 + $0 % 251) }))
        loop.execute {
            #expect(throws: Never.self) {
                let port = try TCPListener(
                    loop, .init(host: "127.0.0.1", port: 0), encryption: listener
                ) { _ in End() }
                _ = try TCPConnection.connect(
                    loop, to: port.bound, tag: 0, encryption: dialler, delegate: end)
            }
        }
        let outcome = await end.outcomes.first { _ in true }
        await withCheckedContinuation { continuation in loop.stop { continuation.resume() } }
        return outcome ?? ""
    }

    private func talk(_ a: TLSCertificates, to b: TLSCertificates) async throws -> String {
        try await talk(Encryption(a, .node(dials: true)), to: Encryption(b, .node(dials: false)))
    }

    private func complaint(_ body: () throws -> Any) -> String {
        #expect(throws: KraftError.self) { _ = try body() }?.message ?? ""
    }

    @Test func `megabytes arrive whole, and each piece is reported as written once`() async throws {
        let dialler = Encryption(try files.node("node-1"), .node(dials: true))
        let listener = Encryption(try files.node("node-2"), .node(dials: false))
        #expect(try await talk(dialler, to: listener, byteCount: 8_000_000) == "encrypted in 80")
    }

    @Test func `a port with optional TLS takes both kinds, and its dialler notices a plain end`()
        async throws
    {
        let own = try files.node("node-1")
        let optional = Encryption(own, .server, isOptional: true)
        let client = Encryption(try files.client(), .client(host: "127.0.0.1"))
        #expect(try await talk(nil, to: optional) == "plain in 1")
        #expect(try await talk(client, to: optional) == "encrypted in 1")
        #expect(try await talk(nil, to: Encryption(own, .server)) != "plain in 1")
        // A wrong certificate is no reason to go on without TLS.
        let other = try TestCertificates(in: remains.folder + "/other").node("node-1")
        let hopeful = Encryption(own, .node(dials: true), isOptional: true)
        #expect(
            try await talk(hopeful, to: Encryption(other, .node(dials: false))).contains("refused"))
    }

    @Test func `only nodes of the same cluster accept each other, at any address`() async throws {
        let log = LogLines()
        let own = try files.node("node-1", logger: log.logger)
        _ = try TestCertificates(in: files.folder, nodes: "4", ["--hosts", "elsewhere.example"])
        _ = try TestCertificates(in: files.folder, nodes: "5", ["--cluster-id", "other"])
        let (moved, foreign) = (try files.node("node-4"), try files.node("node-5"))
        #expect(try await talk(own, to: moved) == "encrypted in 1")
        #expect(try await talk(own, to: foreign).contains("isn't that of a node of this cluster"))
        for number in 0..<100 { own.source.handshakeFailed(.server, with: "a:1", "\(number / 2)") }
        #expect(own.source.failedHandshakeCount == 101)
        #expect(log.all(with: "with a node").count == 1)
        #expect(log.all(with: "with a client").count == 5)

        func ask(_ node: TLSCertificates, clusterID: String?) async throws -> String {
            let client = Encryption(
                try files.client(), .client(host: "node.example", clusterID: clusterID))
            return try await talk(client, to: Encryption(node, .server))
        }
        #expect(try await ask(moved, clusterID: nil).contains("isn't for the host node.example"))
        #expect(try await ask(moved, clusterID: "kraft") == "encrypted in 1")
        #expect(try await ask(foreign, clusterID: "kraft").contains("isn't for the host"))
        #expect(try await ask(foreign, clusterID: "other") == "encrypted in 1")
    }

    @Test func `a host is never matched against the subject's name`() async throws {
        try await files.issue("named.example", TLSTests.node)
        let client = Encryption(try files.client(), .client(host: "named.example"))
        let outcome = try await talk(client, to: Encryption(files.node("named.example"), .server))
        #expect(outcome.contains("it lacks the alternative name DNS:named.example"))
    }

    @Test func `chains, bundles and RSA keys work as openssl writes them`() async throws {
        let other = try TestCertificates(in: remains.folder + "/other")
        try await other.issue("rsa", isRSA: true, TLSTests.node)
        #expect(
            try await shell(
                "cd '\(other.folder)' && openssl req -x509 -nodes -newkey rsa:2048 -keyout root-key.pem -out root.pem -subj /CN=root"
            ).status == 0)
        try await other.issue("middle", by: "root", "basicConstraints=critical,CA:TRUE\n")
        try await other.issue("leaf", by: "middle", TLSTests.node)
        try other.write(other.text("leaf.pem") + other.text("middle.pem"), to: "leaf.pem")
        let all =
            try "# CAs\n" + files.text("ca.pem") + other.text("ca.pem") + other.text("root.pem")
        try files.write(all.replacing("\n", with: "\r\n"), to: "bundle.pem")
        let own = try files.node("node-1", trusting: files["bundle.pem"])
        for name in ["rsa", "leaf"] {
            let peer = try other.node(name, trusting: files["bundle.pem"])
            #expect(
                try await [talk(own, to: peer), talk(peer, to: own)] == [
                    "encrypted in 1", "encrypted in 1",
                ])
        }
        // The root is valid for 30 days, and the leaf for 100.
        #expect(
            try other.node("leaf", trusting: other["root.pem"]).source.term?.subject == "CN=root")
    }

    @Test func `files that can't work are refused with the cause`() async throws {
        try await files.issue("client", "subjectAltName=DNS:node,URI:kraft://nodes\n")
        try await files.issue("old", days: -1, TLSTests.node)
        try await files.issue("server", TLSTests.node + "extendedKeyUsage=serverAuth\n")
        let other = try TestCertificates(in: remains.folder + "/other")
        #expect(complaint { try files.node("client") }.contains("isn't a node's certificate"))
        #expect(complaint { try files.node("old") }.contains("has expired"))
        #expect(complaint { try files.node("server") }.contains("clientAuth"))
        #expect(complaint { try files.node("none") }.contains("none.pem: No such file"))
        #expect(
            complaint { try files.node("node-1", trusting: other["ca.pem"]) }.contains("refuse it"))
        #expect(
            complaint { try files.node("node-1", trusting: files["ca-key.pem"]) }.contains(
                "has no certificate"))
        try files.write(files.text("node-2-key.pem"), to: "node-1-key.pem")
        #expect(complaint { try files.node("node-1") }.contains("isn't the key"))
        try files.write(files.text("ca.pem") + other.text("ca.pem").prefix(200), to: "ca.pem")
        #expect(complaint { try files.client() }.contains("certificate 2 is damaged or cut off"))
    }

    @Test func `files behind a link are reloaded, and bad ones leave the old in force`()
        async throws
    {
        let (log, link) = (LogLines(), remains.folder + "/live")
        let other = try TestCertificates(in: remains.folder + "/other")
        func point(at folder: String) throws {
            try FileManager.default.createSymbolicLink(
                atPath: link + ".new", withDestinationPath: folder)
            #expect(rename(link + ".new", link) == 0)
        }
        try point(at: files.folder)
        let own = try TLSCertificates.node(
            certificate: link + "/node-1.pem", key: link + "/node-1-key.pem",
            authorities: link + "/ca.pem", logger: log.logger)
        try files.write(String(files.text("node-1.pem").prefix(300)), to: "node-1.pem")
        try await waitFor("a complaint") { !log.all(with: "cut off").isEmpty }
        #expect(try await talk(own, to: files.node("node-2")) == "encrypted in 1")

        try point(at: other.folder)
        try await waitFor("the reload") { !log.all(with: "reloaded").isEmpty }
        #expect(try await talk(own, to: other.node("node-2")) == "encrypted in 1")
        #expect(try await talk(own, to: files.node("node-2")).contains("refused"))
        #expect(log.all(with: "stay in force").count == 1)
    }

    @Test func `only their owner can read keys`() throws {
        for (name, mode) in [
            ("", 0o700), ("ca-key.pem", 0o600), ("node-3-key.pem", 0o600), ("admin-token", 0o600),
        ] {
            #expect(
                try FileManager.default.attributesOfItem(atPath: files[name])[.posixPermissions]
                    as? Int == mode)
        }
        let before = try files.text("node-1.pem")
        #expect(throws: (any Error).self) { try TestCertificates(in: files.folder, nodes: "1") }
        #expect(try files.text("node-1.pem") == before)
    }
}
