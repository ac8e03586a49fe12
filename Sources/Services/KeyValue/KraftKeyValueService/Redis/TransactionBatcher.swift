import KraftKeyValue
import KraftMultiRaft

/// Schedules the transactions of a port's connections. Used only on the node's event loop.
///
/// A transaction waits until the earlier ones on its keys have ended, so they don't fight for locks.
/// Pipelines that wait at the same time are merged into a batch, and share its log entries.
///
/// A pipeline whose keys are free starts at once if nothing is in flight. Otherwise its batch starts
/// when the others have ended, when it is long enough, or after `waitLimit`.
final class TransactionBatcher {
    typealias Completion = (Transaction.Outcome) -> Void
    /// Gets the outcome, and when the line last moved ahead of the request; 0 if it never did.
    typealias Answer = (Transaction.Outcome, _ movedAt: UInt64) -> Void

    struct Request {
        var transaction: Transaction
        var name: String?
        var timeout: Nanoseconds
        /// A pipeline keeps its place for as long as the line moves. Any other request's wait counts
        /// against its timeout, because a client would repeat a late command.
        var isPipeline: Bool = false
        /// Only for edits with short replies, and no conditions.
        var mayShare: Bool = false
        /// Set by the batcher if it has waited for keys. Other nodes then probably want them too.
        var isContended: Bool = false
    }

    private final class Batch {
        /// A batch waits only for those with lower numbers, so there is no deadlock.
        let number: Int
        var request: Request
        let since: UInt64
        /// When a batch ahead of it last got its outcome.
        var movedAt: UInt64 = 0
        var sizeBytes: Int = 0
        var keyHashes: [Int] = []
        /// The owners of its steps. Empty once it has started or timed out.
        var members: [(steps: Range<Int>, then: Answer)] = []
        var blockerCount: Int = 0
        var dependents: [Batch] = []
        var isReleased: Bool = false

        init(number: Int, _ request: Request, since: UInt64) {
            self.number = number
            self.request = request
            self.since = since
        }

        var stepCount: Int { members.last?.steps.upperBound ?? 0 }
    }

    /// A batch whose keys are free doesn't wait for more steps than this.
    static let stepGoal: Int = 512
    static let waitLimit: Duration = .milliseconds(10)
    /// After this time in flight, a batch holds up no others. It may wait for a group that they don't need.
    static let stallLimit: Duration = .milliseconds(750)
    static let stepLimits: ClosedRange<Int> = 1_024...4_096
    private static let sizeLimitBytes: Int = 256 << 10
    /// A batch should hold its locks well below the age at which they are cleaned up.
    private static let slowNanoseconds: UInt64 = LockLine.leastLockAge.rawValue * 2 / 5
    private static let tooLate: KraftError = KraftError(
        .unavailable, "other transactions have locked the keys for too long")

    /// The most steps of a batch. Long batches cost less for each step, but hold their locks longer.
    private(set) var stepLimit: Int = stepLimits.lowerBound

    private let now: () -> UInt64
    private let execute: (Request, @escaping Completion) -> Void
    private let after: (Duration, @escaping () -> Void) -> Bool
    /// The last batch that uses each key, by the key's hash. A collision only costs a wait.
    private var lastUsers: [Int: Batch] = [:]  // ordered: looked up only
    /// The batches that take further pipelines: those whose keys are free, and those that must wait.
    private var free: Batch?
    private var blocked: Batch?
    /// The batches that are being started. One that fails at once may add others.
    private var starting: ArraySlice<Batch> = []
    private var batchCount: Int = 0
    private var inFlightCount: Int = 0

    /// - Parameter now: A monotonic clock, in nanoseconds.
    /// - Parameter after: Starts a timer, or returns false.
    init(
        now: @escaping () -> UInt64,
        execute: @escaping (Request, @escaping Completion) -> Void,
        after: @escaping (Duration, @escaping () -> Void) -> Bool
    ) {
        self.now = now
        self.execute = execute
        self.after = after
    }

    /// Calls `then` once, perhaps before it returns. A failure may be due to another member's keys.
    func add(_ request: Request, then: @escaping Answer) {
        let transaction: Transaction = request.transaction
        let hashes: [Int] =
            transaction.steps.map { $0.key.hashValue }
            + transaction.conditions.map { $0.key.hashValue }
        var earlier: [Batch] = []
        for hash in hashes where !lastUsers.isEmpty {
            if let user = lastUsers[hash], !earlier.contains(where: { $0 === user }) {
                earlier.append(user)
            }
        }
        let batch: Batch = join(request, behind: earlier)
        batch.members.append((batch.stepCount..<batch.stepCount + transaction.steps.count, then))
        batch.keyHashes += hashes
        for hash in hashes { lastUsers[hash] = batch }
        for other in earlier where other !== batch && other.dependents.last !== batch {
            other.dependents.append(batch)
            batch.blockerCount += 1
            batch.request.isContended = true
        }
        schedule(batch)
    }

    /// Adds the request's steps to an open batch, or begins another one.
    private func join(_ request: Request, behind earlier: [Batch]) -> Batch {
        let sizeBytes: Int = request.transaction.sizeBytes
        if request.mayShare, let open = earlier.allSatisfy({ $0 === free }) ? free : blocked,
            earlier.allSatisfy({ $0.number <= open.number }),
            open.stepCount + request.transaction.steps.count <= stepLimit,
            open.sizeBytes + sizeBytes <= Self.sizeLimitBytes
        {
            open.request.transaction.steps += request.transaction.steps
            open.sizeBytes += sizeBytes
            return open
        }
        batchCount += 1
        let batch = Batch(number: batchCount, request, since: now())
        batch.sizeBytes = sizeBytes
        if request.mayShare { if earlier.isEmpty { free = batch } else { blocked = batch } }
        return batch
    }

    private func schedule(_ batch: Batch) {
        guard batch.blockerCount == 0 else {
            guard !batch.request.isPipeline else { return }
            _ = after(Duration(batch.request.timeout)) { [weak batch] in
                batch?.members.popLast()?.then(.failed(Self.tooLate), 0)
            }
            return
        }
        guard batch === free, inFlightCount > 0, batch.stepCount < Self.stepGoal,
            batch.sizeBytes < Self.sizeLimitBytes / 2
        else { return release(batch) }
        if batch.members.count == 1, !after(Self.waitLimit, { [self] in release(batch) }) {
            release(batch)
        }
    }

    /// Starts a batch, without a recursion as deep as the line.
    private func release(_ batch: Batch) {
        guard !batch.isReleased else { return }
        batch.isReleased = true
        if free === batch { free = nil }
        if blocked === batch { blocked = nil }
        starting.append(batch)
        guard starting.count == 1 else { return }
        while let next = starting.first {
            start(next)
            starting.removeFirst()
        }
        starting = []
    }

    private func start(_ batch: Batch) {
        let members: [(steps: Range<Int>, then: Answer)] = batch.members
        let began: UInt64 = now()
        let since: UInt64 = max(batch.since, batch.request.isPipeline ? batch.movedAt : 0)
        let deadline: UInt64 = since + batch.request.timeout.rawValue
        batch.members = []
        inFlightCount += 1
        let ended: Completion = { [self] outcome in
            forgetKeys(of: batch)
            switch outcome {
            case .committed(let replies):
                adaptLimit(to: replies.count, nanoseconds: now() - began)
                for member in members {
                    let own: Range<Int> = member.steps.clamped(to: replies.indices)
                    member.then(.committed(replies: Array(replies[own])), batch.movedAt)
                }
                batch.movedAt = now()
            case .refused, .failed:
                for member in members { member.then(outcome, batch.movedAt) }
                if case .refused = outcome { batch.movedAt = now() }
            }
            inFlightCount -= 1
            releaseDependents(of: batch)
            if inFlightCount == 0, let free { release(free) }
        }
        guard !members.isEmpty, began < deadline else { return ended(.failed(Self.tooLate)) }
        batch.request.timeout = Nanoseconds(deadline - began)
        if batch.request.isPipeline {
            batch.request.transaction.wholePartLimit = Self.stepLimits.upperBound
        }
        _ = after(Self.stallLimit) { [self, weak batch] in
            guard let batch else { return }
            forgetKeys(of: batch)
            releaseDependents(of: batch)
        }
        execute(batch.request, ended)
    }

    private func adaptLimit(to stepCount: Int, nanoseconds: UInt64) {
        if nanoseconds > Self.slowNanoseconds {
            stepLimit = max(stepLimit / 2, Self.stepLimits.lowerBound)
        } else if nanoseconds < Self.slowNanoseconds / 2, stepCount > stepLimit / 2 {
            stepLimit = min(stepLimit * 2, Self.stepLimits.upperBound)
        }
    }

    private func forgetKeys(of batch: Batch) {
        for hash in batch.keyHashes {
            if let user = lastUsers.removeValue(forKey: hash), user !== batch {
                lastUsers[hash] = user
            }
        }
    }

    private func releaseDependents(of batch: Batch) {
        let dependents: [Batch] = batch.dependents
        batch.dependents = []
        for next in dependents {
            next.movedAt = max(next.movedAt, batch.movedAt)
            next.blockerCount -= 1
            if next.blockerCount == 0 { release(next) }
        }
    }
}
