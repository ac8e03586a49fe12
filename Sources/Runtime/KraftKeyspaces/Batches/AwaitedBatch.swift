/// A `CallBatch` that one task awaits. The task is resumed once, when all requests have ended.
///
/// `@unchecked Sendable`: it belongs to the loop while its task waits. Once the task is resumed,
/// the loop writes no outcome any more.
package final class AwaitedBatch: CallBatch, @unchecked Sendable {
    /// The most requests in flight. A request's timeout begins when it starts.
    private static let windowLimit: Int = 1_024

    private enum Outcome {
        case unstarted
        case underWay(GroupCall)
        /// The range in `replies`.
        case replied(Range<Int>)
        indirect case failed(KraftError)
    }

    /// Gets each request's key, on the loop. Set it before `run`.
    package var willStart: ((UnsafeRawBufferPointer) -> Void)?
    private let task = SuspendedTask()
    // Exclusivity is unchecked, because accesses can't overlap and each request makes several.
    @exclusivity(unchecked) private var outcomes: [Outcome]
    @exclusivity(unchecked) private var replies = ByteWriter()
    /// `endedCount <= startedCount <= requests.count`.
    @exclusivity(unchecked) private var startedCount: Int = 0
    @exclusivity(unchecked) private var endedCount: Int = 0
    /// Whether a job that starts further requests is on its way.
    private var isContinuing: Bool = false

    /// - Parameter consistency: Nil if the requests are commands.
    package init(
        _ requests: EncodedRequests, _ consistency: ReadConsistency? = nil,
        in keyspace: LoopKeyspace, timeout: Nanoseconds
    ) {
        outcomes = Array(repeating: .unstarted, count: requests.count)
        super.init(requests, consistency, in: keyspace, timeout: timeout, parent: .current)
    }

    /// Makes all requests. Returns when they have ended, or soon if the task is cancelled.
    package func run() async {
        guard !outcomes.isEmpty else { return }
        do throws(KraftError) {
            try await RunningClosure.current?.admit(consistency.map(PlainCall.read) ?? .write)
        } catch {
            outcomes = Array(repeating: .failed(error), count: outcomes.count)
            return
        }
        _ = await task.wait {
            if !keyspace.execute({ [self] in startMore() }) { stop(.loopHasEnded) }
        } onCancel: {
            keyspace.execute { [self] in stop(.cancelled()) }
        }
    }

    /// After `run`, lends a request's reply or throws its error.
    package func withReply<Value>(
        at index: Int, _ body: (UnsafeRawBufferPointer) throws(KraftError) -> Value
    ) throws(KraftError) -> Value {
        switch outcomes[index] {
        case .replied(let range):
            return try replies.bytes.withUnsafeBufferPointer { bytes throws(KraftError) in
                try body(.init(rebasing: UnsafeRawBufferPointer(bytes)[range]))
            }
        case .failed(let error): throw error
        case .unstarted: throw .cancelled()
        case .underWay: preconditionFailure("the batch is under way")
        }
    }

    /// The group that owns a request's key, as far as this node knows.
    package func group(at index: Int) -> GroupName {
        requests.with(index) { key, _ in keyspace.table.route(Array(key)).route.group }
    }

    // MARK: On the loop

    private var isAwaited: Bool { !task.hasEnded }

    override func isAwaited(_ index: Int) -> Bool { isAwaited }

    private func startMore() {
        guard isAwaited else { return }
        let next: Range<Int> = startedCount..<min(requests.count, endedCount + Self.windowLimit)
        (startedCount, isContinuing) = (next.upperBound, false)
        if let willStart {
            for index in next { requests.with(index) { key, _ in willStart(key) } }
        }
        keyspace.caller.start(next, of: self)
    }

    override func began(_ index: Int, in call: GroupCall) {
        if isAwaited { outcomes[index] = .underWay(call) }
    }

    override func succeeded(_ index: Int, _ reply: UnsafeRawBufferPointer) {
        guard isAwaited else { return }
        replies.write(raw: reply)
        end(index, .replied(replies.count - reply.count..<replies.count))
    }

    override func failed(_ index: Int, _ error: KraftError) {
        if isAwaited { end(index, .failed(error)) }
    }

    private func end(_ index: Int, _ outcome: Outcome) {
        outcomes[index] = outcome
        endedCount += 1
        if endedCount == requests.count {
            if task.claim() { task.resume() }
        } else if startedCount < requests.count, startedCount - endedCount <= Self.windowLimit / 2,
            !isContinuing
        {
            // In a job of its own, so that requests which end at once don't hold the loop.
            isContinuing = true
            if !keyspace.execute({ [self] in startMore() }) { stop(.loopHasEnded) }
        }
    }

    /// Resumes the task early. Requests that haven't started get `error`.
    private func stop(_ error: KraftError) {
        guard task.claim() else { return }
        for index in outcomes.indices {
            switch outcomes[index] {
            case .unstarted: outcomes[index] = .failed(error)
            case .underWay(let call): outcomes[index] = .failed(keyspace.caller.cancel(call))
            case .replied, .failed: break
            }
        }
        task.resume()
    }
}
