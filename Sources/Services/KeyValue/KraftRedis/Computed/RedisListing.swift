import KraftBase
import KraftKeyValue
import RaftCore

/// The keys that a script asks for with `KEYS` or `SCAN`. A `RedisWalk` finds all of them between two
/// attempts of the script. A script claims `claimedKey` before it lists, and its writes need and revoke
/// that claim. So scripts with the same pattern see each other's writes: see decision 75.
///
/// `SCAN` returns the keys in the order of their hashes, and its cursor has the next hash. So a cursor
/// stays valid while keys come and go, also in a later script on another node.
struct RedisListing: Equatable, Sendable {
    /// A listing and its keys, which have their database's prefix.
    typealias Found = (listing: RedisListing, keys: [[UInt8]])

    static let reservedKey: String =
        "ERR conflict keys that begin with 'kraft.listing:' are reserved for scripts that list keys"

    /// The limit of the listings in one computation.
    static let countLimit: Int = 16
    /// The limit of the keys in one listing.
    static let keyLimit: Int = 10_000
    static let tooManyKeys: String =
        "ERR too_large a script may list \(keyLimit) keys with one pattern. Call SCAN from the client"

    /// A lower `COUNT` is raised to this, because each page costs a pass over all listed keys.
    private static let pageMinimum: Int = 1_000
    /// Bounds one pass of a pattern over a script's keys, which its time limit can't interrupt.
    private static let effortLimit: Int = 16 << 20
    /// The upper half of each cursor. It tells them from almost all cursors of `RedisWalk`, and keeps
    /// them within the 14 digits that Lua prints.
    private static let cursorMark: UInt64 = 0x5A5A

    let pattern: [UInt8]
    let database: Int

    /// This key never gets a value.
    var claimedKey: [UInt8] {
        KeyDatabase.prefix(of: database) + Array("kraft.listing:".utf8) + pattern
    }

    func walk(_ groups: RedisGroups) throws(RedisProblem) -> RedisWalk {
        try RedisWalk(.keys, RedisReader([[], pattern]), groups, database: database)
    }

    /// The matching keys of a scratch store.
    func keys(in store: borrowing KeyValueStore) throws(RedisProblem) -> [[UInt8]] {
        let glob: GlobPattern = GlobPattern(KeyDatabase.prefix(of: database) + pattern)
        var (keys, effort): ([[UInt8]], Int) = ([], 0)
        _ = store.walkKeys(from: 0) { key in
            if KeyDatabase.number(of: key) == database, glob.matches(key, effort: &effort) {
                keys.append(Array(key))
            }
            return effort < RedisListing.effortLimit
        }
        guard effort < RedisListing.effortLimit else {
            throw RedisProblem("ERR overloaded the pattern takes too long to match")
        }
        return keys
    }

    /// Writes the answer to `KEYS` or `SCAN`, given all matching keys.
    func write(_ keys: [[UInt8]], _ options: RedisWalk.Options, to out: inout RedisWriter)
        throws(RedisProblem)
    {
        guard options.cursor == 0 || options.cursor >> 32 == RedisListing.cursorMark else {
            throw RedisProblem("ERR invalid cursor: in a script, it must come from a script's SCAN")
        }
        var page: [(cursor: UInt64, key: [UInt8])] = keys.map { (RedisListing.cursor(of: $0), $0) }
        page.removeAll { options.isOfOtherType || $0.cursor < options.cursor }
        page.sort { $0.cursor < $1.cursor }
        if let count = options.count.map({ max($0, RedisListing.pageMinimum) }) {
            // Keys with the same hash stay on one page.
            let end: Int? = page.dropFirst(count).firstIndex { $0.cursor > page[count - 1].cursor }
            out.array(2)
            out.bulk("\(end.map { page[$0].cursor } ?? 0)")
            if let end { page.removeSubrange(end...) }
        }
        let prefixSize: Int = KeyDatabase.prefix(of: database).count
        out.bulks(page.map { Array($0.key[prefixSize...]) })
    }

    private static func cursor(of key: [UInt8]) -> UInt64 {
        let hash: UInt64 = key.reduce(0) { StateEncoder.mix($0 ^ UInt64($1)) }
        return cursorMark << 32 | hash >> 32
    }
}
