import KraftBodies
import KraftKeyValue
import KraftMultiRaft
import KraftServer

/// The HTTP routes of the key-value store: keys, scans, transactions and sessions.
///
/// The routes for single keys and transactions have two handlers. The first runs on the event loop,
/// which saves a task for each request. If it declines, the `answer` handler runs in a task.
struct KeyRoutes: Sendable {
    let server: KraftServer
    let store: StoreKeyspace
    let loop: KeyLoop
    var participants: [any TransactionParticipant] = []

    private var manager: KraftMultiRaft { server.kraft }
    var sessions: SessionKeeper { loop.sessions }

    /// The longest transaction body that is parsed on the event loop. A longer body would delay the
    /// loop's other work.
    private static let loopBodyLimitBytes = 16 << 10

    private static let scan = Permission.read.keys(of: KeyValueService.keyspace) {
        let scan = try ScanRequest($0.parameters)
        return [.range(start: scan.start, end: scan.end)]
    }

    private var transaction: Permission {
        .write.requests(haveOwnRoles: false) {
            try TransactionBody($0.body, $0.parameters, participants).accesses()
        }
    }

    var routes: [HTTPRoute] {
        KeyAction.allCases.map { action in
            action.route {
                try loop.start($0, action)
            } answer: {
                try await forward(KeyCall(action, $0))
            }
        } + [
            KeyAction.strayRoute,
            HTTPRoute("GET", "/v1/kv", needs: KeyRoutes.scan, parameters: ScanRequest.parameters) {
                request in
                let scan = try ScanRequest(request.parameters)
                return try await request.reserving(scan.memoryBytes) {
                    try await scan.perform(in: store.get(), until: request.deadline)
                }
            },
            changes("POST", parameters: ["encoding"]),
            changes("GET", parameters: ChangesCall.parameters),
            // Encoding in JSON makes a transaction longer, so the body may be twice the limit.
            HTTPRoute(
                "POST", "/v1/txn", needs: transaction, parameters: ["encoding"],
                bodyLimitBytes: 2 * Transaction.sizeLimitBytes, options: .boundsItsAnswer
            ) {
                try transact(onLoop: $0)
            } answer: {
                let session = try SessionUse.read($0)
                let body = try TransactionBody($0.body, $0.parameters, participants)
                let outcome = try await body.perform(
                    in: store.get(), locks: manager.locks, session: session?.tag,
                    timeout: $0.timeout)
                return try answer(outcome, to: body, in: session)
            },
            HTTPRoute(
                "POST", "/v1/sessions", needs: .write.noKeys, parameters: ["ttl_ms", "brief"],
                options: .boundsItsAnswer
            ) {
                try await openSession($0.parameters, $0.body, $0.deadline)
            },
        ]
    }

    private func changes(_ method: String, parameters: [String]) -> HTTPRoute {
        let needs: Permission = .read.keys(of: KeyValueService.keyspace) {
            [AccessRequest.Keys(try ChangesCall($0).interval)]
        }
        return HTTPRoute(
            method, "/v1/changes", needs: needs, parameters: parameters,
            bodyLimitBytes: ChangesCall.bodyLimitBytes,
            options: [.sendsEvents, .boundsItsAnswer]
        ) { request in
            let call: ChangesCall = try ChangesCall(request)
            guard let keyspace = store.current else {
                throw HTTPFault(.unavailable, "this node has not learned the routing yet")
            }
            return try await call.answer(request, in: keyspace)
        }
    }

    /// Forwards a request for a key to another node over HTTP. Used while this node has no routing
    /// table, or if a forwarded request finds no replica here.
    private func forward(_ call: KeyCall) async -> HTTPAnswer {
        await HTTPAnswer { () async throws(HTTPFault) in
            try await server.forwarding(call.request) {
                let group = try store.get().router.route(call.work.key.bytes).group
                var fault = HTTPFault.inGroup(group, .unavailable, "no such group on this node")
                fault.forwardTarget = .anyHolder
                throw fault
            }
        }
    }

    /// Returns false if the transaction needs a task.
    private func transact(onLoop request: LoopRequest) throws -> Bool {
        guard let keyspace = store.current, request.body.count <= KeyRoutes.loopBodyLimitBytes
        else { return false }
        let whole = request.isPlain ? nil : request.whole
        let session = try whole.flatMap { try SessionUse.read($0) }
        let body = try TransactionBody(
            request.body, whole?.parameters ?? QueryParameters(), participants)
        return body.start(
            in: keyspace, locks: manager.begunLocks, session: session?.tag,
            timeout: Nanoseconds(request.timeout)
        ) { outcome in
            do throws(HTTPFault) {
                request.answer(try answer(outcome, to: body, in: session))
            } catch {
                request.answer(.fault(error))
            }
        }
    }

    private func answer(
        _ outcome: Transaction.Outcome, to body: TransactionBody, in session: SessionUse?
    ) throws(HTTPFault) -> HTTPAnswer {
        guard let session else { return try body.answer(outcome, id: .random(in: .min ... .max)) }
        let tag = session.tag
        switch outcome {
        case .committed, .refused: sessions.used(session.token)
        // The session may not exist, so it must not displace a session that is being kept alive.
        case .failed: break
        }
        // Every answer to the same transaction has the same id.
        return try body.answer(outcome, id: tag.session.rawValue &+ tag.sequence)
    }

    private func openSession(
        _ parameters: QueryParameters, _ body: [UInt8], _ deadline: ContinuousClock.Instant
    ) async throws -> HTTPAnswer {
        let field = try SessionRequest(body).ttlMs
        if let field, let other = try parameters.unsigned("ttl_ms"), other != field {
            throw HTTPFault.badRequest("ttl_ms: given twice, as a parameter and as a field")
        }
        _ = try store.get()
        let range = SessionToken.ttlRange
        let ttl =
            try parameters.unsigned("ttl_ms") ?? field
            ?? SessionToken.ttlDefaultMilliseconds
        guard range.contains(ttl) else {
            throw HTTPFault.badRequest(
                "ttl_ms: must be from \(range.lowerBound) to \(range.upperBound)")
        }
        guard let prefersBrief = Bool(parameters["brief"] ?? "false") else {
            throw HTTPFault.badRequest("brief: must be true or false")
        }
        let token = try await sessions.begin(
            ttlMilliseconds: ttl, prefersBrief: prefersBrief, deadline: deadline)
        return .json(token.json, status: 201)
    }
}
