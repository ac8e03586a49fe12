/// Remembers why dialling has failed, and rate-limits the log lines about that and other connection
/// errors.
///
/// The `NodeDriver` reports each dial and its outcome here. The recent failures appear in
/// `NodeStatus.dialFailures`, so that an operator can see why a peer is missing.
struct Dials {
    /// How long a failure is remembered. Dials are retried sooner, so an older failure is over.
    private static let retention = Nanoseconds.seconds(20)
    /// The same line is logged at most once in this time.
    private static let logPause = Nanoseconds.seconds(30)
    /// The limit of different lines in one pause.
    private static let lineLimit = 256

    private var addresses: [ConnectionID: String] = [:]
    private var reasons: [String: (text: String, isRefusal: Bool, at: Instant)] = [:]
    private var logged: (lines: Set<String>, until: Instant) = ([], .zero)

    mutating func began(_ connection: ConnectionID, to address: String) {
        addresses[connection] = address
    }

    mutating func ended(_ connection: ConnectionID) { addresses[connection] = nil }

    /// Records a failure and returns the address; nil if this node hasn't dialled the connection.
    mutating func failed(
        _ connection: ConnectionID, _ reason: String, isRefusal: Bool = false, at now: Instant
    ) -> String? {
        guard let address = addresses[connection] else { return nil }
        reasons = reasons.filter { now < $0.value.at + Dials.retention }
        reasons[address] = (reason, isRefusal, now)
        return address
    }

    /// Forgets all failures, because a peer has connected. An address that still fails is recorded
    /// again at its next dial.
    mutating func succeeded() { reasons = [:] }

    func failures(at now: Instant) -> [DialFailure] {
        reasons.filter { now < $0.value.at + Dials.retention }.sorted { $0.key < $1.key }
            .map {
                DialFailure(address: $0.key, reason: $0.value.text, isRefusal: $0.value.isRefusal)
            }
    }

    mutating func mayLog(_ line: String, at now: Instant) -> Bool {
        if now >= logged.until { logged = ([], now + Dials.logPause) }
        return logged.lines.count < Dials.lineLimit && logged.lines.insert(line).inserted
    }
}
