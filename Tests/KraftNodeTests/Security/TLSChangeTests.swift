import Foundation
import KraftHarness
import KraftLoop
import KraftTLS
import Synchronization
import Testing

@testable import KraftMultiRaft
@testable import kraft_node

/// Leaves an error in this thread's queue, as another library in the process might. No code of ours does that.
private func leaveOpenSSLError() {
    typealias OpenFile =
        @convention(c) (UnsafePointer<CChar>, UnsafePointer<CChar>) ->
        OpaquePointer?
    guard let function = dlsym(dlopen(nil, RTLD_NOW), "BIO_new_file") else {
        preconditionFailure("OpenSSL isn't loaded")
    }
    _ = unsafeBitCast(function, to: OpenFile.self)("", "r")
}

/// Keeps numbered bytes in flight if it has dialled, and echoes otherwise.
///
/// `@unchecked Sendable`: all but `seen` is used on one loop only.
private final class Streamer: TCPConnectionDelegate, @unchecked Sendable {
    struct Seen: Sendable {
        var byteCount = 0
        /// Everything else that has happened.
        var events: [String] = []
    }

    private let state = Mutex(Seen())
    private var sentCount = 0
    private(set) var connection: TCPConnection?

    var seen: Seen { state.withLock { $0 } }

    private func numbered(from start: Int, count: Int) -> [UInt8] {
        (start..<start + count).map { UInt8($0 % 251) }
    }

    private func send(_ count: Int, on connection: TCPConnection) {
        let bytes = numbered(from: sentCount, count: count)
        sentCount += count
        bytes.withUnsafeBytes { connection.send($0) }
    }

    func connected(_ connection: TCPConnection) {
        state.withLock { $0.events.append("connected") }
        send(40_000, on: connection)
    }

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {
        self.connection = connection
        defer { leaveOpenSSLError() }
        guard connection.isDialled else { return connection.send(bytes) }
        let count = bytes.count
        if Array(bytes) != numbered(from: seen.byteCount, count: count) {
            state.withLock { $0.events.append("damaged") }
        }
        state.withLock { $0.byteCount += count }
        send(count, on: connection)
    }

    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}

    func closed(_ connection: TCPConnection, _ error: LoopError) {
        state.withLock { $0.events.append("closed") }
    }
}

/// A node's peer port without the node. `@unchecked Sendable`: all but `seen` is used on one loop only.
private final class PeerPort: TransportDelegate, @unchecked Sendable {
    struct Seen: Sendable {
        var address: String?
        var heard: Set<UInt64> = []
        var closedCount = 0
    }

    private let state = Mutex(Seen())
    private var transport: TCPTransport?
    private var acceptedCount: UInt64 = 0

    var seen: Seen { state.withLock { $0 } }

    func start(_ tls: TLSCertificates, on loop: EventLoop) {
        let made = TCPTransport(inboundLimit: 8) { Encryption(tls, .node(dials: $0)) }
        transport = made
        let address = try? made.start(listen: "127.0.0.1:0", loop: loop, delegate: self)
        state.withLock { $0.address = address }
    }

    func stop() { transport?.stop() }

    func transportAccepted() -> ConnectionID? {
        acceptedCount += 1
        return ConnectionID(rawValue: acceptedCount)
    }

    func transportReceived(_ connection: ConnectionID, _ bytes: UnsafeRawBufferPointer) {
        state.withLock { _ = $0.heard.insert(connection.rawValue) }
    }

    func transportClosed(_ connection: ConnectionID) { state.withLock { $0.closedCount += 1 } }
    func transportConnected(_ connection: ConnectionID) {}
    func transportSent(_ connection: ConnectionID, byteCount: Int) {}
}

/// What happens when operators change certificates and ports.
@Suite(.hangLimit) final class TLSChangeTests {
    private let remains: Remains
    private let files: TestCertificates
    private let next: TestCertificates

    init() throws {
        remains = try Remains("kraft-tls-change")
        files = try TestCertificates(in: remains.folder + "/certs")
        next = try TestCertificates(in: remains.folder + "/next")
    }

    deinit { remains.end() }

    private func trustBoth() throws {
        try files.write(files.text("ca.pem") + next.text("ca.pem"), to: "ca.pem")
    }

    @Test(arguments: ["dialler", "listener", "dialler and listener"])
    func `a busy connection outlives the CA that it was opened with, and loses no byte`(
        checking: String
    ) async throws {
        try trustBoth()
        let log = LogLines()
        let dialling = Encryption(try files.node("node-1", logger: log.logger), .node(dials: true))
        let listening = Encryption(
            try files.node("node-2", logger: log.logger), .node(dials: false))
        let (dialler, listener) = (Streamer(), Streamer())
        let loop = try EventLoop()
        try loop.start()
        defer { loop.stop() }
        loop.execute {
            #expect(throws: Never.self) {
                let port = try TCPListener(
                    loop, .init(host: "127.0.0.1", port: 0), encryption: listening
                ) { _ in listener }
                _ = try TCPConnection.connect(
                    loop, to: port.bound, tag: 0, encryption: dialling, delegate: dialler)
            }
        }
        try await waitFor("an echo") { dialler.seen.byteCount > 0 }
        for name in ["node-1.pem", "node-1-key.pem", "node-2.pem", "node-2-key.pem"] {
            try files.write(next.text(name), to: name)
        }
        try await waitFor("the certificates") { log.all(with: "reloaded").count == 2 }
        try files.write(next.text("ca.pem"), to: "ca.pem")
        try await waitFor("the CA") { log.all(with: "reloaded").count == 4 }

        let ends: [Streamer] =
            (checking.contains("dialler") ? [dialler] : [])
            + (checking.contains("listener") ? [listener] : [])
        loop.execute {
            for end in ends { _ = end.connection?.recheckCertificate() }
        }
        try await waitFor("the checks") { log.all(with: "current certificate").count == ends.count }
        let goal = dialler.seen.byteCount + 200_000
        try await waitFor("more echoes") { dialler.seen.byteCount > goal }
        #expect(dialler.seen.events == ["connected"])
        #expect(listener.seen.events.isEmpty)
    }

    @Test func `connected nodes with only a certificate of a removed CA are shut out`() async throws
    {
        try trustBoth()
        let (log, port, dialler) = (LogLines(), PeerPort(), Streamer())
        let own = try next.node("node-1", trusting: files["ca.pem"], logger: log.logger)
        try files.write(files.text("ca.pem"), to: "both.pem")
        let old = Encryption(
            try files.node("node-2", trusting: files["both.pem"]), .node(dials: true))
        let loop = try EventLoop()
        try loop.start()
        defer {
            loop.execute { port.stop() }
            loop.stop()
        }
        loop.execute { port.start(own, on: loop) }
        try await waitFor("the port") { port.seen.address != nil }
        let text = try #require(port.seen.address)
        let address = try #require(NetworkAddress(text))
        loop.execute {
            _ = try? TCPConnection.connect(
                loop, to: address, tag: 0, encryption: old, delegate: dialler)
        }
        // This one can't renew its session.
        let line =
            "echo hello | timeout 30 openssl s_client -quiet -connect \(text) -cert '\(files["node-3.pem"])' -key '\(files["node-3-key.pem"])'"
        let other = Task { try await shell(line).status }
        try await waitFor("both nodes") { port.seen.heard.count == 2 }
        #expect(port.seen.closedCount == 0)

        try files.write(next.text("ca.pem"), to: "ca.pem")
        try await waitFor("the end of both") { port.seen.closedCount == 2 }
        #expect(log.all(with: "handshake with a node failed").count == 1)
        #expect(log.all(with: "no longer trusted").count == 1)
        _ = try await other.value
    }

    @Test func `nodes announce the same CAs in any order, and other CAs differently`() throws {
        try files.write(next.text("ca.pem") + files.text("ca.pem"), to: "reversed.pem")
        let before: String = try files.node("node-1").source.authorities
        try trustBoth()
        let both: String = try files.node("node-1").source.authorities
        #expect(
            try files.node("node-2", trusting: files["reversed.pem"]).source.authorities == both)
        #expect(try Set([before, both, next.node("node-1").source.authorities]).count == 3)
    }

    @Test func `a renewal keeps each node's hosts and cluster id unless they are given`() throws {
        func renew(_ nodes: String, _ flags: [String] = []) throws {
            _ = try TestCertificates(in: files.folder, nodes: nodes, ["--renew"] + flags)
        }
        func names(_ node: Int) throws -> [String] {
            let found = try CertificateAuthority.Names(in: files["node-\(node).pem"])
            return found.hosts + found.clusterIDs
        }
        try renew("1", ["--hosts", "*.a.example,10.0.0.1,fd00:0::1", "--cluster-id", "shop"])
        let before = try files.text("node-1.pem")
        try renew("1,2")
        #expect(try files.text("node-1.pem") != before)
        #expect(try names(1) == ["*.a.example", "10.0.0.1", "fd00::1", "shop"])
        #expect(try names(2) == ["localhost", "127.0.0.1", "::1"])
        try renew("1", ["--hosts", "localhost,127.0.0.1,::1"])
        #expect(try names(1) == ["localhost", "127.0.0.1", "::1", "shop"])

        try files.write("damaged", to: "node-3.pem")
        #expect(throws: (any Error).self) { try renew("3") }
        try renew("3", ["--hosts", "localhost,b.example"])
        let changes = CertCommand.Create.changes(
            from: try CertificateAuthority.Names(in: files["node-1.pem"]),
            to: try CertificateAuthority.Names(in: files["node-3.pem"]))
        #expect(
            changes == [
                "keeps the host localhost", "drops the hosts 127.0.0.1,::1",
                "gains the host b.example", "drops the cluster id shop",
            ])
    }

    @Test func `a damaged certificate is in health and in the explanation until it is mended`()
        async throws
    {
        try await SecuredNode.with { node in
            let sound = try node.files.text("node-1.pem")
            let cause = "node-1.pem: certificate 1 is damaged or cut off"
            try node.files.write(String(sound.prefix(300)), to: "node-1.pem")
            try await waitFor("the reason") {
                await node.kraft.cluster.health().reasons.contains { $0.contains(cause) }
            }
            let health = await node.kraft.cluster.health()
            #expect(health.verdict == .degraded)
            let findings = try await node.kraft.cluster.explain().findings
            let texts: [String] = findings.filter { $0.code == .certificate }.map { $0.text }
            #expect(texts.joined().contains(cause))
            try node.files.write(sound, to: "node-1.pem")
            try await waitFor("no reason") {
                await node.kraft.cluster.health().reasons.allSatisfy { !$0.contains(cause) }
            }
        }
    }

    @Test func `connections without TLS are counted by port, in all and while they are open`()
        async throws
    {
        try await SecuredNode.with { node in
            let token = try node.files.adminToken
            func waitForMetrics(_ lines: [String]) async throws {
                try await waitFor("\(lines)") {
                    let text = try await node.send("GET /metrics", as: token).text
                    return lines.allSatisfy { text.contains("kraft_plain_connections_\($0)\n") }
                }
            }
            let loop = try EventLoop()
            try loop.start()
            let (client, port) = (PlainClient(), node.redisPort)
            loop.execute {
                _ = try? TCPConnection.connect(
                    loop, to: .init(host: "127.0.0.1", port: port), tag: 0, delegate: client)
            }
            do {
                defer { loop.stop() }
                try await waitForMetrics([
                    #"total{port="redis"} 1"#, #"open{port="redis"} 1"#, #"total{port="http"} 0"#,
                ])
            }
            try await waitForMetrics([#"total{port="redis"} 1"#, #"open{port="redis"} 0"#])
        }
    }
}

/// Sends one Redis command, and stays connected.
private final class PlainClient: TCPConnectionDelegate, Sendable {
    func connected(_ connection: TCPConnection) {
        Array("PING\r\n".utf8).withUnsafeBytes { connection.send($0) }
    }

    func received(_ connection: TCPConnection, _ bytes: UnsafeRawBufferPointer) {}
    func wrote(_ connection: TCPConnection, _ owner: AnyObject) {}
    func closed(_ connection: TCPConnection, _ error: LoopError) {}
}
