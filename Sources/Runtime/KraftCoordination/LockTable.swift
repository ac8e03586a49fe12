import KraftMachines

/// The state machine of locks: for each name a holder, and a queue of waiters.
///
/// Holders and waiters have leases on the group's clock. Only commands act on a lease that has run
/// out. So a transaction that locks the name to check a token holds up the next grant
/// until it has ended.
///
/// A holder counts on its own monotonic clock, while the group's clock can jump forward: when another
/// node leads, or when the wall clocks are set. So from one entry to the next, leases age by an eighth
/// of the shortest lease at most, and the table asks for entries often enough.
///
/// A fencing token is the time of its grant, in 1,024ths of a millisecond, or the last token plus one
/// if that is more. So tokens rise even if the table is lost, as in a restore.
package struct LockTable: KeyedStateMachine, Sendable {
    package static let keyspace: String = "kraft-locks"
    package static let division: KeyDivision = .hash(groups: 1)
    /// What `stateSize` counts for each holder and waiter.
    package static let claimSizeBytes: Int = 128

    /// The limits on the claims of one lock, and of one group. They bound the memory, because a full
    /// node doesn't refuse locks.
    private static let (queueLimit, claimLimit): (Int, Int) = (1_024, 65_536)
    /// The bounds of `stepLimit`.
    private static let (shortestStep, longestStep): (UInt64, UInt64) = (25, 60_000)
    /// After this many steps, the locks whose leases have all run out are removed.
    private static let stepsPerSweep: UInt64 = 16
    /// A shorter time between two entries doesn't count as an outage.
    private static let shortestOutage: UInt64 = 1_000

    private struct Lease: Sendable, Codable {
        var claimant: LockClaimant
        var ttl: UInt64
        var end: UInt64
        /// The time that its claimant relies on: `ttl`, or the lease in the queue if that is shorter.
        var span: UInt64
        /// 0 for a waiter.
        var token: UInt64 = 0
        /// False while a lock that was handed to a waiter still has that waiter's short lease.
        var isConfirmed: Bool = false

        /// Whether the last renewal was a `keepAlive`, which adds 1 to `span`.
        var outlivesOutages: Bool { span > ttl }
    }

    private typealias Summary = (token: UInt64?, claimCount: Int)

    private struct Lock: Sendable, Codable, BinaryCodable {
        var holder: Lease?
        var waiters: [Lease] = []

        var claimCount: Int { waiters.count + (holder == nil ? 0 : 1) }
        /// What long polls depend on.
        /// Inlining it into `remove` crashes the optimizer of Swift 6.3.
        @inline(never) var summary: Summary { (holder?.token, claimCount) }
        var leases: [Lease] { waiters + (holder.map { [$0] } ?? []) }

        func status(at now: UInt64) -> LockStatus? {
            holder.map {
                LockStatus(
                    claimant: $0.claimant, token: $0.token,
                    remainingMilliseconds: max($0.end, now) - now)
            }
        }
    }

    /// By the bytes of their names. No lock here is without claims.
    private var locks: [[UInt8]: Lock] = [:]
    /// The sum of the locks' `claimCount`.
    private var claimCount: Int = 0
    /// Derived from `locks`: the hashes of the grants, and their sum weighted by the locks' claims.
    private var marks = PrefixMarks()
    package private(set) var longPollMark: UInt64 = 0
    private var lastToken: UInt64 = 0
    private var nextSweep: UInt64 = 0
    /// The group's time at the last entry, and the most that leases age until the next.
    private var (lastTime, stepLimit): (UInt64, UInt64) = (0, LockTable.longestStep)

    package init() {}

    package static func key(of command: LockCommand) -> [UInt8] { Array(command.name.utf8) }
    package static func key(of query: LockQuery) -> [UInt8]? {
        query.list == nil ? Array(query.name.utf8) : nil
    }
    package static func isSlow(_ query: LockQuery) -> Bool { query.list?.limit ?? 0 > 0 }
    package static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool { false }

    package static func isRefusal(_ reply: LockReply) -> Bool {
        if case .lost = reply { true } else { false }
    }

    package static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        var reader: ByteReader = ByteReader(command)
        guard let command = try? LockCommand(from: &reader) else { return false }
        return command.fault == nil && reader.remaining == 0
    }

    // MARK: Commands

    package mutating func apply(_ command: LockCommand, at context: ApplyContext) -> LockReply {
        // The steps of a transaction don't pass `canDecode`.
        guard command.fault == nil else { return .lost }
        let (key, now): ([UInt8], UInt64) = (Array(command.name.utf8), context.time.milliseconds)
        step(to: now)
        if locks.isEmpty { sweep() }
        let old: Summary = locks[key]?.summary ?? (nil, 0)
        var lock: Lock = remove(key, updatesMarks: false) ?? Lock()
        settle(&lock, at: now)
        let reply: LockReply = apply(command.action, to: &lock, at: now)
        settle(&lock, at: now)
        insert(lock, key, updatesMarks: false)
        updateMarks(of: key, from: old, to: lock.summary)
        for lease in [lock.holder, lock.waiters.last] { shortenSteps(for: lease) }
        return reply
    }

    private mutating func apply(_ action: LockCommand.Action, to lock: inout Lock, at now: UInt64)
        -> LockReply
    {
        switch action {
        case .acquire(let claimant, let ttl, let queueTTL):
            let lease: Lease = Lease(
                claimant: claimant, ttl: ttl, end: now + queueTTL, span: min(ttl, queueTTL))
            return acquire(&lock, lease, at: now)
        case .withdraw(let claimant):
            lock.waiters.removeAll { $0.claimant == claimant }
            if lock.holder?.claimant == claimant, lock.holder?.isConfirmed == false {
                lock.holder = nil
            }
            return .done
        case .renew(let token):
            guard lock.holder?.token == token else { return .lost }
            return confirm(&lock, at: now)
        case .keepAlive(let token):
            guard let holder = lock.holder, holder.token == token else { return .lost }
            _ = confirm(&lock, at: now)
            lock.holder?.span += 1
            return .alive(ttl: holder.ttl)
        case .release(let token):
            if lock.holder?.token == token { lock.holder = nil }
            return .done
        case .check(let token):
            return lock.holder?.token == token ? .held(token: token) : .lost
        }
    }

    private mutating func acquire(_ lock: inout Lock, _ lease: Lease, at now: UInt64) -> LockReply {
        let hasRoom: Bool = claimCount + lock.claimCount < LockTable.claimLimit
        guard let status = lock.status(at: now) else {
            guard hasRoom else { return .crowded }
            lock.holder = Lease(
                claimant: lease.claimant, ttl: lease.ttl, end: now, span: lease.ttl,
                token: nextToken(at: now))
            return confirm(&lock, at: now)
        }
        if status.claimant == lease.claimant {
            lock.holder?.ttl = lease.ttl
            return confirm(&lock, at: now)
        }
        // A lease that ends now takes its waiter out of the queue.
        if let index = lock.waiters.firstIndex(where: { $0.claimant == lease.claimant }) {
            lock.waiters[index] = lease
        } else if lease.end > now {
            guard hasRoom, lock.waiters.count < LockTable.queueLimit else { return .crowded }
            lock.waiters.append(lease)
        }
        return .busy(status)
    }

    /// Gives the holder its whole `ttl` from now on. A lease is never shortened.
    private func confirm(_ lock: inout Lock, at now: UInt64) -> LockReply {
        guard var holder = lock.holder else { return .lost }
        (holder.end, holder.isConfirmed) = (max(holder.end, now + holder.ttl), true)
        holder.span = holder.ttl
        lock.holder = holder
        return .held(token: holder.token)
    }

    /// Drops the leases that have run out, and hands a free lock to the first waiter. That waiter may
    /// be dead, so it gets no more time than it has in the queue.
    private mutating func settle(_ lock: inout Lock, at now: UInt64) {
        lock.waiters.removeAll { $0.end <= now }
        if let holder = lock.holder, holder.end <= now { lock.holder = nil }
        guard lock.holder == nil, !lock.waiters.isEmpty else { return }
        var first: Lease = lock.waiters.removeFirst()
        (first.token, first.end) = (nextToken(at: now), min(first.end, now + first.ttl))
        lock.holder = first
    }

    private mutating func nextToken(at now: UInt64) -> UInt64 {
        lastToken = max(lastToken + 1, now << 10)
        return lastToken
    }

    private mutating func remove(_ key: [UInt8], updatesMarks: Bool = true) -> Lock? {
        guard let lock = locks.removeValue(forKey: key) else { return nil }
        claimCount -= lock.claimCount
        if updatesMarks { updateMarks(of: key, from: lock.summary, to: (nil, 0)) }
        return lock
    }

    private mutating func insert(_ lock: Lock, _ key: [UInt8], updatesMarks: Bool = true) {
        guard lock.claimCount > 0 else { return }
        locks[key] = lock
        claimCount += lock.claimCount
        if updatesMarks { updateMarks(of: key, from: (nil, 0), to: lock.summary) }
    }

    private mutating func updateMarks(of key: [UInt8], from old: Summary, to new: Summary) {
        guard old != new else { return }
        let before: UInt64 = old.token.map { PrefixMarks.hash(key, $0) } ?? 0
        let after: UInt64 = new.token.map { PrefixMarks.hash(key, $0) } ?? 0
        marks.add(after &- before, to: key)
        longPollMark &+= after &* UInt64(new.claimCount) &- before &* UInt64(old.claimCount)
    }

    // MARK: Time

    package var nextDeadline: GroupTime? {
        locks.isEmpty ? nil : GroupTime(milliseconds: min(nextSweep, lastTime + stepLimit / 2))
    }

    /// Grants nothing, because a transaction may have locked a name.
    package mutating func advance(at context: ApplyContext) {
        step(to: context.time.milliseconds)
        if nextSweep <= lastTime { sweep() }
    }

    /// Lets the leases age until `now`, but by no more than `stepLimit`.
    private mutating func step(to now: UInt64) {
        if now > lastTime + max(stepLimit, LockTable.shortestOutage) { discountOutage() }
        if now > lastTime + stepLimit { postpone(by: .milliseconds(now - lastTime - stepLimit)) }
        lastTime = max(lastTime, now)
    }

    /// Gives most of the coming step back to the leases that outlive outages. Each leader that fails
    /// at once may leave an entry behind, and eight whole steps would use a lease up.
    private mutating func discountOutage() {
        for (key, lock) in locks {
            guard let holder = lock.holder, holder.outlivesOutages, holder.end > lastTime
            else { continue }
            locks[key]?.holder?.end = holder.end + stepLimit - stepLimit / 16
        }
    }

    private mutating func shortenSteps(for lease: Lease?) {
        guard let lease else { return }
        stepLimit = min(stepLimit, max(lease.span / 8, LockTable.shortestStep))
        nextSweep = min(nextSweep, lastTime + LockTable.stepsPerSweep * stepLimit)
    }

    /// Removes the locks whose leases have all run out, and fits the steps to the other leases.
    private mutating func sweep() {
        stepLimit = LockTable.longestStep
        nextSweep = lastTime + LockTable.stepsPerSweep * stepLimit
        for (key, lock) in locks {
            let running: [Lease] = lock.leases.filter { $0.end > lastTime }
            if running.isEmpty { _ = remove(key) }
            for lease in running { shortenSteps(for: lease) }
        }
    }

    // MARK: Queries

    package func answer(_ query: LockQuery) -> LockStatus? { answer(query, at: .zero) }

    package func answer(_ query: LockQuery, at now: GroupTime) -> LockStatus? {
        let name: [UInt8] = Array(query.name.utf8)
        let time: UInt64 = min(now.milliseconds, lastTime + stepLimit)
        guard let request = query.list else { return locks[name]?.status(at: time) }
        // The end of a long poll is only a signal, which needs no scan.
        guard query.wait == nil else { return nil }
        let grants: [([UInt8], LockStatus)] = locks.compactMap { key, lock in
            key.starts(with: name) ? lock.status(at: time).map { (key, $0) } : nil
        }
        return LockStatus(
            claimant: LockClaimant(owner: "", nonce: 0), token: 0, remainingMilliseconds: 0,
            page: LockPage(grants, request, mark: marks.mark(of: name)))
    }

    package func longPollTimeout(for query: LockQuery) -> Duration? {
        let lock: Lock? = locks[Array(query.name.utf8)]
        let waits: Bool =
            switch query.wait {
            case .whileQueued(let claimant)?:
                lock?.waiters.contains { $0.claimant == claimant } ?? false
            case .whileToken(let token)?: lock?.holder?.token ?? 0 == token
            case .whileMark(let mark)?:
                query.list != nil && marks.mark(of: Array(query.name.utf8)) == mark
            case nil: false
            }
        return waits ? .milliseconds(min(query.waitMilliseconds, 60_000)) : nil
    }
}

// MARK: Parts

extension LockTable: PostponableStateMachine {
    package var stateSize: StateSize? {
        StateSize(keyCount: locks.count, byteCount: LockTable.claimSizeBytes * claimCount)
    }

    package mutating func split(off part: KeyPart) -> LockTable {
        split(off: locks.keys.filter { part.contains($0) })
    }

    package mutating func split(off keys: [[UInt8]]) -> LockTable {
        var other: LockTable = LockTable()
        (other.lastToken, other.nextSweep) = (lastToken, nextSweep)
        (other.lastTime, other.stepLimit) = (lastTime, stepLimit)
        for key in keys {
            if let lock = remove(key) { other.insert(lock, key) }
        }
        return other
    }

    package mutating func absorb(_ part: LockTable) {
        var part: LockTable = part
        part.step(to: lastTime)
        step(to: part.lastTime)
        (lastToken, nextSweep) = (max(lastToken, part.lastToken), min(nextSweep, part.nextSweep))
        if !part.locks.isEmpty { stepLimit = min(stepLimit, part.stepLimit) }
        for (key, lock) in part.locks { insert(lock, key) }
    }

    package mutating func postpone(by span: Duration) {
        let step: UInt64 = span.wholeMilliseconds
        (nextSweep, lastTime) = (nextSweep + step, lastTime + step)
        for key in Array(locks.keys) {
            locks[key]?.holder?.end += step
            for index in locks[key]?.waiters.indices ?? 0..<0 {
                locks[key]?.waiters[index].end += step
            }
        }
    }

    /// After a restore or a recovery, later grants than these may have been lost. So these count no
    /// more.
    package mutating func skipIdentifiers(upTo time: GroupTime) {
        lastToken = max(lastToken, time.milliseconds << 10)
        (locks, claimCount) = ([:], 0)
        (marks, longPollMark) = (PrefixMarks(), 0)
    }
}

extension LockTable: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        for number in [lastToken, nextSweep, lastTime, stepLimit] { writer.write(number) }
        locks.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (lastToken, nextSweep) = (try reader.read(), try reader.read())
        (lastTime, stepLimit) = (try reader.read(), try reader.read())
        for (key, lock) in try [[UInt8]: Lock](from: &reader) { insert(lock, key) }
    }
}

extension LockTable: BuiltInStateMachine {
    /// Most entries only renew leases.
    package static var hasLongPollMark: Bool { true }

    package static var hasClientKeys: Bool { true }

    package static func listedKeys(ofQuery bytes: [UInt8]) -> KeyInterval? {
        guard let query = ByteReader.value(LockQuery.self, of: bytes, as: .command),
            query.list != nil
        else { return nil }
        return KeyInterval(prefix: Array(query.name.utf8))
    }
}
