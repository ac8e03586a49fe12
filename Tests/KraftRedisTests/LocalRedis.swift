import KraftMachines
import RaftCore

@testable import KraftKeyValue
@testable import KraftRedis

/// A server of one connection without a cluster: each group's state is here and applies at once.
struct LocalRedis: ~Copyable {
    private var stream = RedisServerStream(seed: 1)
    private var stores: [KeyValueStore]
    private var index = LogIndex.zero
    /// What the groups' clocks show.
    var time = GroupTime(milliseconds: 1_000_000)
    /// How many runs it took.
    private(set) var runCount = 0
    private(set) var transactionCount = 0
    private(set) var longestCommandBytes = 0
    /// How many commands of the store it took.
    private(set) var entryCount = 0
    /// The size of the longest answers of a run.
    private(set) var longestAnswersBytes = 0
    /// The error of the next transaction, which has no effect then.
    var failure: String?
    /// The same for the next call that writes.
    var writeFailure: String?
    /// After this many calls, one finds that its group was split.
    var callsBeforeSplit: Int?
    /// Until that split, all keys are routed to the first group.
    var isUnsplit = false
    /// The group that refuses further data, and the one that refuses all calls.
    var (fullGroup, lostGroup): (Int?, Int?) = (nil, nil)
    /// Called before each run, with the stores: something may happen between the steps of a command.
    var beforeRun: ((inout [KeyValueStore]) -> Void)?
    /// Called before each call to a group, with the stores.
    var beforeCall: ((inout [KeyValueStore]) -> Void)?
    /// Called once, before the next transaction.
    var beforeCommit: ((inout [KeyValueStore]) -> Void)?
    /// The groups that have keys, if these aren't all.
    var holders: (() -> RedisGroups)?

    init(groups: Int = 1, isOrdered: Bool = true) {
        stores = (0..<groups).map { KeyValueStore(tableSeed: UInt64($0) &* 7_919) }
        stream.ordersAcrossGroups = isOrdered
    }

    private var context: ApplyContext {
        var context = ApplyContext(index: index, time: time)
        context.keepsNamedTimes = true
        return context
    }

    var isEnding: Bool { mutating get { stream.isEnding } }
    var queuedByteCount: Int { mutating get { stream.queuedByteCount } }
    mutating func giveUpQueue() { stream.giveUpQueue() }
    var keyCount: Int { stores.reduce(0) { $0 + $1.keyCount } }

    /// The answers to these bytes.
    mutating func receive(_ bytes: [UInt8]) -> [UInt8] {
        bytes.withUnsafeBytes { stream.receive($0) }
        let groups = stores.count
        while true {
            let answered = stream.output.count
            defer { longestAnswersBytes = max(longestAnswersBytes, stream.output.count - answered) }
            beforeRun?(&stores)
            let holders = holders?() ?? RedisGroups(numbers: Array(0..<groups), mark: 1)
            let time = time
            let groups = isUnsplit ? 1 : groups
            let hasBegun = stream.next(
                route: { LocalRedis.group(of: $0, among: groups) }, groups: { holders },
                facts: {
                    RedisFacts(time: time, connection: 7, information: [])
                })
            guard hasBegun else { break }
            runCount += 1
            if let computation = stream.computation {
                stream.allow(KeyHold(since: time, random: 0))
                stream.computed(computation.run(with: ListInterpreter()))
            }
            guard let kind = stream.kind else { continue }
            if let transaction = stream.calls.first?.transaction {
                perform(transaction)
            } else {
                for call in stream.calls.indices { perform(call, kind) }
            }
        }
        defer { stream.output = [] }
        return stream.output
    }

    mutating func receive(_ text: String) -> String {
        String(decoding: receive(Array(text.utf8)), as: UTF8.self)
    }

    /// Commands and answers with `|` for the ends of their lines.
    mutating func pipeline(_ commands: String) -> String {
        receive(commands.replacing("|", with: "\r\n") + "\r\n").replacing("\r\n", with: "|")
    }

    static func group(of key: some Sequence<UInt8>, among groups: Int) -> Int {
        key.reduce(0) { $0 + Int($1) } % groups
    }

    /// At once, because there are no other clients.
    private mutating func perform(_ transaction: Transaction) {
        transactionCount += 1
        beforeCommit.take()?(&stores)
        if let failure {
            self.failure = nil
            return stream.fail(call: 0, failure)
        }
        for step in transaction.steps {
            let group = LocalRedis.group(of: step.key.bytes, among: stores.count)
            if group == lostGroup { return stream.fail(call: 0, "ERR lost") }
            if group == fullGroup, step.command.withUnsafeBytes(KeyValueStore.addsData(encoded:)) {
                return stream.fail(call: 0, "OOM full")
            }
        }
        index = index.next
        let context: ApplyContext = self.context
        for place in stores.indices { advance(place, at: context) }
        let groups = stores.count
        for group in stores.indices { stores[group].releaseHolds(of: transaction, at: context) }
        let isRefused = transaction.conditions.contains { condition in
            let group = LocalRedis.group(of: condition.key.bytes, among: groups)
            return !stores[group].meets(condition)
        }
        guard !isRefused else { return stream.refuseTransaction() }
        var replies: [[UInt8]] = []
        for step in transaction.steps {
            var writer = ByteWriter()
            let group = LocalRedis.group(of: step.key.bytes, among: groups)
            let isApplied = step.command.withUnsafeBytes {
                stores[group].applyEdits($0, at: context, &writer)
            }
            precondition(isApplied, "a malformed step")
            replies.append(writer.bytes)
        }
        stream.complete(transaction: replies)
    }

    /// As the engine does it: reads wait until what is over has gone.
    private mutating func advance(_ group: Int, at context: ApplyContext) {
        while let deadline = stores[group].nextDeadline, deadline <= time {
            stores[group].advance(at: context)
        }
    }

    private mutating func perform(_ call: Int, _ kind: RedisRun.Kind) {
        let group = stream.calls[call].group
        beforeCall?(&stores)
        if group == lostGroup { return stream.fail(call: call, "ERR lost") }
        callsBeforeSplit? -= 1
        if callsBeforeSplit == -1 {
            callsBeforeSplit = nil
            isUnsplit = false
            return stream.reroute(call: call)
        }
        var hasMore = true
        while hasMore {
            index = index.next
            let context: ApplyContext = self.context
            guard kind == .writes else {
                advance(group, at: context)
                hasMore = stream.answer(call: call, from: stores[group], at: time) == true
                continue
            }
            if let error = writeFailure.take() { return stream.fail(call: call, error) }
            let command = stream.calls[call].payload
            if group == fullGroup, command.withUnsafeBytes(KeyValueStore.addsData(encoded:)) {
                return stream.fail(call: call, "OOM full")
            }
            longestCommandBytes = max(longestCommandBytes, command.count)
            entryCount += 1
            var replies = ByteWriter()
            let isApplied = command.withUnsafeBytes {
                stores[group].applyEdits($0, at: context, &replies)
            }
            guard isApplied else { return stream.fail(call: call, "ERR malformed") }
            if replies.bytes != KeyValueStore.lockedReply {
                hasMore = replies.bytes.withUnsafeBytes { stream.complete(call: call, reply: $0) }
            } else if !stream.divide(call: call) {
                hasMore = stream.fail(commandOf: call, "ERR locked")
            }
        }
    }
}

extension KeyValueStore {
    /// The same content on another replica: the records are elsewhere.
    func onAnotherReplica(seed: UInt64) -> KeyValueStore {
        var snapshot = snapshot()
        var writer = ByteWriter()
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: 2 << 20, alignment: 8)
        defer { memory.deallocate() }
        var pieces = SnapshotPieces {
            writer.removeAll()
            guard snapshot.writePiece(into: &writer) else { return nil }
            memory.copyBytes(from: writer.bytes)
            return UnsafeRawBufferPointer(rebasing: memory[..<writer.count])
        }
        var copy = KeyValueStore(tableSeed: seed)
        do { try copy.restore(from: &pieces) } catch { preconditionFailure("\(error)") }
        return copy
    }
}

/// A command as clients send it.
func resp(_ words: [[UInt8]]) -> [UInt8] {
    var bytes = Array("*\(words.count)\r\n".utf8)
    for word in words { bytes += Array("$\(word.count)\r\n".utf8) + word + [13, 10] }
    return bytes
}

func resp(_ words: String...) -> [UInt8] { resp(words.map { Array($0.utf8) }) }
