import KraftBase
import KraftLoop
import Logging
import Synchronization

/// Makes ciphers with the certificates that are in force, and logs failed handshakes.
final class TLSSource: CipherSource {
    /// At most so many failures are logged in a period, each kind once.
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

    /// - `paths`: see `TLSContext`.
    init(paths: [String], logger: Logger) throws(KraftError) {
        self.logger = logger
        files = try WatchedFiles(paths, logger: logger) { files, earlier throws(KraftError) in
            try TLSContext(files, replacing: earlier)
        }
    }

    var term: CertificateTerm? { files.value.term }
    var failedHandshakeCount: UInt64 { failures.withLock { $0.count } }

    func makeCipher(_ role: TLSRole) -> any Cipher { OpenSSLCipher(files.value, role) }

    func handshakeFailed(_ role: TLSRole, with address: String, _ reason: String) {
        // A client's caller gets the reason as an error.
        if case .client = role { return }
        let party = role == .server ? "client" : "node"
        let count = failures.withLock { failures -> UInt64? in
            failures.count += 1
            if failures.periodEnd <= .now {
                (failures.logged, failures.periodEnd) = ([], .now + TLSSource.logPeriod)
            }
            // Clients can't use up the lines of nodes.
            let isFull = failures.logged.count { $0.hasPrefix(party) } >= TLSSource.logLimit
            return !isFull && failures.logged.insert(party + reason).inserted ? failures.count : nil
        }
        guard let count else { return }
        logger.warning(
            "a TLS handshake with a \(party) failed",
            metadata: ["address": "\(address)", "reason": "\(reason)", "failures": "\(count)"])
    }
}
