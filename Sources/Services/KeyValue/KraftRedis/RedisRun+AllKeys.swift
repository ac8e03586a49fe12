import KraftBase
import KraftKeyValue
import RaftCore

// Redis commands on the keys of all Raft groups: `DBSIZE`, `RANDOMKEY`, `FLUSHDB`, `FLUSHALL`,
// `INFO`, and the steps of `SCAN` and `KEYS` (a walk). Such a command has a run, which is a batch
// of calls, to itself. Each group gets its own call, so the combined result is not a consistent
// snapshot. `RedisFlush` flushes several groups.

extension RedisRun {
    /// The most groups that tokens and cursors can encode.
    private static let groupLimit = 1 << 16

    /// Whether the run's one answer is made of the replies of all groups.
    var isOnAllKeys: Bool {
        switch items.first?.replyKind {
        case .keyCount, .allRemoved, .someKey, .information: true
        default: false
        }
    }

    /// Adds `DBSIZE`, `RANDOMKEY`, `FLUSHDB` or `FLUSHALL`. Returns false if the run isn't empty,
    /// so that the command must wait for the next run.
    ///
    /// - `random`: determines which key `RANDOMKEY` returns.
    mutating func add(
        onAllKeys command: RedisCommand, _ reader: borrowing RedisReader, _ groups: RedisGroups,
        database: Int, random: UInt64
    ) -> Bool {
        guard isEmpty else { return false }
        guard groups.numbers.count <= RedisRun.groupLimit else {
            add { $0.error("ERR not_implemented for more than \(RedisRun.groupLimit) groups") }
            return true
        }
        let replyKind: ReplyKind
        switch command {
        case .dbsize: replyKind = .keyCount
        case .randomkey: replyKind = .someKey(random)
        default:
            guard reader.isValidFlush else {
                add { $0.error(RedisProblem.syntax.text) }
                return true
            }
            replyKind = .allRemoved
        }
        let only = command == .flushall ? nil : UInt8(database)
        addToAll(replyKind, command.isWrite ? .writes : .reads, groups, database: only)
        return true
    }

    /// Adds `INFO`. Its answer is `information`, followed by the key counts. The run must be empty.
    mutating func add(information: String, _ groups: RedisGroups) {
        self.information = information
        addToAll(.information, .reads, groups, database: nil)
    }

    private mutating func addToAll(
        _ replyKind: ReplyKind, _ kind: Kind, _ groups: RedisGroups, database: UInt8?
    ) {
        let number = database.map { [$0] } ?? []
        let none = UnsafeRawBufferPointer(start: nil, count: 0)
        begin(kind, replyKind)
        // The answer combines the replies of all calls, so no further command may join the run.
        isClosed = true
        for group in groups.numbers {
            addCall(of: group) { call in
                switch replyKind {
                case .keyCount: number.withUnsafeBytes { call.read(.keyCount, $0) }
                case .information: call.read(.census, none)
                case .someKey(let random):
                    let request = withUnsafeBytes(of: random.littleEndian) { Array($0) } + number
                    request.withUnsafeBytes { call.read(.someKey, $0) }
                default:
                    call.edits.add(
                        .removeAll, key: none, number: database.map { Int64($0) + 1 } ?? 0)
                }
            }
        }
    }

    /// Adds a step of a walk through the keys of one group. The run must be empty.
    mutating func add(_ walk: RedisWalk) {
        precondition(isEmpty, "a walk's step has a run of its own")
        begin(.reads, nil)
        addCall(of: walk.group) { call in
            call.isForLeader = true
            walk.request.withUnsafeBytes { call.read(.walk, $0) }
        }
    }

    /// Passes the step's reply to the walk, and empties the run.
    mutating func finish(_ walk: RedisWalk, shows: (UnsafeRawBufferPointer) -> Bool) {
        if let error = calls[0].error {
            if !hasMoved { walk.failStep(error) }
        } else {
            calls[0].replies.bytes.withUnsafeBytes { walk.take($0, shows: shows) }
        }
        removeAll()
    }

    // MARK: Answers

    /// Writes the answer to `INFO`. The command must work even while a group is unavailable, and
    /// then leaves out the key counts.
    mutating func writeInformation(_ out: inout RedisWriter) {
        var counts = [Int64](repeating: 0, count: 2 * KeyDatabase.count)
        let isWhole = calls.indices.allSatisfy { call in
            calls[call].takeReplies { reader throws(ByteReader.Malformed) in
                for index in counts.indices {
                    guard case .number(let count) = try EditReply(from: &reader) else {
                        throw .init()
                    }
                    counts[index] &+= count
                }
            }
        }
        var text = information + (information.isEmpty ? "" : "\r\n") + "# Keyspace\r\n"
        for number in 0..<KeyDatabase.count where isWhole && counts[2 * number] > 0 {
            text +=
                "db\(number):keys=\(counts[2 * number]),expires=\(counts[2 * number + 1]),avg_ttl=0\r\n"
        }
        out.bulk(text)
        information = ""
    }

    /// Writes an answer that combines one or two replies of each call.
    mutating func writeOfAll(_ replyKind: ReplyKind, _ out: inout RedisWriter) {
        var count: Int64 = 0
        var key: [UInt8]?
        var errors: [String] = []
        for index in calls.indices {
            if let error = calls[index].error {
                errors.append(error)
                continue
            }
            let isDecoded = calls[index].takeReplies { reader throws(ByteReader.Malformed) in
                let reply = try EditReply(from: &reader)
                guard case .number(let ownCount) = reply else { return }
                // The count may come from another node, so an overflow must not trap.
                count &+= ownCount
                guard case .someKey(let random) = replyKind,
                    case .value(let own) = try EditReply(from: &reader)
                else { return }
                // Weight each group by its key count, so that the order of the groups doesn't
                // matter.
                let chance = StateEncoder.mix(random &+ UInt64(index)) % UInt64(max(1, count))
                if key == nil || chance < ownCount { key = Array(own) }
            }
            if !isDecoded { errors.append(RedisProblem.malformedReply.text) }
        }
        if let error = errors.first {
            return out.error(kind == .writes ? errorOfFlush(errors) : error)
        }
        switch replyKind {
        case .keyCount: out.number(count)
        case .someKey: if let key { key.withUnsafeBytes { out.bulk($0) } } else { out.null() }
        default: out.simple("OK")
        }
    }

    /// - Parameter errors: Those of the calls that were to remove keys; at least one.
    private func errorOfFlush(_ errors: [String]) -> String {
        let isPartial: Bool =
            errors.count < calls.count || calls.contains(where: \.isOutcomeUnknown)
        return isPartial ? RedisRun.partialFlush(errors[0]) : errors[0]
    }

    static func partialFlush(_ error: String) -> String {
        "UNKNOWNOUTCOME some keys may be left: \(error)"
    }
}

extension RedisReader {
    /// `SYNC` and `ASYNC` are accepted and ignored. The store decides when memory is freed.
    var isValidFlush: Bool { count == 1 || count == 2 && ["sync", "async"].contains(word(1)) }
}
