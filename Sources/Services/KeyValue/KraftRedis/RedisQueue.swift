import KraftBase
import KraftKeyValue
import RaftCore

/// The commands that a client has sent since `MULTI`, and the keys that it watches.
/// `RedisServerStream` keeps one queue for its connection, and executes it as one transaction at
/// `EXEC`.
struct RedisQueue: Sendable {
    /// `MULTI` was sent, so commands are queued.
    private(set) var isOpen = false
    /// A command was refused, so `EXEC` must refuse all.
    private(set) var mustAbort = false
    private(set) var count = 0
    /// Some command's writes depend on its reads, so the whole queue runs as a `RedisComputation`.
    private(set) var isComputed = false
    /// The database of the next commands, after a `SELECT` among them.
    private(set) var database: Int?
    /// One of the keys that the commands write. `EXEC` authorizes it again, because the client may
    /// have lost its access since the command was queued.
    private(set) var writtenKey: [UInt8]?
    private var keyCount = 0
    /// The commands, as clients send them.
    private var commands = RedisWriter()
    /// `EXEC` has an effect only if these keys still have the versions that `WATCH` has read.
    private(set) var watched: [Transaction.Condition] = []
    private var watchedSizeBytes = 0
    /// The watched keys that had no value, with their indexes in `watched`.
    private var missing: [[UInt8]: Int] = [:]  // ordered: looked up only

    var watchesMissingKeys: Bool { !missing.isEmpty }

    var bytes: [UInt8] { commands.bytes }
    /// The size of all commands and watched keys.
    var sizeBytes: Int { commands.bytes.count + watchedSizeBytes }

    /// The limit on the total size of one transaction's commands.
    static let sizeLimitBytes: Int = 32 << 20

    /// For `MULTI`.
    mutating func open() { isOpen = true }

    /// Makes `EXEC` fail, as Redis does after an unknown command or a wrong number of arguments.
    mutating func markForAbort() {
        guard isOpen else { return }
        mustAbort = true
        commands = RedisWriter()
    }

    /// Frees the memory. `EXEC` must refuse the transaction, even if `MULTI` comes later.
    mutating func giveUp() {
        unwatch()
        commands = RedisWriter()
        mustAbort = true
    }

    /// Adds the reader's command. Returns false if there are too many commands or keys, or they are
    /// too long.
    mutating func add(_ command: RedisCommand, _ reader: borrowing RedisReader) -> Bool {
        guard !mustAbort else { return true }
        let newKeyCount = command.keyCount(among: reader.count)
        // Each argument also has a header.
        let size = reader.sizeBytes + 16 * reader.count
        guard count < Transaction.bulkPartLimit,
            keyCount + newKeyCount <= Transaction.bulkPartLimit,
            commands.bytes.count + size <= RedisQueue.sizeLimitBytes
        else { return false }
        // If `MSETNX` finds a key, it must change nothing while the other commands still take
        // effect. A transaction's conditions can't express that, so the queue runs as a
        // computation.
        if command.isComputed || command == .msetnx { isComputed = true }
        if command == .select, let number = try? RedisSession.database(reader, 1) {
            database = number
        }
        if writtenKey == nil, command.isWrite {
            // A write without keys, such as `FLUSHALL`, gets the empty key. Only a token that may
            // write all keys is allowed such a command.
            writtenKey = command.keys.first > 0 ? reader[command.keys.first] : []
        }
        count += 1
        keyCount += newKeyCount
        commands.array(reader.count)
        for index in 0..<reader.count { reader.withArgument(index) { commands.bulk($0) } }
        return true
    }

    /// Whether `keyCount` more keys can be watched.
    func hasRoom(for keyCount: Int) -> Bool {
        watched.count + keyCount <= Transaction.bulkKeyLimit
    }

    /// For `WATCH`. A key may be watched twice: then it must still have both versions.
    mutating func watch(_ key: KeyValueStore.Key, version: LogIndex) {
        if version == .zero { missing[key.bytes] = watched.count }
        watched.append(Transaction.Condition(key: key, version: version))
        watchedSizeBytes += key.bytes.count
    }

    /// Makes `EXEC` fail if a finished call has read a value of a key that `WATCH` found missing. The
    /// key may be missing again by then, and the client would write what it has made of a deleted value.
    mutating func note(readsOf call: RedisRun.Call) {
        call.reads.bytes.withUnsafeBytes { reads in
            call.replies.bytes.withUnsafeBytes { replies in
                var (reads, replies): (ByteReader, ByteReader) = (
                    ByteReader(reads), ByteReader(replies)
                )
                while let (part, key) = StoreReads.nextRead(&reads), part.isOfKey {
                    // After a failed command, the replies no longer match the reads.
                    if call.failures.isEmpty {
                        guard let reply = try? EditReply(from: &replies) else { return }
                        if case .none = reply { continue }
                    }
                    guard ![.version, .stamp, .fingerprint].contains(part),
                        let index = missing[Array(key)]
                    else { continue }
                    // No key has this version.
                    watched[index].version = LogIndex(.max >> 1)
                }
            }
        }
    }

    /// For `UNWATCH`, which has no effect after `MULTI`.
    mutating func unwatch() {
        (watched, watchedSizeBytes) = ([], 0)
        missing.removeAll()
        if !isOpen { mustAbort = false }
    }
}
