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
    private var latest: [String: (failure: DialFailure, at: Instant)] = [:]
    private var logged: (lines: Set<String>, until: Instant) = ([], .zero)

    mutating func began(_ connection: ConnectionID, to address: String) {
        addresses[connection] = address
    }

    mutating func ended(_ connection: ConnectionID) { addresses[connection] = nil }

    /// Records a failure and returns the address; nil if this node hasn't dialled the connection.
    mutating func failed(
        _ connection: ConnectionID, _ reason: String, isRefusal: Bool = false,
        ownRefusal: NodeRefusal? = nil, at now: Instant
    ) -> String? {
        guard let address = addresses[connection] else { return nil }
        latest = latest.filter { now < $0.value.at + Dials.retention }
        let failure = DialFailure(
            address: address, reason: reason, isRefusal: isRefusal, ownRefusal: ownRefusal)
        latest[address] = (failure, now)
        return address
    }

    /// Forgets all failures, because a peer has connected. An address that still fails is recorded
    /// again at its next dial.
    mutating func succeeded() { latest = [:] }

    func failures(at now: Instant) -> [DialFailure] {
        latest.filter { now < $0.value.at + Dials.retention }.sorted { $0.key < $1.key }
            .map(\.value.failure)
    }

    mutating func mayLog(_ line: String, at now: Instant) -> Bool {
        if now >= logged.until { logged = ([], now + Dials.logPause) }
        return logged.lines.count < Dials.lineLimit && logged.lines.insert(line).inserted
    }
}
