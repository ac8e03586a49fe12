import KraftBase
import KraftKeyValue

/// A batch of one connection's commands that are executed together. The commands are all reads, all
/// writes, or all parts of one transaction. A client that pipelines commands therefore gets the
/// same answers as if it had sent them one by one. Reads between writes count as writes: see
/// RedisRun+Mixed.swift.
///
/// All commands on the keys of one group form one call: one log entry, or one read of the group's
/// state. If a lock blocks a call, `divide` splits the call's commands into smaller batches, which
/// are executed in order. Commands with keys in several groups go into one transaction, which is a
/// single call. RedisRun+Order.swift keeps the order between the calls.
///
/// The owner executes the calls, passes the replies or an error to each, and then writes the
/// answers. A reply is what a group returns, and an answer is what the client gets.
package struct RedisRun: Sendable {
    package enum Kind: Sendable { case reads, writes, transaction }

    /// How the replies are combined into an answer.
    enum ReplyKind {
        /// Already written, in `texts`.
        case text
        case set, value, number, type, encoding
        /// A `SET`, and a `GET` of its key that follows it directly.
        case setAndGet
        /// The number of edits that took effect, or of keys that exist.
        case count(Int)
        case allSet(Int)
        /// For `MSETNX`, with the number of keys. The answer is 1, or 0 if the transaction was
        /// refused.
        case allAdded(Int)
        case array(Int)
        case range(Int64, Int64)
        case time(isSeconds: Bool)
        case fraction
        /// For `MEMORY USAGE`: the value's length plus this many bytes.
        case memory(Int)
        // Combined from the replies of all calls.
        case keyCount, allRemoved
        case someKey(UInt64)
        /// The other sections of `INFO` are in `information`.
        case information
        /// The start of the answer to `EXEC`, with the number of answers that follow. None do if
        /// the transaction has failed or was refused.
        case exec(Int)

        var isNumber: Bool {
            if case .number = self { return true }
            return false
        }

        /// How many replies the answer to a read needs.
        var replyCount: Int {
            switch self {
            case .array(let count), .count(let count): count
            default: 1
            }
        }
    }

    /// One answer that the client is owed.
    struct Item {
        var replyKind: ReplyKind
        /// Where the command begins in the bytes of its call.
        var start: UInt32 = 0
        /// An index in `calls`. For a text, the offset in `texts` at which it ends.
        var index: Int
        var isLoggedRead: Bool = false

        var isText: Bool { if case .text = replyKind { true } else { false } }
    }

    /// Further commands or bytes wait for the next run.
    static let itemLimit = 1_024
    static let sizeLimitBytes = 256 << 10
    /// A longer write of several keys becomes a transaction, which is sent in pieces. A group
    /// accepts commands of only about 1 MiB.
    static let entryLimitBytes = 512 << 10
    /// The limit on the keys of one command. Other clients wait while a command is processed.
    static let keyLimit = Transaction.bulkKeyLimit
    /// A command with more arguments takes milliseconds to read.
    static let quickArgumentLimit: Int = 16_384
    /// How long the answers to the reads of a run should be together, at most.
    private static let answerSizeGoalBytes = 4 << 20
    /// The hard limit on the total size of a run's answers to reads. The connection keeps the
    /// answers until the client has read them.
    package static let replyLimitBytes = 16 << 20

    /// See `RedisServerStream.ordersAcrossGroups`.
    var isOrdered: Bool = true
    var phase: Phase = .plain
    var otherCalls: [Call] = []
    var failures: RedisFailures = RedisFailures()
    /// The statistics since the owner last took them.
    var counts = RedisCounts()
    var information = ""
    package internal(set) var kind: Kind?
    package internal(set) var calls: [Call] = []
    /// Below `replyLimitBytes` on a node with little memory.
    var answerLimitBytes = RedisRun.replyLimitBytes
    var items: [Item] = []
    /// The encoded answers that needed no call, one after the other.
    var texts = RedisWriter()
    var sizeBytes = 0
    /// How many reads a run may have. Low if the previous answers were long.
    var readLimit = 4
    /// See `RedisServerStream.combinedLimit`.
    var combinedLimit: Int = RedisRun.itemLimit
    /// How many calls haven't ended.
    var open = 0
    /// No command may be added.
    var isClosed = false
    /// Whether a command of the transaction may change something.
    var hasWrites = false
    /// The calls are long, so they should begin in later turns of the loop, a few at a time.
    var isPaced: Bool = false
    /// The size of all replies so far.
    private var replySizeBytes = 0
    /// Some replies to reads may be missing, or without their values.
    private var mayOmit = false
    /// The reads behind the run's last write. Texts among them close the run, and have no group.
    var trailingReads: [(read: Postponed, group: Int)] = []
    /// The items that are logged reads, each encoded as in `Call.reads`.
    var loggedReads: [[UInt8]] = []
    /// What earlier runs have left, in the order of the answers.
    var postponed: [Postponed] = []
    /// The first postponed read gets a run of its own. If its values don't fit then, they never
    /// will.
    var isNextAlone = false

    package init() {}

    package var isEmpty: Bool { items.isEmpty }
    /// Further commands wait for the next run, because there are long answers already.
    var isFull: Bool { texts.bytes.count >= RedisRun.sizeLimitBytes }
    var hasPostponed: Bool { !postponed.isEmpty || phase == .probing }
    var isInforming: Bool { if case .information = items.first?.replyKind { true } else { false } }
    /// Whether all calls have ended.
    package var isComplete: Bool { open == 0 }
    /// Whether some effect may remain unknown.
    package var mayChangeKeys: Bool { kind == .writes || hasWrites }

    // MARK: Commands in

    /// Whether a `SET` has the option `GET`. Other options don't make the answer larger.
    private static func asksForOldValue(_ reader: borrowing RedisReader) -> Bool {
        for argument in 3..<max(3, reader.count) where reader.word(argument) == "get" {
            return true
        }
        return false
    }

    /// Adds an answer that needs no call.
    package mutating func add(text: (inout RedisWriter) -> Void) {
        guard trailingReads.isEmpty else {
            var later: RedisWriter = RedisWriter()
            (later.version, isClosed) = (version, true)
            text(&later)
            return trailingReads.append((Postponed(replyKind: .text, bytes: later.bytes), 0))
        }
        text(&texts)
        items.append(Item(replyKind: .text, index: texts.bytes.count))
    }

    /// The protocol version for the following answers.
    package var version: Int {
        get { texts.version }
        set { texts.version = newValue }
    }

    /// Adds a command on keys. Returns false if it has to wait for the next run.
    ///
    /// - Parameter route: returns the number of a key's group, or nil if it isn't known.
    package mutating func add(
        _ command: RedisCommand, _ reader: borrowing RedisReader,
        route: (UnsafeRawBufferPointer) -> Int?
    ) -> Bool {
        if command == .get, kind == .writes, trailingReads.isEmpty, joinLastSet(reader) {
            return true
        }
        let group: Int?
        switch RedisRun.group(command, reader, route) {
        case .success(let found): group = found
        case .failure(let problem):
            add { $0.error(problem.text) }
            return true
        }
        let weight = RedisRun.weight(command, reader)
        let isLong =
            weight > RedisRun.entryLimitBytes && command.isWrite
            && command.keyCount(among: reader.count) > 1
        let kind: Kind = group == nil || isLong ? .transaction : command.isWrite ? .writes : .reads
        if self.kind == .writes, kind == .reads, let group {
            sizeBytes += weight
            return sizeBytes <= RedisRun.sizeLimitBytes && addTrailing(command, reader, in: group)
        }
        if let current = self.kind {
            let itemLimit =
                kind == .reads
                ? readLimit : isOrdered && calls.count > 1 ? combinedLimit : RedisRun.itemLimit
            guard current == kind, trailingReads.isEmpty || !isClosed, items.count < itemLimit,
                sizeBytes + weight <= RedisRun.sizeLimitBytes,
                kind != .transaction || hasRoom(for: reader.count) && failsAlike(command)
            else { return false }
        }
        if command == .msetnx {
            guard isEmpty else { return false }
            isClosed = true
        }
        self.kind = kind
        sizeBytes += weight
        if reader.count > RedisRun.quickArgumentLimit { isPaced = true }
        if !trailingReads.isEmpty { logTrailingReads() }
        let call = if let group, !isLong { callIndex(of: group) } else { transactionCallIndex() }
        append(command, reader, to: call)
        return true
    }

    /// A `GET` of the key that the last command sets takes effect together with it, and so needs no
    /// call.
    private mutating func joinLastSet(_ reader: borrowing RedisReader) -> Bool {
        guard let last = items.last, case .set = last.replyKind else { return false }
        let isSame = calls[last.index].edits.withPlainSet(at: Int(last.start)) { key, _ in
            reader.withArgument(1) { $0.elementsEqual(key) }
        }
        guard isSame == true else { return false }
        items[items.count - 1].replyKind = .setAndGet
        return true
    }

    /// Adds a command to a call. An invalid command leaves the call unchanged.
    mutating func append(
        _ command: RedisCommand, _ reader: borrowing RedisReader, to call: Int
    ) {
        do throws(RedisProblem) {
            let start = calls[call].sizeBytes
            let replyKind = try RedisRun.add(command, reader, to: &calls[call])
            if start > 0 { calls[call].progress.count += 1 }
            items.append(Item(replyKind: replyKind, start: UInt32(start), index: call))
            if kind == .transaction, command.isWrite { hasWrites = true }
        } catch {
            // Nothing was added to the call, so don't execute it.
            if calls[call].isEmpty, call == calls.count - 1 {
                calls.removeLast()
                open -= 1
            }
            if calls.isEmpty { self.kind = nil }
            add { $0.error(error.text) }
        }
    }

    /// How much a command adds to the size of its run. The answer to a write may include a long old
    /// value.
    static func weight(
        _ command: RedisCommand, _ reader: borrowing RedisReader
    ) -> Int {
        let returnsValue =
            switch command {
            case .getset, .getdel, .getex: true
            case .set: asksForOldValue(reader)
            default: false
            }
        let headers = EditWriter.headerSizeBytes * command.keyCount(among: reader.count)
        return reader.sizeBytes + headers + (returnsValue ? 64 << 10 : 32)
    }

    /// The group of the command's keys. Nil if it needs a transaction.
    static func group(
        _ command: RedisCommand, _ reader: borrowing RedisReader,
        _ route: (UnsafeRawBufferPointer) -> Int?
    ) -> Result<Int?, RedisProblem> {
        let keys = command.keys
        var group: Int?
        var needsTransaction = command == .msetnx
        let last = keys.last < 0 ? reader.count - 1 : keys.last
        for argument in stride(from: keys.first, through: last, by: keys.step) {
            let size = reader.withArgument(argument) { $0.count }
            guard (1...KeyValueStore.keySizeLimitBytes).contains(size) else {
                return .failure(.keySize)
            }
            guard let found = reader.withArgument(argument, route) else {
                return .failure(.unknownGroupOfKey)
            }
            if let group, group != found { needsTransaction = true }
            group = found
        }
        precondition(group != nil, "\(command) has no keys")
        return .success(needsTransaction ? nil : group)
    }

    mutating func callIndex(of group: Int) -> Int {
        if let index = calls.indices.first(where: { calls[$0].group == group }) { return index }
        addCall(of: group) { _ in }
        return calls.count - 1
    }

    mutating func addCall(of group: Int, _ body: (inout Call) -> Void) {
        calls.append(Call(group: group))
        open += 1
        body(&calls[calls.count - 1])
    }

    /// Begins an empty run, whose first answer uses the replies of all calls.
    mutating func begin(_ kind: Kind, _ replyKind: ReplyKind?) {
        self.kind = kind
        if let replyKind { items.append(Item(replyKind: replyKind, index: 0)) }
    }

    // MARK: Replies

    // These methods return true if the call has further commands. The owner then executes the
    // call's `payload`.

    /// Reads what a call asks for. Returns nil and has no effect if the replies need more than
    /// `roomBytes`.
    mutating func answer(
        call index: Int, from store: borrowing KeyValueStore, at now: GroupTime, roomBytes: Int
    ) -> Bool? {
        let limit = answerLimitBytes - replySizeBytes
        let replies = calls[index].payload.withUnsafeBytes {
            StoreReads.replies(to: $0, from: store, at: now, limit: min(limit, roomBytes))
        }
        guard replies.count < roomBytes else { return nil }
        if replies.count > limit { mayOmit = true }
        replySizeBytes += replies.count
        if calls[index].replies.count == 0 {
            calls[index].replies = replies
        } else {
            calls[index].replies.write(raw: replies.bytes)
        }
        return commandsEnded(call: index)
    }

    /// Passes the replies to a call: the store's replies to its edits, or another node's to its
    /// reads.
    @discardableResult
    package mutating func complete(call index: Int, reply: UnsafeRawBufferPointer) -> Bool {
        // The replies of several nodes together may exceed the limit, even if each is below it.
        let isTooMuch =
            replySizeBytes > 0 && replySizeBytes + reply.count > answerLimitBytes
        if kind == .reads, isTooMuch, items.count != 1 {
            // Without items, this is a part of one command, which can't be postponed.
            if items.isEmpty { calls[index].error = RedisProblem.tooLongValues.text }
            (calls[index].isCut, mayOmit) = (true, true)
            end(index)
            return false
        }
        if reply.count > StoreReads.passedReplyLimitBytes { mayOmit = true }
        replySizeBytes += reply.count
        if calls[index].hasLoggedReads, Call.endsEarly(reply) {
            calls[index].replies.write(raw: UnsafeRawBufferPointer(rebasing: reply.dropLast()))
            calls[index].isCut = true
            end(index)
            return false
        }
        calls[index].replies.write(raw: reply)
        return commandsEnded(call: index)
    }

    /// Fails only the command that is under way.
    ///
    /// - Parameter error: begins with an error code in capitals.
    @discardableResult
    package mutating func fail(commandOf index: Int, _ error: String) -> Bool {
        precondition(calls[index].isSingle, "several commands are under way")
        guard calls[index].progress.count > 1 else {
            fail(call: index, error)
            return false
        }
        calls[index].failures.append((calls[index].replies.count, error))
        return commandsEnded(call: index)
    }

    private mutating func commandsEnded(call index: Int) -> Bool {
        if calls[index].progress.advance() { return true }
        end(index)
        return false
    }

    /// Fails all commands of a call that have no replies.
    ///
    /// - Parameter error: begins with an error code in capitals.
    package mutating func fail(call index: Int, _ error: String) {
        calls[index].error = error
        end(index)
    }

    /// Handles a call that a lock has blocked, so that none of its commands in flight had an
    /// effect. Defers half of them. Repeating this leaves each command waiting only for its own
    /// keys. Returns false if only one command is in flight.
    package mutating func divide(call index: Int) -> Bool {
        locateCommands()
        guard calls[index].progress.divide() else { return false }
        calls[index].stamps = []
        return true
    }

    /// Ends a call whose keys are in several groups now. Later runs route each of its unanswered commands.
    /// If the call is only a part of a command, it fails with `hasMoved`.
    mutating func reroute(call index: Int) {
        if items.isEmpty || isOnAllKeys || phase == .probing {
            calls[index].hasMoved = true
            calls[index].error = RedisServerStream.movedKeys
        } else {
            calls[index].isCut = true
            mayOmit = true
        }
        end(index)
    }

    var hasMoved: Bool { calls.indices.contains { calls[$0].hasMoved } }

    /// Tells all calls where their commands begin.
    mutating func locateCommands() {
        guard calls.first?.progress.starts.isEmpty == true else { return }
        for item in items {
            if case .text = item.replyKind { continue }
            calls[item.index].progress.starts.append(Int(item.start))
        }
    }

    /// Passes the replies to the steps of the transaction.
    package mutating func complete(transaction replies: [[UInt8]]) {
        if phase == .combined {
            distribute(replies)
        } else {
            for reply in replies { calls[0].replies.write(raw: reply) }
        }
        end(0)
    }

    /// A condition of the transaction doesn't hold.
    package mutating func refuseTransaction() {
        calls[0].isRefused = true
        end(0)
    }

    private mutating func end(_ index: Int) {
        precondition(!calls[index].hasEnded, "a call ends once")
        calls[index].hasEnded = true
        open -= 1
    }

    /// Writes all answers in order, and empties the run. After a probe, `resume` continues the run.
    package mutating func finish(_ out: inout RedisWriter) {
        precondition(isComplete, "a call is under way")
        guard phase != .probing, phase != .combined || endCombined() else { return }
        let orderedCount: Int = phase == .validating ? orderedCount : items.count
        let mayLeaveOver: Bool =
            !loggedReads.isEmpty
            || kind == .writes
                && calls.indices.contains { calls[$0].error != nil || calls[$0].isCut }
        var answeredCount = items.count
        var textStart = 0
        var leftOver: [(position: Int, command: Postponed)] = []
        var reads: ArraySlice<[UInt8]> = loggedReads[...]
        answers: for (number, item) in items.enumerated() {
            let isTooLong: Bool =
                mayOmit && kind == .reads && isOmitted(item)
                && (items.count > 1 || calls[item.index].isCut)
            if isTooLong || number == orderedCount {
                isNextAlone = isTooLong
                answeredCount = number
                postpone(from: number, textStart)
                break
            }
            let read: [UInt8]? = item.isLoggedRead ? reads.popFirst() : nil
            if mayLeaveOver, isLeftOver(item) {
                locateCommands()
                let edits: [UInt8] = calls[item.index].takeUnwritten()
                var command: Postponed = Postponed(replyKind: item.replyKind, bytes: read ?? edits)
                command.isWrite = read == nil
                leftOver.append((out.bytes.count, command))
                continue
            }
            switch item.replyKind {
            case _ where item.isLoggedRead:
                calls[item.index].write(loggedRead: item.replyKind, &out, &counts)
            case .exec(let count): guard beginAnswers(count, &out) else { break answers }
            case .text:
                out.bytes.append(contentsOf: texts.bytes[textStart..<item.index])
                textStart = item.index
            case .keyCount, .allRemoved, .someKey: writeOfAll(item.replyKind, &out)
            case .information: writeInformation(&out)
            case .setAndGet:
                let read = calls[item.index].writeSetAndGet(at: Int(item.start), &out, &counts)
                if let read {
                    leftOver.append((out.bytes.count, Postponed(replyKind: .value, bytes: read)))
                }
            case .value where kind == .reads, .array where kind == .reads:
                calls[item.index].countHits(among: item.replyKind.replyCount, &counts)
                calls[item.index].write(item.replyKind, &out)
            default: calls[item.index].write(item.replyKind, &out)
            }
        }
        if !leftOver.isEmpty { postpone(leftOver, withAnswersIn: &out) }
        for (read, _) in trailingReads { postponed.append(read) }
        if kind == .reads {
            // Each postponed command could wait as long as this read has, and hold back the answers of
            // writes that have taken effect. The client might then send those again.
            if !isOrdered, postponed.contains(where: \.isWrite),
                let error = calls.compactMap(\.error).first
            {
                refusePostponed(error, &out)
            }
            // Adapt the next run's size to the length of these answers. It grows at most fourfold.
            let fitting = RedisRun.answerSizeGoalBytes * answeredCount / max(1, replySizeBytes)
            readLimit = max(1, min(readLimit * 4, fitting, RedisRun.itemLimit))
            if orderedCount < items.count { readLimit = min(readLimit, 2 * orderedCount) }
        }
        removeAll()
    }

    /// The size of the replies so far, and of what is postponed.
    var heldBytes: Int { postponed.reduce(replySizeBytes) { $0 + $1.bytes.count } }

    /// The most that the values in the replies to writes or a transaction can take.
    var returnedLimitBytes: Int {
        let count = items.reduce(0) { count, item in
            switch item.replyKind {
            case _ where item.isLoggedRead: phase == .combined ? count + 1 : count
            case .value, .range: count + 1
            case .array(let length): count + length
            default: count
            }
        }
        return min(
            answerLimitBytes,
            count * KeyValueStore.valueSizeLimitBytes + loggedReads.count
                * RedisRun.loggedValueLimitBytes)
    }

    mutating func removeAll() {
        let version = version
        // Don't keep the memory of a burst forever.
        let isSmall = items.count <= 64 && texts.bytes.count <= 4_096
        items.removeAll(keepingCapacity: isSmall)
        texts.bytes.removeAll(keepingCapacity: isSmall)
        calls.removeAll(keepingCapacity: isSmall)
        if kind == .writes { (trailingReads, loggedReads) = ([], []) }
        if phase != .plain { otherCalls.removeAll(keepingCapacity: isSmall) }
        phase = .plain
        open = 0
        self.version = version
        (kind, sizeBytes, replySizeBytes) = (nil, 0, 0)
        (isClosed, hasWrites, mayOmit, isPaced) = (false, false, false, false)
    }
}
