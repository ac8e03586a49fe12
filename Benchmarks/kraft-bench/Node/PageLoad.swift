/// The keyspaces of `routers`, `cache` and `read-replica`. All have the same keys and values.
enum PageStore: String, Codable, Sendable {
    /// One keyspace for each router.
    case ranges, hash, prefix
    case consistentHash = "consistent-hash"
    case hashedFunction = "hashed-function"
    case orderedFunction = "ordered-function"
    /// The embedded cache. It has the router of `hash`.
    case cache
    /// One group each, without and with a read replica on the far node.
    case unreplicated, replicated

    var groups: [String] {
        let count: Int = self == .unreplicated || self == .replicated ? 1 : PageLoad.groupCount
        return (1...count).map { "\(rawValue).\($0)" }
    }
}

/// A closed loop of calls on a `PageStore`.
struct PageLoad: Codable, Sendable {
    enum Call: Codable, Sendable { case put, leaseGet, localGet, boundedGet }

    /// Readers of changes that run beside the load.
    enum Readers: Codable, Sendable {
        /// Each follows all keys, and stops reading after its first changes.
        case stalled(count: Int)
        /// Each waits for a key of its own that nobody writes.
        case idle(count: Int)
    }

    /// At most 10, because a key's first digit names its range.
    static let groupCount: Int = 8
    static let valueSizeBytes: Int = 128
    /// Every router spreads these keys evenly over its groups.
    static let keys: [String] = (0..<8_000).map { "\($0 % groupCount)/\($0):page" }

    var store: PageStore
    var call: Call = .put
    var tasks: Int
    /// How long each task waits between two calls.
    var pause: Duration?
    var readers: Readers?

    static func key(_ sequence: UInt64) -> String {
        keys[Int(Checksum.mix(sequence) % UInt64(keys.count))]
    }
}
