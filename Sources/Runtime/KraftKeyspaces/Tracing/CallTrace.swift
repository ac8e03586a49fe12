import Tracing

/// Tells of the calls of one loop: it begins their spans, and keeps the slow ones. Loop-confined.
package final class CallObserver {
    /// `none` in a client.
    fileprivate let node: NodeID
    fileprivate let slowRequests: SlowRequests?
    fileprivate let threshold: Nanoseconds
    fileprivate let now: () -> Instant
    private let sampledShare: Double
    /// A call begins a trace whenever this reaches 1. Unchecked: accesses can't overlap.
    @exclusivity(unchecked) private var credit: Double = 0

    package init(
        node: NodeID = .none, slowRequests: SlowRequests? = nil, sampledShare: Double = 0,
        now: @escaping () -> Instant
    ) {
        (self.node, self.slowRequests, self.sampledShare, self.now) = (
            node, slowRequests, sampledShare, now
        )
        threshold = slowRequests?.threshold ?? Nanoseconds(.max)
    }

    /// How many of the next calls are sure to begin no trace, up to `limit`.
    func unsampledCount(upTo limit: Int) -> Int {
        guard sampledShare > 0 else { return limit }
        return Int(max(0, min(Double(limit), (1 - credit) / sampledShare - 1)))
    }

    /// Counts calls that share another's trace. Requires that none of them is sampled.
    func skip(_ count: Int) { credit += sampledShare * Double(count) }

    fileprivate func sample() -> TraceContext? {
        credit += sampledShare
        guard credit >= 1 else { return nil }
        credit -= 1
        return .root
    }
}

/// Follows one call or transaction for its span and for the node's slow requests. It decides nothing, but
/// for this: a follower sends a recorded command to the leader's node, which alone can tell its phases.
package struct CallTrace {
    package enum Role {
        case caller
        /// One attempt, for another node or a client.
        case server
        /// One command of a transaction.
        case part
    }

    /// The context of the next call. `begin` takes it.
    package var parent: TraceContext?
    /// Names the client's request. It is kept from call to call.
    package var describeRequest: (() -> String?)?
    package var phases: CallPhases = CallPhases(start: .zero)
    /// The other node that the call has waited for last.
    package var remote: NodeID = .none
    /// The replica that has the call's proposal, while it has it.
    package var slot: Int?
    /// The phase of the time between attempts.
    var pause: CallPhases.Phase = .routing
    var attemptCount: Int = 0
    var role: Role = .caller
    /// The transaction that gets the phases of this part.
    var whole: TransactionRun?
    private(set) var span: TraceSpan?
    /// Nil unless a call is being followed.
    private var observer: CallObserver?

    package var isOpen: Bool { observer != nil }
    var isRecorded: Bool { span?.span.isRecording == true }

    /// Whether the phases of the attempt that ends now will be shown.
    package func needsPhases(at now: Instant) -> Bool {
        guard let observer else { return false }
        return span != nil || whole != nil || phases.elapsed(at: now) >= observer.threshold
    }

    package mutating func end(_ phase: CallPhases.Phase) {
        if let observer { phases.end(phase, at: observer.now()) }
    }

    /// Takes over the phases of a transaction's command that has just ended.
    mutating func add(part: borrowing CallTrace) {
        phases.add(part.phases, after: pause)
        if !part.remote.isNone { remote = part.remote }
    }

    mutating func begin(
        _ operation: @autoclosure () -> String, by observer: CallObserver, at now: Instant
    ) {
        if let parent = parent.take() ?? (role == .caller ? observer.sample() : nil) {
            span = parent.startSpan(
                "kraft." + operation(), kind: role == .server ? .server : .internal)
        }
        guard span != nil || observer.slowRequests != nil && (role != .part || whole != nil) else {
            return
        }
        (self.observer, phases) = (observer, CallPhases(start: now))
        (remote, pause, attemptCount) = (.none, .routing, role == .server ? 1 : 0)
    }

    /// - Parameter isQuery: Only the node that answers a query knows whether it was a long poll, and lists
    ///   it itself. So here its time at other nodes doesn't make it slow.
    @inline(__always)
    mutating func finish(
        _ operation: @autoclosure () -> String, at contact: GroupContact?,
        _ failure: KraftError.Code?,
        isQuery: Bool = false
    ) {
        guard let now = observer?.now() else { return }
        if needsPhases(at: now) {
            report(operation(), contact, failure, isQuery: isQuery, at: now)
        }
        observer = nil
    }

    @inline(never)
    private mutating func report(
        _ operation: String, _ contact: GroupContact?, _ failure: KraftError.Code?, isQuery: Bool,
        at now: Instant
    ) {
        phases.end(failure == nil ? .apply : pause, at: now)
        whole.take()?.trace.add(part: self)
        let (span, trace, duration): (TraceSpan?, CallTrace, Nanoseconds) = (
            span.take(), self,
            Nanoseconds(
                phases.elapsed(at: now).rawValue
                    - (isQuery ? min(phases.remote, phases.elapsed(at: now)).rawValue : 0))
        )
        func report() -> CallReport {
            CallReport(
                operation: operation, request: trace.describeRequest?(),
                keyspace: contact?.table?.name,
                group: contact?.name, remote: trace.remote, attemptCount: trace.attemptCount,
                failure: failure,
                phases: trace.phases, duration: duration, traceID: span?.context.traceID)
        }
        if role != .part { observer?.slowRequests?.add(duration, at: now, report) }
        if span?.span.isRecording == true { span?.describe(report(), on: observer?.node ?? .none) }
        span?.end(failure)
    }
}

extension TraceSpan {
    fileprivate func describe(_ report: CallReport, on node: NodeID) {
        span.updateAttributes { attributes in
            attributes["kraft.request"] = report.request
            attributes["kraft.keyspace"] = report.keyspace
            attributes["kraft.group"] = report.group?.string
            attributes["kraft.node"] = node.isNone ? nil : Int(node.rawValue)
            attributes["kraft.remote_node"] =
                report.remote.isNone ? nil : Int(report.remote.rawValue)
            attributes["kraft.attempts"] = report.attemptCount
            for (phase, time) in report.phases.milliseconds {
                attributes["kraft.\(phase)_ms"] = time
            }
        }
    }
}

extension GroupCall {
    private var operation: String {
        switch attempt.work {
        case .read: "read"
        case .transact: "transaction.step"
        case .write, .other: "propose"
        }
    }

    /// Begins to follow a command or a query. A poll for changes isn't followed.
    package func beginTrace(
        as role: CallTrace.Role? = nil, by observer: CallObserver, at now: Instant
    ) {
        guard attempt.poll == nil else { return }
        if let role { trace.role = role }
        trace.begin(operation, by: observer, at: now)
        if let span = trace.span, let key = progress.key { span.set(key: key) }
    }

    func finishTrace(_ failure: KraftError.Code?) {
        trace.finish(operation, at: attempt.contact, failure, isQuery: !attempt.hasEffect)
    }
}
