import KraftBase
import KraftLoop
import Logging
import Synchronization

/// What stands behind a `TLSCertificates`. It watches the certificate files, and gives each
/// connection a cipher with their current content. It also logs failed handshakes, and counts the
/// connections without TLS on ports where TLS is optional. Thread-safe.
final class TLSSource: CipherSource {
    /// The most failures that are logged in a period, for clients and for nodes each. The same
    /// reason is logged once.
    private static let logLimit = 5
    private static let logPeriod = Duration.seconds(10)

    private struct Failures {
        var count: UInt64 = 0
        var logged: Set<String> = []
        var periodEnd = ContinuousClock.now
    }

    private let files: WatchedFiles<TLSContext>
    private let logger: Logger
    private let failures = Mutex(Failures())
    /// By the name of the port.
    private let plain = Mutex([String: PlainConnections]())

    /// - Parameter paths: The CAs, then a node's certificate and its key. See `TLSContext`.
    init(paths: [String], logger: Logger) throws(KraftError) {
        self.logger = logger
        files = try WatchedFiles(paths, logger: logger) { files, earlier throws(KraftError) in
            try TLSContext(files, replacing: earlier)
        }
    }

    var term: CertificateTerm? { files.value.term }
    var hosts: [String] { files.value.hosts }
    var authorities: String { files.value.authorities }
    var fault: String? { files.fault }
    var failedHandshakeCount: UInt64 { failures.withLock { $0.count } }

    func makeCipher(_ role: TLSRole) -> any Cipher { OpenSSLCipher(files, role) }

    func plainConnections(on port: String) -> PlainConnections {
        plain.withLock { $0[port] ?? PlainConnections() }
    }

    func plainConnectionOpened(on port: String) {
        plain.withLock { counts in
            counts[port, default: PlainConnections()].total += 1
            counts[port, default: PlainConnections()].open += 1
        }
    }

    func plainConnectionClosed(on port: String) {
        plain.withLock { $0[port, default: PlainConnections()].open -= 1 }
    }

    func distrusted(_ address: String, _ reason: String, isRenewing: Bool) {
        let metadata: Logger.Metadata = ["address": "\(address)", "reason": "\(reason)"]
        if isRenewing {
            logger.notice(
                "a connected node is asked for its current certificate", metadata: metadata)
        } else {
            logger.warning(
                "a connection with a node was closed: its certificate is no longer trusted",
                metadata: metadata)
        }
    }

    func handshakeFailed(_ role: TLSRole, with address: String, _ reason: String) {
        // A client's caller gets the reason as an error.
        if case .client = role { return }
        let party = role == .server ? "client" : "node"
        let count = failures.withLock { failures -> UInt64? in
            failures.count += 1
            if failures.periodEnd <= .now {
                (failures.logged, failures.periodEnd) = ([], .now + TLSSource.logPeriod)
            }
            // Count separately, so that clients' failures can't crowd out those of nodes.
            let isFull = failures.logged.count { $0.hasPrefix(party) } >= TLSSource.logLimit
            return !isFull && failures.logged.insert(party + reason).inserted ? failures.count : nil
        }
        guard let count else { return }
        let message: Logger.Message = "a TLS handshake with a \(party) failed"
        let metadata: Logger.Metadata = [
            "address": "\(address)", "reason": "\(reason)", "failures": "\(count)",
        ]
        guard logger.handler is StreamLogHandler else {
            return logger.warning(message, metadata: metadata)
        }
        // This runs on a loop, and swift-log's default handler blocks if its output isn't read.
        LogQueue.shared.add(byteCount: 1_024) { [logger] _ in
            logger.warning(message, metadata: metadata)
        }
    }
}
