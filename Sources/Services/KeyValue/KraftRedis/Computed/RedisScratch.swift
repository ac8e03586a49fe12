import KraftBase
import KraftKeyValue
import KraftMachines
import RaftCore

/// A private store in which a computation, such as a script or `RENAME`, runs on copies of its
/// keys.
///
/// The commands change only the copies. The scratch store records their writes in `transaction`,
/// with the condition that each key they used is unchanged. Committing that transaction makes the
/// computation take effect atomically.
struct RedisScratch {
    private var copies: [[UInt8]: RedisComputation.Copy]  // ordered: looked up only
    private var store = KeyValueStore()
    private let context: ApplyContext
    /// A condition for each key that was used, and a step for each write.
    private(set) var transaction = Transaction()
    private var writtenBytes = 0
    /// See `RedisComputation.limitBytes`.
    var limitBytes = RedisRun.replyLimitBytes
    /// Seeds `math.random` in the next script.
    var seed: UInt64 = 0
    private var used: Set<[UInt8]> = []  // ordered: looked up only
    /// Keys that a command needed but that have no copy. If there are any, this attempt is void.
    private(set) var missing: [[UInt8]] = []
    var listings: [RedisListing.Found] = []
    /// The listing that a script needed but that isn't in `listings`. It voids this attempt too.
    private(set) var missingListing: RedisListing?

    /// - `time`: the scratch store's clock. It must be earlier than every copy's expiry.
    init(_ copies: [[UInt8]: RedisComputation.Copy], time: GroupTime) {
        self.copies = copies
        var context = ApplyContext(index: LogIndex(1), time: time)
        context.keepsNamedTimes = true
        self.context = context
        transaction.allowsBulk = true
    }

    /// Loads the copies of keys into the store, and adds a condition for each. Returns false if a
    /// key has no copy.
    mutating func use(_ keys: [[UInt8]]) -> Bool {
        for bytes in keys where !used.contains(bytes) {
            // Skip an invalid key. The command itself refuses it.
            guard let key = KeyBytes(bytes) else { continue }
            guard let copy = copies[bytes] else {
                missing.append(bytes)
                continue
            }
            used.insert(bytes)
            transaction.require(key, version: copy.fingerprint)
            guard let value = copy.value else { continue }
            _ = store.apply(
                .put(key, value: value, expiry: copy.expiry.map { .at($0) } ?? .never), at: context)
        }
        return missing.isEmpty
    }

    mutating func perform(
        _ command: RedisCommand, _ words: [[UInt8]], database: Int,
        _ interpreter: some RedisInterpreter,
        _ out: inout RedisWriter
    ) throws(RedisProblem) {
        switch command {
        case .script: try interpreter.manage(words, &out)
        case .eval, .evalsha: try evaluate(command, words, database: database, interpreter, &out)
        default: try perform(onKeys: command, words, database: database, &out)
        }
    }

    private mutating func perform(
        onKeys command: RedisCommand, _ words: [[UInt8]], database: Int, _ out: inout RedisWriter
    ) throws(RedisProblem) {
        let reader = RedisReader(words)
        _ = try RedisRun.group(command, reader) { _ in 0 }.get()
        guard writtenBytes + store.contentSizeBytes <= 4 * limitBytes else {
            throw RedisProblem(
                "ERR too_large the keys and writes of a script are too long together")
        }
        guard !command.isComputed else {
            return try copy(command, reader, database: database, &out)
        }
        guard use(command.keys(in: words)) else { return }
        var run = RedisRun()
        run.version = out.version
        run.add(queued: command, reader)
        if let part = run.calls.first?.transaction {
            if part.conditions.allSatisfy(store.meets) {
                var size = 0
                let replies = part.steps.map { step in
                    // One `MGET` could name a long value thousands of times.
                    let reply =
                        size > limitBytes && !command.isWrite
                        ? RedisScratch.omitted : apply(step, isWrite: command.isWrite)
                    size += reply.count
                    return reply
                }
                run.complete(transaction: replies)
            } else {
                run.refuseTransaction()
            }
        }
        run.finish(&out)
    }

    private static var omitted: [UInt8] {
        var writer = ByteWriter()
        EditReply.omitted.write(to: &writer)
        return writer.bytes
    }

    private mutating func apply(_ step: Transaction.Step, isWrite: Bool) -> [UInt8] {
        var reply = ByteWriter()
        _ = step.command.withUnsafeBytes { store.applyEdits($0, at: context, &reply) }
        if isWrite {
            transaction.steps.append(step)
            writtenBytes += step.command.count + 128
        }
        return reply.bytes
    }

    // MARK: RENAME and COPY

    private mutating func copy(
        _ command: RedisCommand, _ reader: borrowing RedisReader, database: Int,
        _ out: inout RedisWriter
    ) throws(RedisProblem) {
        var (name, replaces, index) = (reader[2], command == .rename, 3)
        while index < reader.count {
            if reader.word(index) == "db", index + 1 < reader.count {
                index += 1
                let other = try RedisSession.database(reader, index)
                name =
                    KeyDatabase.prefix(of: other)
                    + reader[2].dropFirst(KeyDatabase.prefix(of: database).count)
            } else {
                guard reader.word(index) == "replace" else { throw .syntax }
                replaces = true
            }
            index += 1
        }
        guard let source = KeyBytes(reader[1]), let target = KeyBytes(name) else { throw .keySize }
        guard command != .copy || source != target else {
            throw RedisProblem("ERR source and destination objects are the same")
        }
        guard use([source.bytes, target.bytes]) else { return }
        guard case .value(let value, _) = store.answer(.get(source)),
            case .expiry(let time, _) = store.answer(.expiry(source))
        else {
            guard command == .copy else { throw RedisProblem("ERR no such key") }
            return out.number(0)
        }
        guard replaces || store.answer(.get(target)) == .missing else { return out.number(0) }
        if source != target {
            let isNamed: Bool = source.bytes.withUnsafeBytes(store.expiresAtNamedTime)
            let flag: UInt64 = context.keepsNamedTimes && !isNamed ? KeyValueStore.carriedFlag : 0
            let end: GroupTime? = time.map { GroupTime(milliseconds: $0.milliseconds | flag) }
            edit(target, .set, value, end.map { .at($0) } ?? .never)
            if command != .copy { edit(source, .delete, [], .never) }
        }
        if command == .rename { out.simple("OK") } else { out.number(1) }
    }

    private mutating func edit(
        _ key: KeyBytes, _ operation: EditOperation, _ value: [UInt8],
        _ expiry: KeyValueStore.Expiry
    ) {
        var (edits, single) = (EditWriter(), Transaction())
        key.bytes.withUnsafeBytes { key in
            value.withUnsafeBytes { edits.add(operation, key: key, value: $0, expiry: expiry) }
        }
        single.add(edits, on: key)
        _ = apply(single.steps[0], isWrite: true)
    }

    // MARK: Scripts

    private mutating func evaluate(
        _ command: RedisCommand, _ words: [[UInt8]], database: Int,
        _ interpreter: some RedisInterpreter,
        _ out: inout RedisWriter
    ) throws(RedisProblem) {
        let end = 3 + (try RedisComputation.keyCount(ofScript: words))
        let name = String(decoding: words[1].prefix(41), as: UTF8.self).lowercased()
        guard let source = command == .eval ? words[1] : interpreter.source(named: name) else {
            throw RedisProblem("NOSCRIPT No matching script. Please use EVAL.")
        }
        var input = RedisWriter()
        input.array(4)
        input.number(Int64(out.version))
        input.bulks(Array(words[3..<end]))
        input.bulks(Array(words[end...]))
        // A number of Lua has 53 bits.
        input.number(Int64(seed >> 11))
        let stepCount = transaction.steps.count
        let answer = interpreter.run(source, input: input.bytes) { call($0, database: database) }
        guard let answer else { return }
        out.bytes += answer
        if answer.first == UInt8(ascii: "-") {
            undo(from: stepCount)
        } else if command == .eval {
            _ = interpreter.keep(source)
        }
    }

    /// Rolls back all steps after the first `stepCount`. A failed script needs this, because its
    /// error promises that nothing took effect.
    private mutating func undo(from stepCount: Int) {
        guard transaction.steps.count > stepCount else { return }
        let (kept, keys) = (
            transaction.steps[..<stepCount], transaction.conditions.map(\.key.bytes)
        )
        let (limitBytes, listings) = (limitBytes, listings)
        self = RedisScratch(copies, time: context.time)
        (self.limitBytes, self.listings) = (limitBytes, listings)
        _ = use(keys)
        for step in kept { _ = apply(step, isWrite: true) }
    }

    /// Runs a command that a script calls, and returns its answer. Nil if the attempt is void.
    private mutating func call(_ bytes: [UInt8], database: Int) -> [UInt8]? {
        var reader = RedisReader()
        var out = RedisWriter()
        bytes.withUnsafeBytes { reader.receive($0) }
        do throws(RedisProblem) {
            guard reader.next() == .command else {
                throw RedisProblem.valueSize
            }
            guard let command = reader.withArgument(0, RedisCommand.init(name:)) else {
                out.unknownCommand(reader)
                return out.bytes
            }
            guard command.accepts(reader.count) else {
                throw RedisProblem("ERR Wrong number of args calling Redis command from script")
            }
            switch command {
            case .time, .ping, .echo:
                var session = RedisSession()
                session.answer(command, reader, &out) { [context] in
                    RedisFacts(time: context.time, connection: 0, information: [])
                }
            case .keys, .scan: try list(command, reader, database: database, &out)
            case .watch, .memory, .object,
                _ where command.keys.first == 0:
                throw RedisProblem("ERR This Redis command is not allowed from script")
            default:
                reader.qualify(command, by: KeyDatabase.prefix(of: database))
                try perform(onKeys: command, reader.words, database: database, &out)
            }
        } catch {
            out.error(error.text)
        }
        return missing.isEmpty && missingListing == nil ? out.bytes : nil
    }

    /// Answers a script's `KEYS` or `SCAN`. The answer agrees with the copies and the script's writes.
    private mutating func list(
        _ command: RedisCommand, _ reader: borrowing RedisReader, database: Int,
        _ out: inout RedisWriter
    ) throws(RedisProblem) {
        let options: RedisWalk.Options = try RedisWalk.Options(command, reader)
        let listing: RedisListing = RedisListing(pattern: options.pattern, database: database)
        guard let found = listings.first(where: { $0.listing == listing }) else {
            missingListing = listing
            return
        }
        let unused: [[UInt8]] = found.keys.filter { key in
            !used.contains(key) && copies[key].map { $0.value != nil } ?? true
        }
        try listing.write(unused + listing.keys(in: store), options, to: &out)
    }
}

extension RedisInterpreter {
    /// Answers `SCRIPT`.
    fileprivate func manage(_ words: [[UInt8]], _ out: inout RedisWriter) throws(RedisProblem) {
        let reader = RedisReader(words)
        switch (reader.word(1), words.count) {
        case ("load", 3):
            if let error = rejection(to: words[2]) {
                out.bytes += error
            } else {
                out.bulk(keep(words[2]))
            }
        case ("exists", 3...):
            out.array(words.count - 2)
            for index in 2..<words.count {
                out.number(source(named: reader.word(index)) == nil ? 0 : 1)
            }
        case ("flush", 2...3):
            guard words.count == 2 || ["sync", "async"].contains(reader.word(2)) else {
                throw .syntax
            }
            forgetAll()
            out.simple("OK")
        case ("load", _), ("exists", _), ("flush", _):
            throw RedisProblem(
                "ERR wrong number of arguments for 'script|\(reader.word(1))' command")
        default: throw RedisProblem("ERR not_implemented SCRIPT \(reader.word(1).uppercased())")
        }
    }
}
