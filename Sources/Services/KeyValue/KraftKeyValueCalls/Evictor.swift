import KraftCalls
import KraftKeyValue
import Synchronization

/// Evicts the least used keys when memory is short, so that the store can serve as a cache.
///
/// Reads are in no log, and any replica may answer them. A group's leader therefore doesn't know by
/// itself which keys are in use. Each node has one evictor, which does two things every `interval`:
///
/// 1. It tells each group's leader which keys this node's clients have read. The reports have a
///    size limit, and a lost report only makes the choice of victims worse.
/// 2. For each group that this node leads and that must shrink, it asks the store for victims and
///    proposes the command that removes them. All replicas thus remove the same keys.
///
/// The command names each victim with its version, so a key that was written meanwhile stays. A
/// group has at most one round of eviction in flight. A short `rest` follows each round, so that
/// the next round sees the memory that was freed.
///
/// `@unchecked Sendable`: loop-confined, except for `keysOffLoop`.
package final class Evictor: @unchecked Sendable {
    private static let interval = Duration.milliseconds(10)
    /// While memory is short, the routing is refreshed at every so many ticks.
    private static let ticksPerRefresh: Int = 25
    /// After a round, the nodes' reported memory levels need this long to show its effect.
    private static let rest = Duration.milliseconds(15)
    /// The limits on unreported reads, for each group and in total. Further reads aren't reported.
    private static let (groupLimitBytes, limitBytes) = (256 << 10, 4 << 20)
    /// Of the keys that other threads read in one `interval`, all are reported up to the first size,
    /// and one in eight up to the second.
    private static let offLoopLimitBytes: (all: Int, sampled: Int) = (32 << 10, 256 << 10)

    /// The keys that other threads have read, as blobs. Nobody waits for this lock.
    private let keysOffLoop = Mutex<(keys: ByteWriter, dice: UInt64)>((ByteWriter(), 0))
    private let keyspace: LoopKeyspace
    private let count: (Int) -> Void
    private var reads: [Route: [UInt8]] = [:]
    private var readBytes = 0
    private var tickCount: Int = 0
    private var evicting: Set<GroupName> = []

    /// - Parameter count: Is told how many keys each round has evicted.
    package init(_ keyspace: LoopKeyspace, count: @escaping @Sendable (Int) -> Void) {
        (self.keyspace, self.count) = (keyspace, count)
    }

    /// Starts the evictor, which then runs until the node stops or the keyspace is deleted. May be called on any thread.
    package func start() { keyspace.execute { [self] in tick() } }

    /// Records reads for the next report to the group's leader.
    ///
    /// - `payload`: encoded `StoreReads`.
    package func note(reads payload: [UInt8], in route: Route) {
        guard readBytes < Evictor.limitBytes else { return }
        readBytes += reads[route, default: []].appendRead(payload, upTo: Evictor.groupLimitBytes)
    }

    package func note(readOf key: [UInt8]) {
        note(reads: StoreReads.payload(reading: key), in: keyspace.route(onLoop: key))
    }

    /// Like `note(readOf:)`, from any thread.
    package func note(readOffLoop key: [UInt8]) {
        keysOffLoop.withLockIfAvailable { state in
            // Steps of the golden ratio don't pick the same keys of a repeated list each time.
            state.dice &+= 0x9E37_79B9_7F4A_7C15
            let limit: (all: Int, sampled: Int) = Evictor.offLoopLimitBytes
            if state.keys.count < (state.dice >> 61 == 0 ? limit.sampled : limit.all) {
                state.keys.writeBlob(key)
            }
        }
    }

    private func takeKeysOffLoop() {
        let keys: ByteWriter? = keysOffLoop.withLockIfAvailable { state in
            defer { state.keys = ByteWriter() }
            return state.keys
        }
        keys?.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            while let key = try? reader.readBlob() { note(readOf: Array(key)) }
        }
    }

    private func tick() {
        guard !keyspace.table.isClosed else { return }
        takeKeysOffLoop()
        for (route, query) in reads.sorted(by: {
            ($0.key.group, $0.key.epoch) < ($1.key.group, $1.key.epoch)
        }) { ask(query, of: route) { _ in } }
        (reads, readBytes) = ([:], 0)
        // This node may lead groups that its routing doesn't list, because no request has told it
        // of a split.
        tickCount += 1
        if tickCount.isMultiple(of: Evictor.ticksPerRefresh), keyspace.caller.network.isMemoryShort
        {
            keyspace.learn()
        }
        for (route, perMille) in keyspace.evictions where evicting.insert(route.group).inserted {
            evict(perMille, from: route)
        }
        _ = keyspace.after(Evictor.interval) { [self] in tick() }
    }

    private func evict(_ perMille: Int, from route: Route) {
        let end = { [self] in
            _ = keyspace.after(Evictor.rest) { [self] in evicting.remove(route.group) }
        }
        ask([StoreQuery.victims.rawValue, UInt8(clamping: perMille)], of: route) { [self] command in
            guard !command.isEmpty else { return end() }
            let call = Call([]) { [count] reply in
                // The reply is the number of evicted keys, in four little-endian bytes.
                count(reply.prefix(4).reversed().reduce(0) { $0 << 8 | Int($1) })
                end()
            }
            keyspace.propose(
                command, to: route, in: .none, timeout: keyspace.extended(.seconds(2)), call)
        }
    }

    private func ask(_ query: [UInt8], of route: Route, then: @escaping ([UInt8]) -> Void) {
        let call = Call(query, then)
        call.needsLeader = true
        // A stale read is good enough, because a victim that has changed isn't removed.
        keyspace.read(route, .bounded(.seconds(10)), timeout: keyspace.extended(.seconds(1)), call)
    }

    /// Passes a query's or command's reply to a closure. The closure gets no bytes if the call
    /// fails.
    private final class Call: GroupCall, @unchecked Sendable {
        private let query: [UInt8]
        private let then: ([UInt8]) -> Void

        init(_ query: [UInt8], _ then: @escaping ([UInt8]) -> Void) {
            (self.query, self.then) = (query, then)
        }

        override func encodedQuery() -> [UInt8] { query }
        override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
            then(Array(reply))
        }
        override func failed(_ error: KraftError) { then([]) }
    }
}

extension [UInt8] {
    /// Adds encoded reads to a report unless it is full, and returns the number of added bytes.
    fileprivate mutating func appendRead(_ payload: [UInt8], upTo limitBytes: Int) -> Int {
        if isEmpty { append(StoreQuery.used.rawValue) }
        guard count + payload.count < limitBytes else { return 0 }
        append(contentsOf: payload)
        return payload.count
    }
}
