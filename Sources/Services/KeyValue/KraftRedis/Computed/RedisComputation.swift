import KraftBase
import KraftKeyValue
import RaftCore

/// Commands whose writes depend on what they read: a script, `RENAME`, `COPY`, or a whole `EXEC`
/// that contains such a command.
///
/// The commands run on copies of their keys. Their writes then commit as one transaction, on the
/// condition that none of these keys has changed. An attempt that needs a key without a copy is
/// abandoned, and repeated once the key is copied. So replicas see only ordinary edits, and keys are
/// locked while a script runs only after conflicts: see `RedisComputing`.
package struct RedisComputation: Sendable {
    /// A command to run, or the finished answer to a command that needs no keys.
    enum Item: Sendable {
        /// The command's keys already have their database's prefix, unless it is a script.
        case command(RedisCommand, [[UInt8]], database: Int)
        case answer([UInt8])
    }

    /// A key's state when it was read. `fingerprint` is a hash of its version and expiry, by which
    /// the commit detects a change.
    struct Copy: Sendable {
        var fingerprint: LogIndex
        var value: [UInt8]?
        /// For `Expiry.at`, so it may have `KeyValueStore.carriedFlag`.
        var expiry: GroupTime?
    }

    /// The result of one attempt.
    package struct Outcome: Sendable {
        /// The keys that had no copy. If there are any, the attempt must be repeated.
        var missing: [[UInt8]] = []
        /// The listing whose keys weren't known. If there is one, the attempt must be repeated.
        var missingListing: RedisListing?
        var answer: [UInt8] = []
        /// The writes and their conditions. `answer` is valid only if this commits.
        var transaction = Transaction()
    }

    /// The error for a computation that has run out of time.
    package static let tooLate =
        "TRYAGAIN there was no time to finish: its keys change all the time, or scripts take too long"

    var items: [Item]
    var isExec = false
    /// The limit on the values read, and on the answer. The writes may be four times as large.
    var limitBytes = RedisRun.replyLimitBytes
    var watched: [Transaction.Condition] = []
    /// The version of the Redis protocol.
    var version: Int
    var time: GroupTime
    /// Seeds `math.random`. All attempts draw the same numbers, because a script that picks a key
    /// at random would otherwise lack another copy in each attempt.
    var seed: UInt64 = 0
    var copies: [[UInt8]: Copy] = [:]  // ordered: looked up only
    var listings: [RedisListing.Found] = []

    /// The keys that the commands are sure or likely to use. They are copied first.
    var namedKeys: [[UInt8]] {
        var keys = watched.map(\.key.bytes)
        for case .command(let command, let words, let database) in items {
            if command == .eval || command == .evalsha {
                let count = (try? RedisComputation.keyCount(ofScript: words)) ?? 0
                keys += words[3..<3 + count].map { KeyDatabase.prefix(of: database) + $0 }
            } else {
                // The target of `COPY` may be in another database, so only its source is known.
                keys += command == .copy ? [words[1]] : command.keys(in: words)
            }
        }
        return keys.filter { KeyBytes($0) != nil }
    }

    static func keyCount(ofScript words: [[UInt8]]) throws(RedisProblem) -> Int {
        guard let count = words[2].withUnsafeBytes(RedisNumber.parse) else { throw .notANumber }
        guard count >= 0 else { throw RedisProblem("ERR Number of keys can't be negative") }
        guard count <= words.count - 3 else {
            throw RedisProblem("ERR Number of keys can't be greater than number of args")
        }
        return Int(count)
    }

    /// Makes one attempt on the copies. May be called on any thread.
    ///
    /// - Parameter hasTime: Is asked before each command, because a script may take a second.
    package func run(with interpreter: some RedisInterpreter, hasTime: () -> Bool = { true })
        -> Outcome
    {
        var out = RedisWriter()
        out.version = version
        guard watched.allSatisfy({ copies[$0.key.bytes]?.fingerprint == $0.version }) else {
            out.nullArray()
            return Outcome(answer: out.bytes)
        }
        var scratch = RedisScratch(copies, time: time)
        (scratch.limitBytes, scratch.listings) = (limitBytes, listings)
        _ = scratch.use(watched.map(\.key.bytes))
        if isExec { out.array(items.count) }
        for (index, item) in items.enumerated() {
            scratch.seed = StateEncoder.mix(seed &+ UInt64(index))
            guard hasTime() else { return Outcome(RedisComputation.tooLate) }
            switch item {
            case .answer(let bytes): out.bytes += bytes
            case .command(let command, let words, let database):
                do throws(RedisProblem) {
                    try scratch.perform(command, words, database: database, interpreter, &out)
                } catch {
                    out.error(error.text)
                }
            }
            if let listing = scratch.missingListing { return Outcome(missingListing: listing) }
            guard scratch.missing.isEmpty else {
                return Outcome(missing: keysToCopy(for: scratch.missing))
            }
            guard out.bytes.count <= limitBytes else {
                return Outcome(RedisProblem.tooLongValues.text)
            }
        }
        return Outcome(answer: out.bytes, transaction: scratch.transaction)
    }

    /// The missing keys, and all that were listed with them. A loop over a listing would otherwise
    /// take an attempt for each key.
    private func keysToCopy(for missing: [[UInt8]]) -> [[UInt8]] {
        guard !listings.isEmpty else { return missing }
        let wanted: Set<[UInt8]> = Set(missing)  // ordered: looked up only
        let listed: [[UInt8]] = listings.flatMap {
            $0.keys.contains(where: wanted.contains) ? $0.keys : []
        }
        return missing + listed.filter { copies[$0] == nil }
    }
}

extension RedisComputation.Outcome {
    fileprivate init(_ error: String) {
        var out = RedisWriter()
        out.error(error)
        self.init(answer: out.bytes)
    }
}

extension RedisCommand {
    /// The keys among a command's words. The number of words must be valid for the command.
    func keys(in words: [[UInt8]]) -> [[UInt8]] {
        guard keys.first > 0 else { return [] }
        let end = keys.last < 0 ? words.count : min(words.count, keys.last + 1)
        return stride(from: keys.first, to: end, by: keys.step).map { words[$0] }
    }
}
