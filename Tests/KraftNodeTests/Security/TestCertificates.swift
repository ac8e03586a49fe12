import Foundation
import KraftHarness
import KraftTLS
import Logging
import Synchronization
import Testing

@testable import kraft_node

/// A folder of certificates: those of `cert create`, and others as `openssl` writes them.
struct TestCertificates {
    let folder: String

    init(in folder: String, nodes: String = "1,2,3", _ flags: [String] = []) throws {
        self.folder = folder
        try CertCommand.Create.parse(["--to", folder, "--nodes", nodes] + flags).run()
    }

    subscript(name: String) -> String { "\(folder)/\(name)" }

    func text(_ name: String) throws -> String {
        try String(contentsOfFile: self[name], encoding: .utf8)
    }

    func write(_ text: String, to name: String) throws {
        try text.write(toFile: self[name], atomically: true, encoding: .utf8)
    }

    var adminToken: String {
        get throws { try text("admin-token").trimmingCharacters(in: .newlines) }
    }

    func node(
        _ name: String, trusting authorities: String? = nil, logger: Logger = Logger(label: "test")
    ) throws -> TLSCertificates {
        try .node(
            certificate: self["\(name).pem"], key: self["\(name)-key.pem"],
            authorities: authorities ?? self["ca.pem"], logger: logger)
    }

    func client() throws -> TLSCertificates { try .client(authorities: self["ca.pem"]) }

    func flags(_ id: Int) -> [String] {
        [
            "--tls-cert", self["node-\(id).pem"], "--tls-key", self["node-\(id)-key.pem"],
            "--tls-ca", self["ca.pem"], "--admin-token-file", self["admin-token"],
        ]
    }

    /// Lets `openssl` issue `NAME.pem`.
    func issue(
        _ name: String, by issuer: String = "ca", days: Int = 100, isRSA: Bool = false,
        _ extensions: String
    ) async throws {
        try write(extensions, to: "extensions")
        let key = isRSA ? "rsa:2048" : "ec -pkeyopt ec_paramgen_curve:P-256"
        let result = try await shell(
            """
            cd '\(folder)' && openssl req -new -nodes -newkey \(key) -keyout \(name)-key.pem \
            -subj /CN=\(name) | openssl x509 -req -CA \(issuer).pem -CAkey \(issuer)-key.pem \
            -days \(days) -extfile extensions -out \(name).pem
            """)
        try #require(result.status == 0, "\(result.text)")
    }
}

/// Runs a line of the shell without input. The text has both of its outputs.
func shell(_ line: String) async throws -> (status: Int32, text: String) {
    let result = try await TestCluster.command(
        ["-c", "exec </dev/null 2>&1; " + line], of: "/bin/sh")
    return (result.status, result.output)
}

/// Keeps what is logged.
final class LogLines: Sendable {
    private struct Handler: LogHandler {
        let lines: LogLines
        var metadata: Logger.Metadata = [:]
        var logLevel = Logger.Level.trace

        subscript(metadataKey key: String) -> Logger.Metadata.Value? {
            get { metadata[key] }
            set { metadata[key] = newValue }
        }

        func log(event: LogEvent) {
            let fields = (event.metadata ?? [:]).map { "\($0.key)=\($0.value)" }.sorted()
            lines.lines.withLock {
                $0.append((["\(event.message)"] + fields).joined(separator: " "))
            }
        }
    }

    private let lines = Mutex([String]())

    var logger: Logger { Logger(label: "test") { _ in Handler(lines: self) } }

    func all(with text: String) -> [String] { lines.withLock { $0.filter { $0.contains(text) } } }
}
