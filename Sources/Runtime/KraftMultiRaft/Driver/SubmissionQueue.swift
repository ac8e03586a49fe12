import KraftLoop
import Synchronization

/// A proposal, read or session change on its way to the event loop. It is plain data, so that
/// releasing a batch costs nothing.
struct Submission {
    enum Kind {
        case propose, proposeMany, read, localRead
        /// The bytes begin with the session and the sequence number.
        case proposeInSession
        case changeSessions
    }

    var kind: Kind
    /// Retained from `submit` until the loop takes it. Before that, the caller keeps the call
    /// alive: a strong reference here would be counted on each copy.
    fileprivate(set) var call: Unmanaged<Call>
    var slot: GroupSlot
    /// Needed because the slot may have been reused since the handle was made.
    var group: GroupID
    /// The version of the group's key range that the caller expects.
    var route: Epoch?
    var freshness = ReadFreshness.linearizable
    var deadline: Instant
    /// The range of its commands in the batch's bytes.
    var start = 0
    var count = 0
    /// The number of requests in it. Each gets a token.
    var requestCount = 1

    init(
        _ kind: Kind, _ call: Call, slot: GroupSlot, group: GroupID, route: Epoch? = nil,
        deadline: Instant
    ) {
        self.kind = kind
        self.call = Unmanaged.passUnretained(call)
        (self.slot, self.group, self.route, self.deadline) = (slot, group, route, deadline)
    }
}

/// Carries requests from any thread to the event loop.
///
/// `Group` handles submit requests, and the `NodeDriver` takes all queued requests once in each
/// turn of the loop. Only the first request of a batch wakes the loop. The queue is limited in
/// requests and in bytes; beyond either limit, a request fails with `overloaded`.
final class SubmissionQueue: Sendable {
    struct Batch {
        var submissions: [Submission] = []
        /// The commands of all submissions.
        var bytes = ByteWriter()
        var requestCount = 0

        mutating func removeAll() {
            // Don't keep the memory of a burst forever.
            let isSmall = bytes.count <= 1 << 20
            submissions.removeAll(keepingCapacity: isSmall)
            if isSmall { bytes.removeAll() } else { bytes = ByteWriter() }
            requestCount = 0
        }
    }

    private struct State {
        var batch = Batch()
        var isClosed = false
    }

    let loop: EventLoop
    private let requestLimit: Int
    private let sizeLimitBytes: Int
    private let state = Mutex(State())

    init(_ loop: EventLoop, requestLimit: Int, sizeLimitBytes: Int) {
        self.loop = loop
        self.requestLimit = requestLimit
        self.sizeLimitBytes = sizeLimitBytes
    }

    /// Queues a call, or returns the reason for refusing it. A refused call has no effect.
    func submit(_ submission: Submission, _ command: ByteWriter? = nil) -> KraftError? {
        guard let command else {
            return submit(submission, UnsafeRawBufferPointer(start: nil, count: 0))
        }
        return command.bytes.withUnsafeBytes { submit(submission, $0) }
    }

    private func submit(
        _ submission: Submission, _ command: UnsafeRawBufferPointer
    ) -> KraftError? {
        let admission = state.withLock { state -> Admission in
            guard !state.isClosed else { return .closed }
            guard state.batch.requestCount + submission.requestCount <= requestLimit,
                state.batch.bytes.count + command.count <= sizeLimitBytes
            else { return .full }
            let wasEmpty = state.batch.submissions.isEmpty
            var submission = submission
            _ = submission.call.retain()
            submission.start = state.batch.bytes.count
            submission.count = command.count
            state.batch.bytes.write(raw: command)
            state.batch.requestCount += submission.requestCount
            state.batch.submissions.append(submission)
            return wasEmpty ? .first : .queued
        }
        var group: GroupName? { submission.call.takeUnretainedValue().group }
        switch admission {
        case .queued: return nil
        case .first:
            loop.wake()
            return nil
        case .closed:
            return .notRunning(group)
        case .full:
            let isTooLong = state.withLock { $0.batch.bytes.count + command.count > sizeLimitBytes }
            let limit = isTooLong ? "\(sizeLimitBytes) bytes" : "\(requestLimit) requests"
            return KraftError(
                .overloaded,
                "too many requests are waiting for the event loop: the limit is \(limit)",
                group: group)
        }
    }

    private enum Admission {
        case queued
        /// The queue was empty, so the loop must be woken.
        case first
        case closed
        case full
    }

    /// Swaps the queued batch for an empty one. Called on the loop.
    func take(_ batch: inout Batch) {
        state.withLock { swap(&$0.batch, &batch) }
    }

    /// Refuses all calls from now on.
    func close() { state.withLock { $0.isClosed = true } }
}
