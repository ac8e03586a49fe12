import Foundation
import KraftHTTPClient
import KraftHarness
import KraftMultiRaft
import KraftServer
import KraftSettings
import Logging
import Testing

@testable import kraft_node

@Suite(.hangLimit) struct ClosedPortTests {
    /// No machine has the first address, so a port that passes the check fails to listen instead.
    private static let hosts = ["192.0.2.1": true, "127.0.0.1": false, "localhost": false]

    private static let securities: [[String]] = [[], ["tls"], ["tls", "tls-optional"]].flatMap {
        tls in
        [[], ["tokens"], ["tokens", "auth-optional"]].flatMap { tokens in
            [tls + tokens, tls + tokens + ["insecure"]]
        }
    }

    private func isRefused(_ port: String, beyondLoopback: Bool, _ security: [String]) -> Bool {
        beyondLoopback && !security.contains("insecure")
            && !security.contains(port == "peer" ? "tls" : "tokens")
    }

    private func namesRemedies(_ error: (any Error)?, _ port: String) -> Bool {
        guard let error = error as? KraftError, error.code == .configuration else { return false }
        return [
            "the \(port) port", "--insecure", port == "peer" ? "--tls-cert" : "--admin-token-file",
        ]
        .allSatisfy(error.message.contains)
    }

    @Test func `kraft-node opens a port beyond loopback only if it is protected, or meant`() throws
    {
        let remains = try Remains("kraft-closed")
        defer { remains.end() }
        let files = try TestCertificates(in: remains.folder + "/certs", nodes: "1")
        let flags: [String: [String]] = [
            "tls": Array(files.flags(1).prefix(6)), "tokens": Array(files.flags(1).suffix(2)),
            "tls-optional": ["--tls-optional", "peer,http,redis"],
            "auth-optional": ["--auth-optional"], "insecure": ["--insecure"],
        ]
        let hosts = Self.hosts.merging(["": true, "0.0.0.0": true, "[::1]": false]) { $1 }
        for (port, flag) in ["peer": "--listen", "http": "--http", "redis": "--redis"] {
            for (host, isBeyond) in hosts {
                for security in Self.securities {
                    let settings = try RunCommand.parse(
                        [
                            flag, "\(host):9", "--advertise", "a:9", "--data-dir",
                            remains.folder + "/d",
                        ]
                            + security.flatMap { flags[$0] ?? [] }
                    ).settings(environment: [:])
                    var configuration = KraftConfiguration(node: 1, dataDirectory: "d", listen: "")
                    _ = try settings.security.apply(to: &configuration)
                    let check = PortCheck(settings: settings, logger: configuration.logger)
                    let result = Result { try check.checkProtection(by: configuration) }
                    var failure: (any Error)?
                    if case .failure(let error) = result { failure = error }
                    #expect(
                        isRefused(port, beyondLoopback: isBeyond, security)
                            ? namesRemedies(failure, port) : failure == nil,
                        "\(port) at \(host) with \(security)")
                }
            }
        }
    }

    @Test(arguments: ["peer", "client", "http", "own"])
    func `the library has the same rule for each port`(port: String) async throws {
        let remains = try Remains("kraft-closed")
        defer { remains.end() }
        let files = try TestCertificates(in: remains.folder + "/certs", nodes: "1")
        for security in Self.securities {
            let (far, near) = ("192.0.2.1:9", "127.0.0.1:0")
            var configuration = KraftConfiguration(
                node: 1, dataDirectory: remains.folder + "/data",
                listen: port == "peer" ? far : near)
            configuration.logger.logLevel = .critical
            configuration.log.segmentSizeBytes = 8 << 20
            configuration.clientListen = port == "client" ? far : nil
            configuration.tls = security.contains("tls") ? try files.node("node-1") : nil
            configuration.tlsOptional = security.contains("tls-optional") ? [port] : []
            if security.contains("tokens") {
                configuration.gate = AccessGate(isOptional: security.contains("auth-optional")) {
                    _ in
                    nil
                }
            }
            configuration.isInsecure = security.contains("insecure")
            let kraft = try KraftMultiRaft(configuration)
            var failure: (any Error)?
            do {
                try await kraft.start()
                if port == "http" { try await KraftServer(kraft, http: far).run() }
                if port == "own" {
                    _ = try await KraftServer(kraft, http: near).listen(on: far, named: port) { _ in
                        SilentHandler()
                    }
                }
            } catch { failure = error }
            await kraft.shutdown()
            #expect(
                namesRemedies(failure, port) == isRefused(port, beyondLoopback: true, security),
                "\(security): \(String(describing: failure))")
        }
    }

    @Test func `an empty or misspelled security setting is an error`() throws {
        func isRefused(_ name: String, _ value: String) -> Bool {
            (try? RunCommand.parse([]).settings(environment: [name: value])) == nil
        }
        for name in ["TLS_CERT", "TLS_KEY", "TLS_CA", "ADMIN_TOKEN_FILE", "ALLOW_HOSTS"] {
            for value in ["", " ", "null"] { #expect(isRefused("KRAFT_" + name, value), "\(name)") }
        }
        for name in [
            "ADMIN_TOKEN", "ADMIN_TOKENS_FILE", "TOKEN_FILE", "ADMN_TOKEN_FILE", "AUTH_TOKEN",
            "TLS",
            "TLS_CERT_FILE", "TLS_CERTIFICATE", "SSL_KEY", "TSL_CA", "ALLOW_HOST", "ADMINTOKEN",
            "PASSWORD",
        ] { #expect(isRefused("KRAFT_" + name, "x"), "\(name)") }
        for name in [
            "TOKEN", "LOCK_TOKEN", "URL", "PORT", "TLS_SERVICE_HOST", "TOKENS_PORT_80_TCP", "PEER",
            "COMMIT",
        ] { #expect(!isRefused("KRAFT_" + name, "x"), "\(name)") }
    }

    @Test func `such a variable may stand beside the true setting`() throws {
        let environment = ["KRAFT_ADMIN_TOKEN": "x", "KRAFT_ADMIN_TOKEN_FILE": "f"]
        #expect(try RunCommand.parse([]).settings(environment: environment).warnings.count == 1)
    }

    @Test func `no answer may be cached, and a port without tokens knows its names`() async throws {
        try await SecuredNode.with(isOptional: true) { node in
            _ = try await node.send("PUT /v1/kv/a 1", as: nil)
            for path in [
                "/v1/kv/a", "/v1/kv/none", "/v1/kv", "/v1/tokens", "/collections", "/readyz",
                "/metrics",
                "/", "/nothing", "/v1/groups/kv-0/backup",
            ] {
                let answer = try await node.send("GET \(path)", as: try node.files.adminToken)
                let rules = answer.headers.all.filter { $0.name.lowercased() == "cache-control" }
                #expect(rules.map(\.value) == ["no-store"], "\(path)")
            }
            for (host, status) in ["news.example": 403, "kraft": 200, "localhost:1": 200] {
                var request = HTTPClientRequest(.get, "http://\(node.http)/v1/kv/a")
                request.host = host
                let answer = try await HTTPClient.shared.send(request, timeout: HangLimit.step)
                #expect(answer.status == status, "\(host)")
            }
        }
    }
}

private final class SilentHandler: PortHandler {
    func accept(_ socket: PortSocket) -> any PortClient { preconditionFailure("it doesn't listen") }
    func turnEnds() {}
    func sweep() -> Bool { false }
    func stop() {}
    var isOwing: Bool { false }
}
