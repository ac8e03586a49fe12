import KraftServer
import KraftTLS

/// An error in the form that clients of Amazon SQS expect. `SQSRoute` converts every failure to it,
/// and sends its `answer`. Below it are helpers for SQS's other answers.
struct SQSError: Error {
    /// The error codes of the older query protocol, where they differ from the type's name. SDKs
    /// identify errors by these codes.
    private static let queryCodes = [
        "QueueDoesNotExist": "AWS.SimpleQueueService.NonExistentQueue",
        "QueueNameExists": "QueueAlreadyExists",
    ]
    /// The types whose code in the query protocol is their name after `AWS.SimpleQueueService.`.
    private static let prefixed = [
        "BatchEntryIdsNotDistinct", "BatchRequestTooLong", "EmptyBatchRequest",
        "InvalidBatchEntryId",
        "MessageNotInflight", "TooManyEntriesInBatchRequest", "UnsupportedOperation",
    ]

    /// The errors that all services of AWS share. Their types have another namespace, and other names
    /// than their codes.
    private static let commonTypes: [String: String] = [
        "InvalidParameterValue": "InvalidParameterValueException",
        "MissingParameter": "MissingRequiredParameterException",
        "AccessDenied": "AccessDeniedException",
        "InvalidClientTokenId": "UnrecognizedClientException",
        "SignatureDoesNotMatch": "InvalidSignatureException",
        "InvalidAction": "UnknownOperationException",
    ]

    var type: String
    var message: String
    var status = 400

    init(_ type: String, _ message: String, status: Int = 400) {
        (self.type, self.message, self.status) = (type, message, status)
    }

    static func invalid(_ message: String) -> SQSError {
        SQSError("InvalidParameterValue", message)
    }
    static func missing(_ name: String) -> SQSError {
        SQSError("MissingParameter", "\(name): missing")
    }
    static func notFound(_ message: String) -> SQSError {
        SQSError("ResourceNotFoundException", message, status: 404)
    }
    static func unsupported(_ name: String) -> SQSError {
        SQSError("UnsupportedOperation", "\(name) isn't supported")
    }

    /// Translates any error. A transient error becomes a 5xx or throttling, because workers don't
    /// retry other errors.
    init(_ error: any Error) {
        if let own = error as? SQSError {
            self = own
            return
        }
        let fault = HTTPFault(thrown: error)
        switch fault.status {
        case 400 where (error as? KraftError)?.reason == .missingField:
            self.init("MissingParameter", fault.message)
        case 400, 413: self = .invalid(fault.message)
        case 401: self.init("InvalidClientTokenId", fault.message, status: 403)
        case 403:
            self.init(
                fault.code == "forbidden" ? "AccessDenied" : fault.code, fault.message, status: 403)
        case 404: self.init("QueueDoesNotExist", fault.message)
        case 409: self.init("OverLimit", fault.message, status: 403)
        case 429: self.init("RequestThrottled", fault.message, status: 503)
        default: self.init("ServiceUnavailable", fault.message, status: 503)
        }
    }

    var code: String {
        SQSError.queryCodes[type]
            ?? (SQSError.prefixed.contains(type) ? "AWS.SimpleQueueService." + type : type)
    }

    var answer: HTTPAnswer {
        let name: String =
            SQSError.commonTypes[type].map { "com.amazon.coral.service#\($0)" }
            ?? "com.amazonaws.sqs#\(type)"
        var answer = HTTPAnswer.sqs(["__type": .string(name), "message": .string(message)])
        answer.status = status
        answer.headers.append(
            .init(
                name: "x-amzn-query-error", value: "\(code);\(status < 500 ? "Sender" : "Receiver")"
            ))
        return answer
    }
}

extension HTTPAnswer {
    static func sqs(_ json: JSON) -> HTTPAnswer {
        var answer = HTTPAnswer.text(json.text, contentType: "application/x-amz-json-1.0")
        answer.headers.append(
            .init(
                name: "x-amzn-RequestId",
                value: uuid(.random(in: .min ... .max), .random(in: .min ... .max))))
        return answer
    }
}

/// 128 bits in the form of a UUID.
func uuid(_ high: UInt64, _ low: UInt64) -> String {
    var digits = [high, low].flatMap { number in withUnsafeBytes(of: number.bigEndian) { Array($0) }
    }.hex[...]
    return [8, 4, 4, 4, 12].map { count in
        defer { digits = digits.dropFirst(count) }
        return digits.prefix(count)
    }.joined(separator: "-")
}

extension JSON {
    /// An object without the fields that are nil or empty, as SQS writes it.
    static func sparse(_ fields: KeyValuePairs<String, JSON?>) -> JSON {
        .object(
            fields.compactMap { name, value in
                guard let value, value != [], value != [:] else { return nil }
                return Member(name: name, value: value)
            })
    }

    static func texts(_ fields: some Sequence<(name: String, value: String)>) -> JSON {
        .object(fields.map { Member(name: $0.name, value: .string($0.value)) })
    }
}
