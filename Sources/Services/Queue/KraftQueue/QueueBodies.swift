import KraftBodies
import KraftQueueMachine

/// The fields of a JSON object, read by hand: a batch has thousands, and `Decodable` is too slow for that.
///
/// A field that is null counts as missing. Each error is a `badRequest` that names its field.
package struct JSONFields {
    private let members: [JSON.Member]
    private let path: () -> String

    /// - `path`: stands before the names in errors.
    /// - `known`: others are refused. Nil for an answer, to which a later version may have added some.
    package init(_ json: JSON, known: [String]?, at path: @autoclosure @escaping () -> String = "")
        throws(KraftError)
    {
        guard case .object(let members) = json else {
            throw KraftError(
                .badRequest, "\(path().isEmpty ? "body" : path().dropLast()): must be an object")
        }
        (self.members, self.path) = (members, path)
        if let known, let other = members.first(where: { !known.contains($0.name) }) {
            throw refusal(String(other.name.prefix(40)), "no such field here")
        }
    }

    package func refusal(_ name: String, _ words: String) -> KraftError {
        KraftError(.badRequest, "\(path())\(name): \(words)")
    }

    package subscript(name: String) -> JSON? {
        for member in members where member.name == name {
            return member.value == .null ? nil : member.value
        }
        return nil
    }

    package func text(_ name: String) throws(KraftError) -> String? {
        guard let value = self[name] else { return nil }
        guard case .string(let text) = value else { throw refusal(name, "must be a text") }
        return text
    }

    package func required(_ name: String) throws(KraftError) -> String {
        guard let text = try text(name) else { throw refusal(name, "missing") }
        return text
    }

    package func number(_ name: String) throws(KraftError) -> Double? {
        switch self[name] {
        case nil: return nil
        case .integer(let number)?: return Double(number)
        case .unsigned(let number)?: return Double(number)
        case .number(let number)?: return number
        default: throw refusal(name, "must be a number")
        }
    }

    /// Numbers beyond any limit become one that is still beyond them.
    package func integer(_ name: String) throws(KraftError) -> Int? {
        guard let number = try number(name) else { return nil }
        guard number == number.rounded() else { throw refusal(name, "must be a whole number") }
        return Int(max(-0x1p52, min(number, 0x1p52)))
    }

    package func list(_ name: String) throws(KraftError) -> [JSON]? {
        guard let value = self[name] else { return nil }
        guard case .array(let items) = value else { throw refusal(name, "must be a list") }
        return items
    }
}

extension JobRequest {
    /// The fields whose JSON stays as it was written.
    package static let verbatim = ["payload", "headers"]
    package static let fields =
        verbatim + ["priority", "delay_ms", "max_retries", "idempotency_key"]

    package init(_ fields: JSONFields) throws(KraftError) {
        guard case .raw(let payload)? = fields["payload"] else {
            throw fields.refusal("payload", "missing")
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
            throw fields.refusal("payload", "missing")
        }
        self.init(
            id: try fields.required("id"), queue: try fields.required("queue"), payload: payload,
            headersJSON: headers,
            priority: try fields.integer("priority") ?? 0, tries: try fields.integer("tries") ?? 0,
            leaseID: try fields.text("lease_id") ?? "", reason: try fields.text("reason"))
    }

    /// Only a reason may need escapes.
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
            dead: try count("dlq"), oldest: .milliseconds(try count("oldest_ms")))
    }

    package var json: JSON {
        [
            "ready": .integer(Int64(ready)), "delayed": .integer(Int64(delayed)),
            "inflight": .integer(Int64(leased)),
            "dlq": .integer(Int64(dead)), "oldest_ms": .unsigned(oldest.wholeMilliseconds),
        ]
    }
}

extension RateLimit {
    /// Nil if both fields are null.
    package static func reading(_ json: JSON) throws(KraftError) -> RateLimit? {
        let fields = try JSONFields(json, known: ["capacity", "refill_rate"])
        guard json["capacity"] != .null || json["refill_rate"] != .null else { return nil }
        guard let capacity = try fields.integer("capacity") else {
            throw fields.refusal("capacity", "missing")
        }
        guard let rate = try fields.number("refill_rate") else {
            throw fields.refusal("refill_rate", "missing")
        }
        return RateLimit(capacity: capacity, refillRate: rate)
    }

    package static func json(_ limit: RateLimit?) -> JSON {
        guard let limit else { return ["capacity": .null, "refill_rate": .null] }
        let rate = Int64(exactly: limit.refillRate).map(JSON.integer) ?? .number(limit.refillRate)
        return ["capacity": .integer(Int64(limit.capacity)), "refill_rate": rate]
    }
}
