import KraftBase
import KraftKeyValue

/// The Raft groups that own keys, for Redis commands that visit all of them.
package struct RedisGroups: Equatable, Sendable {
    /// Their numbers, as returned by the `route` of `RedisServerStream.next`.
    package var numbers: [Int]
    /// A hash that almost certainly changes when keys move to another group. Nodes with the same
    /// routing have the same mark.
    package var mark: UInt64

    package init(numbers: [Int], mark: UInt64) { (self.numbers, self.mark) = (numbers, mark) }
}

/// `SCAN` or `KEYS`: visits the keys of one group after the other, in small steps, so that no step
/// holds up the node. Each step is one read of one group: the walk builds its `request`, the
/// group's store executes it, and `take` collects the keys.
///
/// A position is the number of a record in one replica's table. It is valid only for that table's
/// layout, which differs between replicas and changes when the table is rebuilt. With another
/// layout, the walk starts that group again.
///
/// If keys move to other groups meanwhile, some might be missed. So the whole walk begins again.
final class RedisWalk {
    /// How many keys a step visits.
    private static let stepLimit = 4_096
    /// `SCAN` takes at most this many steps, even if it has found nothing.
    private static let scanStepLimit = 16
    static let answerLimitBytes = 64 << 20

    /// How many keys `SCAN` should visit. Nil for `KEYS`, which visits all.
    private let wanted: Int?
    private let pattern: [UInt8]
    /// The keys of other databases are left out, and this one's prefix is removed.
    private let database: Int
    private var groups: RedisGroups
    /// Whether some keys may be hidden from the client. The pattern is then matched here, against
    /// the visible keys only. Otherwise the point where a step ends would reveal hidden keys.
    var isFiltered = false

    /// The index of the current group in `groups`.
    private var groupIndex = 0
    /// The next position in the group, and the layout in which it is valid.
    private var position: UInt32 = 0
    private var layout: UInt32 = 0

    private var steps = 0
    private var seen = 0
    private var found = RedisWriter()
    private(set) var foundCount = 0
    /// Lower on a node with little memory.
    var answerLimitBytes = RedisWalk.answerLimitBytes
    var heldBytes: Int { found.bytes.count }
    /// The size and number of keys found before this group.
    private var earlier = (bytes: 0, count: 0)
    private var restartCount = 0
    /// Why the last step has failed, although the next one may not.
    private var lastFailure: String?
    private var error: String?

    init(
        _ command: RedisCommand, _ reader: borrowing RedisReader, _ groups: RedisGroups,
        database: Int = 0
    ) throws(RedisProblem) {
        (self.groups, self.database) = (groups, database)
        let options: Options = try Options(command, reader)
        (wanted, pattern) = (options.count, options.pattern)
        guard groups.numbers.count <= RedisWalk.groupLimit else {
            throw RedisProblem("ERR not_implemented for more than \(RedisWalk.groupLimit) groups")
        }
        resume(options.cursor)
        if options.isOfOtherType { groupIndex = groups.numbers.count }
    }

    // MARK: The client's cursor

    /// Beside the layout, the cursor contains this many bits of `RedisGroups.mark`, to detect that
    /// keys have moved.
    private static let markBits: UInt64 = 10
    private static let markMask: UInt64 = 1 << markBits - 1
    /// With more groups, the cursor would hardly fit into 63 bits.
    private static let groupLimit = 4_096

    /// Where to continue, as one number; 0 at the end. Small, because some clients can't represent
    /// 64 bits. Nil if it has too many bits, because there are many groups, and very many keys in
    /// one.
    private var cursor: UInt64? {
        guard groupIndex < groups.numbers.count else { return 0 }
        let position = UInt64(position) << StoreReads.layoutBits | UInt64(layout)
        let number = position * UInt64(groups.numbers.count) + UInt64(groupIndex)
        guard number >> (63 - RedisWalk.markBits) == 0 else { return nil }
        return number << RedisWalk.markBits | groups.mark & RedisWalk.markMask
    }

    /// Continues at a client's cursor. If keys have moved since, the walk stays at its beginning.
    private func resume(_ cursor: UInt64) {
        guard cursor & RedisWalk.markMask == groups.mark & RedisWalk.markMask,
            !groups.numbers.isEmpty
        else { return }
        let (step, groupIndex) = (cursor >> RedisWalk.markBits).quotientAndRemainder(
            dividingBy: UInt64(groups.numbers.count))
        guard let position = UInt32(exactly: step >> StoreReads.layoutBits) else { return }
        (self.groupIndex, self.position) = (Int(groupIndex), position)
        layout = UInt32(truncatingIfNeeded: step) & StoreReads.layoutMask
    }

    // MARK: Steps

    var isOver: Bool {
        if error != nil || groupIndex == groups.numbers.count { return true }
        guard let wanted else { return false }
        return seen >= wanted || steps == RedisWalk.scanStepLimit
    }

    /// Call this before each step, with the groups as they are known now. Begins again if keys have
    /// moved.
    func checkRouting(_ newGroups: RedisGroups) {
        // The groups may get other numbers even if no keys move.
        defer { groups = newGroups }
        guard newGroups.mark != groups.mark else {
            if let lastFailure { fail(lastFailure) }
            return
        }
        (groupIndex, position, layout) = (0, 0, 0)
        (steps, seen, foundCount) = (0, 0, 0)
        earlier = (0, 0)
        found.bytes.removeAll()
        lastFailure = nil
        restartCount += 1
        if restartCount > RedisServerStream.restartLimit { fail(RedisServerStream.movingKeys) }
    }

    /// The number of the group that the next step visits.
    var group: Int { groups.numbers[groupIndex] }

    /// The request for the next step in `group`.
    var request: [UInt8] {
        var writer = ByteWriter(capacity: 12 + pattern.count)
        writer.write(layout)
        writer.write(position)
        writer.write(UInt32(min(RedisWalk.stepLimit, (wanted ?? .max) - seen)))
        writer.write(
            raw: KeyDatabase.prefix(of: database) + (isFiltered ? Array("*".utf8) : pattern))
        return writer.bytes
    }

    /// Collects the keys in a step's reply, and moves the position on.
    ///
    /// - `shows`: whether the client may see a key.
    func take(
        _ reply: UnsafeRawBufferPointer, shows: (UnsafeRawBufferPointer) -> Bool = { _ in true }
    ) {
        var reader = ByteReader(reply)
        do throws(ByteReader.Malformed) {
            try readStep(&reader, shows)
        } catch {
            fail(RedisProblem.malformedReply.text)
        }
    }

    private func readStep(
        _ reader: inout ByteReader, _ shows: (UnsafeRawBufferPointer) -> Bool
    ) throws(ByteReader.Malformed) {
        func number() throws(ByteReader.Malformed) -> Int {
            guard case .number(let reply) = try EditReply(from: &reader),
                let number = UInt32(exactly: reply)
            else { throw .init() }
            return Int(number)
        }
        let newLayout = UInt32(truncatingIfNeeded: try number())
        let next = UInt32(truncatingIfNeeded: try number())
        seen += try number()
        let count = try number()
        if newLayout != layout, position > 0 {
            // Another replica has answered, starting with its first key.
            found.bytes.removeSubrange(earlier.bytes...)
            foundCount = earlier.count
        }
        let own = isFiltered ? pattern.withUnsafeBytes { GlobPattern($0) } : nil
        var effort = 0
        let prefixSize = KeyDatabase.prefix(of: database).count
        for _ in 0..<count {
            guard case .value(let key) = try EditReply(from: &reader) else { throw .init() }
            guard effort < 16 * StoreReads.effortLimit else {
                return fail("ERR overloaded the pattern takes too long to match")
            }
            guard KeyDatabase.number(of: key) == database else { continue }
            let name = UnsafeRawBufferPointer(rebasing: key[prefixSize...])
            if let own, !shows(key) || !own.matches(name, effort: &effort) { continue }
            found.bulk(name)
            foundCount += 1
        }
        steps += 1
        (position, layout) = (next, newLayout)
        if next == 0 {
            groupIndex += 1
            layout = 0
            earlier = (found.bytes.count, foundCount)
        }
        if found.bytes.count > answerLimitBytes {
            fail("ERR overloaded too many keys match; use SCAN")
        }
    }

    /// - `error`: begins with an error code in capitals.
    private func fail(_ error: String) { self.error = error }

    /// Handles a step that has failed.
    func failStep(_ error: String) {
        // `TRYAGAIN` means that keys have moved. `checkRouting` restarts the walk if the routing
        // shows that, and otherwise reports this error.
        if error.hasPrefix("TRYAGAIN") { lastFailure = error } else { fail(error) }
    }

    /// The keys that were found, with their database's prefix.
    func storedKeys() throws(RedisProblem) -> [[UInt8]] {
        if let error { throw RedisProblem(error) }
        var head: RedisWriter = RedisWriter()
        head.array(foundCount)
        var reader: RedisReader = RedisReader()
        for bytes in [head.bytes, found.bytes] { bytes.withUnsafeBytes { reader.receive($0) } }
        guard foundCount == 0 || reader.next() == .command else { throw .malformedReply }
        let prefix: [UInt8] = KeyDatabase.prefix(of: database)
        return reader.words.map { prefix + $0 }
    }

    func write(to out: inout RedisWriter) {
        if let error { return out.error(error) }
        if wanted != nil {
            guard let cursor else {
                return out.error("ERR not_implemented SCAN of so many keys in so many groups")
            }
            out.array(2)
            out.bulk("\(cursor)")
        }
        out.array(foundCount)
        out.bytes.append(contentsOf: found.bytes)
    }
}

extension RedisWalk {
    /// The arguments of `SCAN` or `KEYS`.
    struct Options {
        var cursor: UInt64 = 0
        /// Nil for `KEYS`.
        var count: Int?
        var pattern: [UInt8] = Array("*".utf8)
        /// Whether `TYPE` rules out all keys, because there are only strings.
        var isOfOtherType: Bool = false

        init(_ command: RedisCommand, _ reader: borrowing RedisReader) throws(RedisProblem) {
            if command == .scan { try readScan(reader) } else { pattern = reader[1] }
            guard pattern.count <= GlobPattern.sizeLimitBytes else {
                throw RedisProblem(
                    "ERR a pattern may have \(GlobPattern.sizeLimitBytes) bytes at most")
            }
        }

        private mutating func readScan(_ reader: borrowing RedisReader) throws(RedisProblem) {
            guard let start = reader.withArgument(1, RedisNumber.parse), start >= 0 else {
                throw RedisProblem("ERR invalid cursor")
            }
            (cursor, count) = (UInt64(start), 10)
            for option in stride(from: 2, to: reader.count, by: 2) {
                guard option + 1 < reader.count else { throw .syntax }
                switch reader.word(option) {
                case "count":
                    let number: Int64 = try reader.number(option + 1)
                    guard number > 0 else { throw .syntax }
                    count = Int(number)
                case "match": pattern = reader[option + 1]
                case "type": isOfOtherType = reader.word(option + 1) != "string"
                default: throw .syntax
                }
            }
        }
    }
}
