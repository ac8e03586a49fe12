import KraftMultiRaft
import KraftQueueMachine
import KraftServer

/// Kraft's own HTTP API for task queues: the routes under `/v1/queues`, and `/v1/ack`, `/v1/nack`
/// and `/v1/extend`. `QueueService` registers them. Each route parses its JSON body and calls
/// `TaskQueues`, which validates and executes the request.
struct QueueRoutes: Sendable {
    private typealias Handler = @Sendable (ServerRequest, TaskQueues) async throws -> JSON

    /// Room for a batch's 1 MiB of payloads, plus its other fields and white space.
    private static let bodyLimitBytes = 2 << 20
    private static let valueLimit = 8 * QueueCommand.batchLimit
    private static let reading = Permission.read.pathKey(of: TaskQueues.keyspace)
    private static let writing = Permission.write.pathKey(of: TaskQueues.keyspace)

    let service: QueueService
    let server: KraftServer

    var routes: [HTTPRoute] {
        [workRoutes, settlingRoutes, managingRoutes].flatMap { $0.joined() }
    }

    /// Builds a route that matches with and without a trailing slash.
    private func route(
        _ method: String, _ path: String, needs: Permission, parameters: [String] = [],
        options: HTTPRoute.Options = [], _ answer: @escaping Handler
    ) -> [HTTPRoute] {
        [path, path + "/"].map { path in
            HTTPRoute(
                method, path, needs: needs, parameters: parameters,
                bodyLimitBytes: QueueRoutes.bodyLimitBytes,
                options: options
            ) { request in
                guard method == "GET" || request.header("kraft-session") == nil else {
                    throw HTTPFault.badRequest(
                        "Kraft-Session: queues have no sessions; give a job an idempotency_key")
                }
                let queues = try await service.queues(request.timeout)
                return .json(
                    try await answer(request, TaskQueues(queues, timeout: request.timeout)))
            }
        }
    }

    private static func body(of request: ServerRequest) throws(KraftError) -> JSON {
        request.body.isEmpty
            ? [:]
            : try JSON(parsing: request.body, valueLimit: valueLimit, verbatim: JobRequest.verbatim)
    }

    /// The jobs of a request: the items of `{"jobs": […]}`, or else the body as a single job.
    private static func items(of body: JSON, known: [String]) throws(KraftError) -> [JSONFields] {
        guard body["jobs"] != nil else { return [try JSONFields(body, known: known)] }
        let items = try JSONFields(body, known: ["jobs"]).list("jobs") ?? []
        return try items.indices.map { index throws(KraftError) in
            try JSONFields(items[index], known: known, at: "jobs[\(index)].")
        }
    }

    private var workRoutes: [[HTTPRoute]] {
        [
            route(
                "POST", "/v1/queues/{name}/enqueue", needs: QueueRoutes.writing,
                options: .boundsItsAnswer
            ) {
                request, queues in
                let body = try QueueRoutes.body(of: request)
                let jobs = try QueueRoutes.items(of: body, known: JobRequest.fields).map(
                    JobRequest.init)
                let ids = try await queues.enqueue(jobs, to: request.text(at: 0)).map(JSON.string)
                return body["jobs"] == nil ? ["job_id": ids[0]] : ["job_ids": .array(ids)]
            },
            route(
                "POST", "/v1/queues/{name}/lease", needs: QueueRoutes.writing
            ) { request, queues in
                let fields = try JSONFields(
                    QueueRoutes.body(of: request), known: ["max_jobs", "visibility_ms", "wait_ms"])
                let count: Int = try fields.integer("max_jobs") ?? 1
                let visibility: Duration? = try fields.integer("visibility_ms").map {
                    .milliseconds($0)
                }
                let wait: Duration = .milliseconds(try fields.integer("wait_ms") ?? 0)
                let jobs = try await request.longPoll(for: wait) {
                    try await queues.lease(
                        from: request.text(at: 0), count: count, hiddenFor: visibility, wait: $0)
                }
                return ["jobs": .array(jobs.map(\.json))]
            },
        ]
    }

    /// These paths name no queue, so the permission is checked for the queue in each job's id.
    private var settlingRoutes: [[HTTPRoute]] {
        ["ack", "nack", "extend"].map { action in
            let needs = Permission.write.keys(of: TaskQueues.keyspace) { request in
                try QueueRoutes.receipts(action, request).map {
                    .one(JobReceipt.parts(of: $0.jobID)?.queue ?? $0.jobID)
                }
            }
            return route("POST", "/v1/\(action)", needs: needs, options: .boundsItsAnswer) {
                request, queues in
                try await queues.settle(QueueRoutes.receipts(action, request))
                return ["success": true]
            }.map { action == "extend" ? $0.renewingLeases() : $0 }
        }
    }

    private static func receipts(_ action: String, _ request: ServerRequest) throws(KraftError)
        -> [JobReceipt]
    {
        let extra = ["nack": ["reason"], "extend": ["visibility_ms"]][action] ?? []
        return try items(of: body(of: request), known: ["job_id", "lease_id"] + extra).map {
            fields throws(KraftError) in
            var verdict = Settlement.Verdict.ack
            if action == "nack" { verdict = TaskQueues.nack(try fields.text("reason") ?? "") }
            if action == "extend" {
                guard let span = try fields.integer("visibility_ms") else {
                    throw fields.missing("visibility_ms")
                }
                try TaskQueues.check(visibility: .milliseconds(span))
                verdict = .extend(milliseconds: UInt64(span))
            }
            return JobReceipt(
                jobID: try fields.required("job_id"), leaseID: try fields.required("lease_id"),
                verdict)
        }
    }

    private var managingRoutes: [[HTTPRoute]] {
        let (reading, writing) = (QueueRoutes.reading, QueueRoutes.writing)
        return [
            route("GET", "/v1/queues", needs: .read.noKeys) { request, _ in try await list(request)
            },
            route("GET", "/v1/queues/{name}/stats", needs: reading) {
                try await $1.stats(of: $0.text(at: 0)).json
            },
            route("GET", "/v1/queues/{name}/dead", needs: reading, parameters: ["start", "limit"]) {
                request, queues in
                let page = try await queues.deadJobs(
                    in: request.text(at: 0), from: request.parameters["start"],
                    limit: Int(clamping: request.parameters.unsigned("limit") ?? 100))
                return [
                    "jobs": .array(page.jobs.map(\.json)),
                    "next": page.next.map(JSON.string) ?? .null,
                ]
            },
            route("POST", "/v1/queues/{name}/redrive", needs: writing) { request, _ in
                try await redrive(request)
            },
            route("POST", "/v1/queues/{name}/purge", needs: writing) { request, queues in
                _ = try JSONFields(QueueRoutes.body(of: request), known: [])
                try await queues.purge(request.text(at: 0))
                return ["success": true]
            },
            route("DELETE", "/v1/queues/{name}", needs: writing) { request, queues in
                try await queues.delete(request.text(at: 0))
                return ["success": true]
            },
            route("GET", "/v1/queues/{name}/rate_limit", needs: reading) {
                RateLimit.json(try await $1.rateLimit(of: $0.text(at: 0)))
            },
            route("POST", "/v1/queues/{name}/rate_limit", needs: writing) { request, queues in
                let limit = try RateLimit.reading(QueueRoutes.body(of: request))
                try await queues.setRateLimit(of: request.text(at: 0), to: limit)
                return RateLimit.json(limit)
            },
            route("GET", "/v1/queues/{name}/settings", needs: reading) {
                SettingsBody.json(window: try await $1.idempotencyWindow(of: $0.text(at: 0)))
            },
            route("POST", "/v1/queues/{name}/settings", needs: writing) { request, queues in
                let window: Duration = try SettingsBody.window(
                    in: JSONFields(QueueRoutes.body(of: request), known: [SettingsBody.field]))
                try await queues.setIdempotencyWindow(of: request.text(at: 0), to: window)
                return SettingsBody.json(window: window)
            },
        ]
    }

    private func list(_ request: ServerRequest) async throws -> JSON {
        var (names, targets): ([String], Set<String>) = ([], [])
        try await service.queues(request.timeout).visit(.linearizable, request.timeout) { status in
            if server.allows(.read, queue: status.name, for: request) { names.append(status.name) }
            if let target = status.settings.redrive?.queue { targets.insert(target) }
            return true
        }
        return [
            "queues": .array(names.map(JSON.string)),
            "dead_letter_queues": .array(names.filter(targets.contains).map(JSON.string)),
        ]
    }

    private func redrive(_ request: ServerRequest) async throws -> JSON {
        let fields: JSONFields = try JSONFields(QueueRoutes.body(of: request), known: ["to"])
        let destination: String? = try fields.text("to")
        guard destination.map(QueueCommand.isName) != false else {
            throw fields.refusal("to", "must be a queue's name")
        }
        let result: Redriven = try await service.queues(request.timeout).redrive(
            TaskQueues.name(request.text(at: 0)), to: destination, request.timeout
        ) { name throws(KraftError) in
            guard server.allows(.write, queue: name, for: request) else {
                throw .forbiddenDestination
            }
        }
        return .sparse([
            "moved": .integer(Int64(result.movedCount)), "running": result.isRunning ? true : nil,
            "failure": result.failure.map(JSON.string),
        ])
    }
}

extension KraftServer {
    func allows(_ role: AccessRole, queue: String, for request: ServerRequest) -> Bool {
        allows(AccessRequest(role, .one(queue), in: TaskQueues.keyspace), for: request)
    }
}

extension KraftError {
    /// It names no queue, because the token may not see it.
    static let forbiddenDestination: KraftError = KraftError(
        .forbidden, "the token must allow writing to all queues that the jobs may go to")
}
