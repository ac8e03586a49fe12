import KraftBodies
import KraftHTTPClient
import KraftKeyspaces
import KraftQueueMachine

/// The backend of `TaskQueues` for programs outside the cluster. Each call is one request to the
/// HTTP API of `kraft-node`, which `QueueRoutes` serves. `HTTPNodes` chooses the node and retries.
struct HTTPQueues: QueueBackend {
    let nodes: HTTPNodes

    /// Sends a request, and parses the answer with `read`. An unreadable answer is
    /// `outcomeUnknown`, because the node may have executed the request.
    private func ask<Answer>(
        _ request: NodeRequest, _ timeout: Duration, _ read: (JSON) throws(KraftError) -> Answer
    ) async throws(KraftError) -> Answer {
        let body = try await nodes.ask(request, deadline: .now + timeout).body
        do { return try read(JSON(parsing: body, verbatim: JobRequest.verbatim)) } catch {
            throw KraftError(.outcomeUnknown, "the answer can't be read: \(error.message)")
        }
    }

    private func post(_ path: String, _ body: JSON, isIdempotent: Bool) -> NodeRequest {
        var request = NodeRequest(.post, path, body: Array(body.text.utf8))
        request.isIdempotent = isIdempotent
        return request
    }

    private func items(_ name: String, of json: JSON) throws(KraftError) -> [JSON] {
        let fields = try JSONFields(json, known: nil)
        guard let items = try fields.list(name) else { throw fields.missing(name) }
        return items
    }

    private func texts(_ name: String, of json: JSON) throws(KraftError) -> [String] {
        try items(name, of: json).compactMap {
            if case .string(let text) = $0 { text } else { nil }
        }
    }

    func enqueue(_ jobs: [JobRequest], to queue: String, _ timeout: Duration)
        async throws(KraftError) -> [String]
    {
        for job in jobs { _ = try job.checked(at: "") }
        let request = post(
            "/v1/queues/\(queue)/enqueue", ["jobs": .array(jobs.map(\.json))],
            isIdempotent: jobs.allSatisfy { $0.idempotencyKey != nil })
        let ids = try await ask(request, timeout) { json throws(KraftError) in
            try texts("job_ids", of: json)
        }
        guard ids.count == jobs.count else { throw .unexpectedReply }
        return ids
    }

    func lease(
        from queue: String, count: Int, visibility: Duration?, wait: Duration, _ timeout: Duration
    ) async throws(KraftError) -> [Job] {
        let end: ContinuousClock.Instant = .now + wait
        var jobs: [Job] = try await poll(queue, count, visibility, wait: wait, timeout)
        // A node that stops or drains ends the wait early. That is no error, even if no other node
        // can be reached for the rest of the wait.
        let pause: Duration = .milliseconds(100)
        while jobs.isEmpty, end.timeLeft > pause, (try? await Task.sleep(for: pause)) != nil {
            do throws(KraftError) {
                jobs = try await poll(queue, count, visibility, wait: end.timeLeft, timeout)
            } catch {
                guard error.isSafeToRetryIfIdempotent else { throw error }
            }
        }
        return jobs
    }

    private func poll(
        _ queue: String, _ count: Int, _ visibility: Duration?, wait: Duration, _ timeout: Duration
    ) async throws(KraftError) -> [Job] {
        // If the answer is lost, its jobs return to the queue when their leases expire.
        var request = NodeRequest(.post, "/v1/queues/\(queue)/lease")
        (request.isIdempotent, request.wait) = (true, wait)
        request.pollBody = { wait in
            let body: JSON = [
                "max_jobs": .integer(Int64(count)),
                "visibility_ms": visibility.map { .unsigned($0.wholeMilliseconds) } ?? .null,
                "wait_ms": .unsigned(wait.wholeMilliseconds),
            ]
            return Array(body.text.utf8)
        }
        return try await ask(request, timeout) { json throws(KraftError) in
            try items("jobs", of: json).map(Job.init(answer:))
        }
    }

    func settle(_ receipts: [JobReceipt], _ timeout: Duration) async throws(KraftError) {
        // All receipts have the same kind of verdict, which selects the route.
        var action = "ack"
        let jobs = receipts.map { receipt -> JSON in
            let (job, lease) = (JSON.string(receipt.jobID), JSON.string(receipt.leaseID))
            switch receipt.verdict {
            case .ack, .release: return ["job_id": job, "lease_id": lease]
            case .nack(let reason):
                action = "nack"
                return [
                    "job_id": job, "lease_id": lease,
                    "reason": .string(String(decoding: reason, as: UTF8.self)),
                ]
            case .extend(let span):
                action = "extend"
                return ["job_id": job, "lease_id": lease, "visibility_ms": .unsigned(span)]
            }
        }
        try await ask(post("/v1/\(action)", ["jobs": .array(jobs)], isIdempotent: true), timeout) {
            _ in
        }
    }

    func names(_ timeout: Duration) async throws(KraftError) -> [String] {
        try await ask(NodeRequest(.get, "/v1/queues"), timeout) { json throws(KraftError) in
            try texts("queues", of: json)
        }
    }

    func stats(of queue: String, _ timeout: Duration) async throws(KraftError) -> QueueStats {
        try await ask(
            NodeRequest(.get, "/v1/queues/\(queue)/stats"), timeout, QueueStats.init(answer:))
    }

    func dead(
        in queue: String, from start: String?, limit: Int, _ timeout: Duration
    ) async throws(KraftError) -> (jobs: [Job], next: String?) {
        let query =
            "&limit=\(limit)" + (start.map { "&start=\(PercentCoding.encode($0.utf8))" } ?? "")
        return try await ask(NodeRequest(.get, "/v1/queues/\(queue)/dead", query: query), timeout) {
            json throws(KraftError) in
            (
                try items("jobs", of: json).map(Job.init(answer:)),
                try JSONFields(json, known: nil).text("next")
            )
        }
    }

    func redrive(_ queue: String, _ timeout: Duration) async throws(KraftError) -> Int {
        try await ask(NodeRequest(.post, "/v1/queues/\(queue)/redrive"), timeout) {
            json throws(KraftError) in
            try JSONFields(json, known: nil).integer("moved") ?? 0
        }
    }

    func clear(_ queue: String, deletes: Bool, _ timeout: Duration) async throws(KraftError) {
        let request =
            deletes
            ? NodeRequest(.delete, "/v1/queues/\(queue)")
            : NodeRequest(.post, "/v1/queues/\(queue)/purge")
        try await ask(request, timeout) { _ in }
    }

    func rateLimit(of queue: String, _ timeout: Duration) async throws(KraftError) -> RateLimit? {
        try await ask(
            NodeRequest(.get, "/v1/queues/\(queue)/rate_limit"), timeout, RateLimit.reading)
    }

    func setRateLimit(of queue: String, to limit: RateLimit?, _ timeout: Duration)
        async throws(KraftError)
    {
        try await ask(
            post("/v1/queues/\(queue)/rate_limit", RateLimit.json(limit), isIdempotent: true),
            timeout
        ) { _ in }
    }

    func idempotencyWindow(of queue: String, _ timeout: Duration) async throws(KraftError)
        -> Duration
    {
        try await ask(NodeRequest(.get, "/v1/queues/\(queue)/settings"), timeout) {
            json throws(KraftError) in
            try SettingsBody.window(in: JSONFields(json, known: nil))
        }
    }

    func setIdempotencyWindow(of queue: String, to window: Duration, _ timeout: Duration)
        async throws(KraftError)
    {
        let body: JSON = SettingsBody.json(window: window)
        try await ask(post("/v1/queues/\(queue)/settings", body, isIdempotent: true), timeout) {
            _ in
        }
    }
}
