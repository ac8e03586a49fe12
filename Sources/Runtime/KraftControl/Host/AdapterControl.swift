/// Lets tasks use one adapter (event loop) of a node. It runs their closures on the loop, and passes
/// their requests to the engine. These requests are rare, so each may allocate.
///
/// `@unchecked Sendable`: its variables are confined to the loop.
package final class AdapterControl: @unchecked Sendable {
    /// What the engine needs for a request to a group.
    package struct Request {
        package let slot: GroupSlot
        package let token: RequestToken
        package let deadline: Instant
        package let now: Instant
    }

    private enum Ending {
        case completed(Completion.Outcome, reply: [UInt8])
        case readable(GroupSlot)
        case abandoned
    }

    /// `@unchecked Sendable`: whoever claims the task writes the result, before it resumes the task.
    private final class Waiter<Value: Sendable>: @unchecked Sendable {
        let task: SuspendedTask = SuspendedTask()
        var result: Result<Value, KraftError>?

        func end(_ body: () throws(KraftError) -> Value) {
            let result: Result<Value, KraftError> = Result(catching: body)
            guard task.claim() else { return }
            self.result = result
            task.resume()
        }

        func fail(_ error: KraftError) { end { () throws(KraftError) in throw error } }
    }

    private static let requestLimit: Int = 1 << 20
    /// A worker may have to read a whole state.
    private static let workerTimeout: Nanoseconds = .seconds(600)

    /// Nil means the shared adapter.
    let name: String?
    package let host: any AdapterHost
    let calls: AdapterCalls
    /// The nodes that the configuration names for this adapter, this node among them.
    let nodes: [NodeID]
    /// The part of the adapter's status that never changes.
    let identity: NodeStatus
    /// Membership changes that were begun through this node, the newest last.
    var begunChanges: [ChangeID] = []
    private lazy var tokenPrefix: RequestToken = host.add(self)
    private var lastToken: RequestToken = 0
    private var requests: [RequestToken: (Ending) -> Void] = [:]

    package init(
        _ host: any AdapterHost, name: String?, calls: AdapterCalls, nodes: [NodeID],
        identity: NodeStatus
    ) {
        (self.host, self.name, self.calls) = (host, name, calls)
        (self.nodes, self.identity) = (nodes, identity)
    }

    // MARK: Closures

    /// Runs `body` on the loop and returns its result; nil if the loop has ended.
    func run<Value: Sendable>(_ body: @escaping @Sendable (AdapterControl) -> Value) async -> Value?
    {
        await withUnsafeContinuation { continuation in
            let isTaken: Bool = host.execute { continuation.resume(returning: body(self)) }
            if !isTaken { continuation.resume(returning: nil) }
        }
    }

    func inspect<Value: Sendable>(_ body: @escaping @Sendable (borrowing Engine) -> Value) async
        -> Value?
    {
        await run { $0.host.inspect(body) }
    }

    /// Passes input to the engine that needs no answer.
    func change(
        _ body: @escaping @Sendable (inout Engine, Instant) throws(KraftError) -> Void
    ) async throws(KraftError) {
        try await wait(for: nil) { [host] (waiter: Waiter<Void>) throws(KraftError) in
            try host.change(body)
            waiter.end {}
        }
    }

    /// Like `change(_:)`, for a group that must be on a serving adapter.
    func change(
        _ group: GroupName,
        _ body: @escaping @Sendable (inout Engine, GroupSlot, Instant) throws(KraftError) -> Void
    ) async throws(KraftError) {
        try await wait(for: group) { [self] (waiter: Waiter<Void>) throws(KraftError) in
            let slot: GroupSlot = try slot(of: group)
            try host.change { engine, now throws(KraftError) in try body(&engine, slot, now) }
            waiter.end {}
        }
    }

    /// Runs `body` on a group's state machine as it is now, on the machine's own thread.
    func withMachine<Value: Sendable>(
        of group: GroupName, _ body: @escaping @Sendable (MachineBox) -> Value
    ) async throws(KraftError) -> Value {
        try await wait(for: group, mayTakeEffect: false) { [host] waiter throws(KraftError) in
            guard let opened = host.opened(group), host.inspect({ $0.holdsData(opened.slot) })
            else { throw .noSuchGroup(group) }
            let box: MachineBox = opened.box
            if let blockingError = box.blockingError(group: group) { throw blockingError }
            guard box.anyWorker != nil else { return waiter.end { body(box) } }
            host.offload(for: box, deadline: host.now + AdapterControl.workerTimeout) {
                body(box)
            } then: {
                waiter.end($0.get)
            }
        }
    }

    // MARK: Requests

    /// Makes a request of the engine, and returns when it has ended. All closures run on the loop.
    ///
    /// - Parameter submit: Passes the request to the engine, with this token.
    /// - Parameter finish: Gets the outcome and the reply. Usually it calls `check`.
    func request<Value: Sendable>(
        about group: GroupName?,
        submit: @escaping @Sendable (RequestToken) throws(KraftError) -> Void,
        finish: @escaping @Sendable (Completion.Outcome, [UInt8]) throws(KraftError) -> Value
    ) async throws(KraftError) -> Value {
        try await wait(for: group) { [self] waiter throws(KraftError) in
            try begin(about: group, submit) { ending in
                guard case .completed(let outcome, let reply) = ending else {
                    return waiter.fail(.shutDown(.outcomeUnknown, group))
                }
                waiter.end { () throws(KraftError) in try finish(outcome, reply) }
            }
        }
    }

    /// A request that has no reply.
    func request(
        about group: GroupName?,
        submit: @escaping @Sendable (RequestToken) throws(KraftError) -> Void
    ) async throws(KraftError) {
        try await request(about: group, submit: submit) { [self] outcome, _ throws(KraftError) in
            try check(outcome, of: group)
        }
    }

    /// Replicates one of Kraft's own commands, without a session.
    func propose<Reply: BinaryCodable & Sendable>(
        _ entry: [UInt8], to group: GroupName, at epoch: Epoch? = nil, timeout: Duration
    ) async throws(KraftError) -> Reply {
        try await request(about: group) { [self] token throws(KraftError) in
            try submit(token, to: group, timeout: timeout) { engine, request in
                entry.withUnsafeBytes {
                    engine.propose(
                        request.slot, $0, route: epoch, token: token, deadline: request.deadline,
                        now: request.now)
                }
            }
        } finish: { [self] outcome, bytes throws(KraftError) in
            try check(outcome, of: group)
            guard let reply = ByteReader.value(Reply.self, of: bytes, as: .reply) else {
                throw .unreadableReply(group)
            }
            return reply
        }
    }

    /// Passes a request to a group. Call it in `submit`.
    func submit(
        _ token: RequestToken, to group: GroupName, timeout: Duration,
        _ body: (inout Engine, Request) throws(KraftError) -> Void
    ) throws(KraftError) {
        let slot: GroupSlot = try slot(of: group)
        host.refreshClock()
        try host.change { engine, now throws(KraftError) in
            try body(
                &engine,
                Request(slot: slot, token: token, deadline: now + Nanoseconds(timeout), now: now))
        }
    }

    /// Throws unless a request has succeeded.
    func check(_ outcome: Completion.Outcome, of group: GroupName?) throws(KraftError) {
        let cause: String? =
            outcome.mayBeHindered ? group.flatMap { host.cause(of: outcome, in: $0) } : nil
        if let error = KraftError(outcome, group: group, blockingReason: cause) { throw error }
    }

    /// A linearizable read: runs `body` once this node has applied every write that was acknowledged
    /// before the call.
    func read<Value: Sendable>(
        _ group: GroupName, timeout: Duration,
        _ body: @escaping @Sendable (GroupSlot, MachineBox) -> Value
    ) async throws(KraftError) -> Value {
        try await wait(for: group, mayTakeEffect: false) { [self] waiter throws(KraftError) in
            try begin(about: group) { token throws(KraftError) in
                try submit(token, to: group, timeout: timeout) { engine, request in
                    // The read is for whichever keys the group owns.
                    engine.read(
                        request.slot, .linearizable, route: engine.status(of: request.slot).epoch,
                        token: token, deadline: request.deadline, now: request.now)
                }
            } then: { [self] ending in
                waiter.end { () throws(KraftError) -> Value in
                    switch ending {
                    case .readable(let slot):
                        guard let box = host.openReplica(at: slot)?.box else { break }
                        if let blockingError = box.blockingError(group: group) {
                            throw blockingError
                        }
                        return body(slot, box)
                    case .completed(let outcome, _):
                        do throws(KraftError) { try check(outcome, of: group) } catch {
                            throw error.knownToHaveNoEffect
                        }
                    case .abandoned: throw .shutDown(.unavailable, group)
                    }
                    throw .noSuchGroup(group)
                }
            }
        }
    }

    /// Like `read`, without a query. Returns the applied index.
    @discardableResult
    package func barrier(_ group: GroupName, timeout: Duration) async throws(KraftError) -> LogIndex
    {
        let holdsData: Bool? = await inspect { engine in
            engine.slot(of: group).map { engine.holdsData($0) } ?? true
        }
        guard holdsData != false else {
            throw KraftError(.conflict, "a witness holds no data", group: group)
        }
        return try await read(group, timeout: timeout) { [host] slot, _ in
            host.inspect { $0.queriedIndex(of: slot) }
        }
    }

    func slot(of group: GroupName) throws(KraftError) -> GroupSlot {
        guard host.acceptsRequests else { throw .notRunning(group) }
        guard let slot = host.inspect({ $0.slot(of: group) }) else { throw .noSuchGroup(group) }
        return slot
    }

    private func begin(
        about group: GroupName?, _ submit: (RequestToken) throws(KraftError) -> Void,
        then: @escaping (Ending) -> Void
    ) throws(KraftError) {
        guard host.acceptsRequests else { throw .notRunning(group) }
        guard requests.count < AdapterControl.requestLimit else { throw .tooManyCalls(group) }
        lastToken += 1
        try submit(tokenPrefix | lastToken)
        requests[lastToken] = then
    }

    /// Runs `start` on the loop, and waits until it throws, the waiter is ended or the task is
    /// cancelled.
    private func wait<Value: Sendable>(
        for group: GroupName?, mayTakeEffect: Bool = true,
        _ start: @escaping @Sendable (Waiter<Value>) throws(KraftError) -> Void
    ) async throws(KraftError) -> Value {
        let waiter = Waiter<Value>()
        _ = await waiter.task.wait {
            let isTaken: Bool = host.execute {
                do throws(KraftError) { try start(waiter) } catch { waiter.fail(error) }
            }
            if !isTaken { waiter.fail(.notRunning(group)) }
        } onCancel: {
            waiter.fail(mayTakeEffect ? .cancelledInFlight(group) : .cancelled(group))
        }
        return try (waiter.result ?? .failure(.cancelled(group))).get()
    }
}

extension AdapterControl: LoopServer {
    package func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        requests.removeValue(forKey: token)?(.completed(outcome, reply: Array(reply)))
    }

    package func readReady(_ token: RequestToken, _ slot: GroupSlot) {
        requests.removeValue(forKey: token)?(.readable(slot))
    }

    package func abandoned() {
        for token in requests.keys.sorted() { requests.removeValue(forKey: token)?(.abandoned) }
    }

    package func end(then: @escaping () -> Void) {
        abandoned()
        then()
    }

    package func received(_ message: [UInt8], from node: NodeID) {}
    package func disconnected(from node: NodeID) {}
    package func turnEnds() {}
}

extension KraftError {
    package static func tooManyCalls(_ group: GroupName?) -> KraftError {
        KraftError(.overloaded, "too many requests are under way", group: group)
    }

    package static func shutDown(_ code: Code, _ group: GroupName?) -> KraftError {
        KraftError(code, "the node shut down while the request was in progress", group: group)
    }
}
