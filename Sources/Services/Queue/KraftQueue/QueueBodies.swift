import KraftBodies
import KraftQueueMachine

/// The JSON forms of the queues' HTTP API, for jobs here and for statistics and rate limits below.
/// The client (`HTTPQueues`) and the server (`QueueRoutes`) share them.
extension JobRequest {
    /// The fields that the parser keeps as text, so that workers get exactly what was enqueued.
    package static let verbatim = ["payload", "headers"]
    package static let fields =
        verbatim + ["priority", "delay_ms", "max_retries", "idempotency_key"]

    package init(_ fields: JSONFields) throws(KraftError) {
        guard case .raw(let payload)? = fields["payload"] else {
            throw fields.missing("payload")
        }
        self.init(validJSON: payload)
        if case .raw(let headers)? = fields["headers"], headers != "null" {
            guard headers.hasPrefix("{") else {
                throw fields.refusal("headers", "must be an object")
            }
            headersJSON = headers
        }
        priority = try fields.integer("priority") ?? priority
        delay = .milliseconds(try fields.integer("delay_ms") ?? 0)
        maxRetries = try fields.integer("max_retries") ?? maxRetries
        idempotencyKey = try fields.text("idempotency_key")
    }

    package var json: JSON {
        [
            "payload": .raw(payload), "headers": .raw(headersJSON ?? "null"),
            "priority": .integer(Int64(priority)),
            "delay_ms": .unsigned(delay.wholeMilliseconds),
            "max_retries": .integer(Int64(maxRetries)),
            "idempotency_key": idempotencyKey.map(JSON.string) ?? .null,
        ]
    }
}

extension Job {
    package init(answer json: JSON) throws(KraftError) {
        let fields = try JSONFields(json, known: nil)
        guard case .raw(let payload)? = fields["payload"],
            case .raw(let headers)? = fields["headers"]
        else {
            throw fields.missing("payload")
        }
        self.init(
            id: try fields.required("id"), queue: try fields.required("queue"), payload: payload,
            headersJSON: headers,
            priority: try fields.integer("priority") ?? 0, tries: try fields.integer("tries") ?? 0,
            leaseID: try fields.text("lease_id") ?? "", reason: try fields.text("reason"))
    }

    /// The job as JSON, built directly as text. Only the reason needs escaping: the payload and the
    /// headers are JSON already, and ids and queue names have no special characters.
    package var json: JSON {
        var text = #"{"id":""#
        text.reserveCapacity(
            payload.utf8.count + headersJSON.utf8.count + 3 * queue.utf8.count + 128)
        for part in [
            id, #"","queue":""#, queue, #"","payload":"#, payload, #","headers":"#, headersJSON,
        ] { text += part }
        text += #","priority":\#(priority),"tries":\#(tries),"#
        text +=
            reason.map { #""reason":\#(JSON.string($0).text)}"# } ?? #""lease_id":"\#(leaseID)"}"#
        return .raw(text)
    }
}

extension QueueStats {
    package init(answer json: JSON) throws(KraftError) {
        let fields = try JSONFields(json, known: nil)
        func count(_ name: String) throws(KraftError) -> Int { try fields.integer(name) ?? 0 }
        self.init(
            ready: try count("ready"), delayed: try count("delayed"), leased: try count("inflight"),
            dead: try count("dlq"), oldest: .milliseconds(try count("oldest_ms")),
            idempotencyKeyBytes: try count("idempotency_bytes"))
    }

    package var json: JSON {
        [
            "ready": .integer(Int64(ready)), "delayed": .integer(Int64(delayed)),
            "inflight": .integer(Int64(leased)),
            "dlq": .integer(Int64(dead)), "oldest_ms": .unsigned(oldest.wholeMilliseconds),
            "idempotency_bytes": .integer(Int64(idempotencyKeyBytes)),
        ]
    }
}

extension RateLimit {
    /// Parses a rate limit. Returns nil, which means no limit, if both fields are null.
    package static func reading(_ json: JSON) throws(KraftError) -> RateLimit? {
        let fields = try JSONFields(json, known: ["capacity", "refill_rate"])
        guard json["capacity"] != .null || json["refill_rate"] != .null else { return nil }
        guard let capacity = try fields.integer("capacity") else {
            throw fields.missing("capacity")
        }
        guard let rate = try fields.number("refill_rate") else {
            throw fields.missing("refill_rate")
        }
        return RateLimit(capacity: capacity, refillRate: rate)
    }

    package static func json(_ limit: RateLimit?) -> JSON {
        guard let limit else { return ["capacity": .null, "refill_rate": .null] }
        let rate = Int64(exactly: limit.refillRate).map(JSON.integer) ?? .number(limit.refillRate)
        return ["capacity": .integer(Int64(limit.capacity)), "refill_rate": rate]
    }
}

/// The body of the route `settings`.
package enum SettingsBody {
    package static let field: String = "idempotency_window_ms"

    package static func window(in fields: JSONFields) throws(KraftError) -> Duration {
        guard let span = try fields.integer(field) else { throw fields.missing(field) }
        return .milliseconds(span)
    }

    package static func json(window: Duration) -> JSON {
        .object([.init(name: field, value: .unsigned(window.wholeMilliseconds))])
    }
}
