import KraftMultiRaft
import KraftQueueMachine
import KraftServer
import KraftTokens

/// The actions of Amazon SQS that the queue service supports. `SQSRoute`, below, serves them.
enum SQSAction: String, CaseIterable {
    case createQueue = "CreateQueue"
    case deleteQueue = "DeleteQueue"
    case purgeQueue = "PurgeQueue"
    case getQueueUrl = "GetQueueUrl"
    case listQueues = "ListQueues"
    case listDeadLetterSourceQueues = "ListDeadLetterSourceQueues"
    case getQueueAttributes = "GetQueueAttributes"
    case setQueueAttributes = "SetQueueAttributes"
    case listQueueTags = "ListQueueTags"
    case tagQueue = "TagQueue"
    case untagQueue = "UntagQueue"
    case sendMessage = "SendMessage"
    case sendMessageBatch = "SendMessageBatch"
    case receiveMessage = "ReceiveMessage"
    case deleteMessage = "DeleteMessage"
    case deleteMessageBatch = "DeleteMessageBatch"
    case changeMessageVisibility = "ChangeMessageVisibility"
    case changeMessageVisibilityBatch = "ChangeMessageVisibilityBatch"
    case startMessageMoveTask = "StartMessageMoveTask"
    case cancelMessageMoveTask = "CancelMessageMoveTask"
    case listMessageMoveTasks = "ListMessageMoveTasks"

    /// The role that the action requires of a token, and the action's fields other than `QueueUrl`.
    var form: (role: AccessRole, fields: [String]) {
        switch self {
        case .createQueue: (.write, ["QueueName", "Attributes", "tags"])
        case .deleteQueue, .purgeQueue: (.write, [])
        case .getQueueUrl: (.read, ["QueueName", "QueueOwnerAWSAccountId"])
        case .listQueues: (.read, ["QueueNamePrefix", "NextToken", "MaxResults"])
        case .listDeadLetterSourceQueues: (.read, ["NextToken", "MaxResults"])
        case .getQueueAttributes: (.read, ["AttributeNames"])
        case .setQueueAttributes: (.write, ["Attributes"])
        case .listQueueTags: (.read, [])
        case .tagQueue: (.write, ["Tags"])
        case .untagQueue: (.write, ["TagKeys"])
        case .sendMessage: (.write, SQSMessage.fields)
        case .sendMessageBatch, .deleteMessageBatch, .changeMessageVisibilityBatch:
            (.write, ["Entries"])
        case .receiveMessage:
            (
                .write,
                [
                    "AttributeNames", "MessageSystemAttributeNames", "MessageAttributeNames",
                    "MaxNumberOfMessages",
                    "VisibilityTimeout", "WaitTimeSeconds", "ReceiveRequestAttemptId",
                ]
            )
        case .deleteMessage: (.write, ["ReceiptHandle"])
        case .changeMessageVisibility: (.write, ["ReceiptHandle", "VisibilityTimeout"])
        case .startMessageMoveTask:
            (.write, ["SourceArn", "DestinationArn", "MaxNumberOfMessagesPerSecond"])
        case .cancelMessageMoveTask: (.write, ["TaskHandle"])
        case .listMessageMoveTasks: (.read, ["SourceArn", "MaxResults"])
        }
    }
}

/// A parsed SQS request: the parts that all actions have in common.
struct SQSCall {
    static let targetStart = "AmazonSQS."
    /// The account id in queue URLs and ARNs, whose syntax requires one.
    static let account = "000000000000"

    let request: ServerRequest
    let action: SQSAction
    let fields: JSONFields
    /// Empty for `ListQueues`.
    let queue: String
    /// Whether the client may see the queue with a given name.
    var shows: @Sendable (String) -> Bool = { _ in true }

    init(_ request: ServerRequest) throws {
        let name = (request.header("x-amz-target") ?? "").dropFirst(SQSCall.targetStart.count)
        guard let action = SQSAction(rawValue: String(name)) else {
            throw ["AddPermission", "RemovePermission"].contains(name)
                ? SQSError.unsupported(String(name))
                : SQSError("InvalidAction", "there is no action \(name.prefix(64))")
        }
        (self.request, self.action) = (request, action)
        let body = request.body.isEmpty ? [:] : try JSON(parsing: request.body, valueLimit: 10_000)
        fields = try JSONFields(body, expecting: ["QueueUrl"] + action.form.fields)
        switch action {
        case .listQueues: queue = ""
        case .createQueue, .getQueueUrl: queue = try fields.required("QueueName")
        case .startMessageMoveTask, .listMessageMoveTasks:
            guard let name = try SQSMoves.queue(in: "SourceArn", of: fields) else {
                throw SQSError.missing("SourceArn")
            }
            queue = name
        case .cancelMessageMoveTask: queue = try SQSMoves.task(in: fields).queue
        default: queue = try fields.required("QueueUrl").lastPart(separator: "/")
        }
        guard action == .listQueues || action == .createQueue || QueueCommand.isName(queue) else {
            throw KraftError(.noQueue, queue.excerpt(100))
        }
    }

    var timeout: Duration { request.timeout }

    /// A queue's URL, at the address that the client has used.
    func url(of queue: String) -> String {
        let isSecure = request.isEncrypted || request.header("x-forwarded-proto") == "https"
        return
            "\(isSecure ? "https" : "http")://\(request.header("host") ?? "localhost")/\(SQSCall.account)/\(queue)"
    }

    /// A queue's ARN, in the region that the client has signed for.
    func arn(of queue: String) -> String {
        "arn:aws:sqs:\(SignatureV4(request)?.region ?? "us-east-1"):\(SQSCall.account):\(queue)"
    }
}

extension JSONFields {
    /// Ignores unknown fields, because AWS adds some over time. A known field in other letter case is
    /// refused: its sender relies on it.
    init(_ json: JSON, expecting known: [String], at path: @autoclosure @escaping () -> String = "")
        throws
    {
        try self.init(json, known: nil, at: path())
        guard case .object(let members) = json else { return }
        for member in members where !known.contains(member.name) {
            guard let name = known.first(where: { $0.lowercased() == member.name.lowercased() })
            else { continue }
            throw refusal(member.name, "must be written \(name)")
        }
    }

    func members(_ name: String) throws -> [JSON.Member] {
        guard case .object(let members) = self[name] ?? [:] else {
            throw refusal(name, "must be an object")
        }
        return members
    }

    func namedTexts(_ name: String) throws -> [(name: String, value: String)] {
        try members(name).map { member in
            guard case .string(let text) = member.value else {
                throw refusal(name, "must have texts as values")
            }
            return (member.name, text)
        }
    }
}

/// Serves the JSON protocol of Amazon SQS, so that existing SDKs can use the task queues. It is the
/// route of all requests with `X-Amz-Target: AmazonSQS.…`. It authorizes each request, and
/// dispatches it to `SQSQueues`, `SQSMessages` or `SQSMoves`.
struct SQSRoute: Sendable {
    /// A message may have 1 MiB, and JSON may escape each of its bytes with six.
    private static let bodyLimitBytes = 7 << 20

    let service: QueueService
    let server: KraftServer
    let tokens: AccessTokens?

    var route: HTTPRoute {
        var dialect = HTTPRoute.Dialect(header: "x-amz-target", valueStart: SQSCall.targetStart) {
            SQSError($0).answer
        }
        dialect.faultWithoutHeader = HTTPFault(
            .notImplemented, "SQS is only spoken in AWS JSON 1.0, not in its query protocol")
        return HTTPRoute(
            "POST", "/{rest...}", needs: permission, bodyLimitBytes: SQSRoute.bodyLimitBytes,
            dialect: dialect
        ) { request in
            do { return .sqs(try await answer(SQSCall(request))) } catch {
                return SQSError(error).answer
            }
        }.renewingLeases {
            $0.header("x-amz-target")?.hasPrefix("AmazonSQS.ChangeMessageVisibility") == true
        }
    }

    /// An SQS client sends only its token's id, and signs the request with the secret. So the
    /// request is authorized with a substitute for that token, and its signature is verified. It
    /// needs access to its queue, and to any dead-letter queue that it sets.
    private var permission: Permission {
        let signature = Permission.Signature { request in
            SignatureV4(request).map { tokens?.standIn(forID: $0.keyID) ?? "" }
        } verify: { request, _ in
            guard let signature = SignatureV4(request),
                let key = tokens?.signingKey(of: signature.keyID)
            else {
                throw KraftError(
                    .unauthenticated,
                    "the signature can't be checked without the admin token with which the token was made"
                )
            }
            try signature.verify(request, key: key)
        }
        return Permission.read.accepting(signature).requests { request in
            // A malformed request needs no permission: the handler refuses it too, without any
            // effect.
            guard let call = try? SQSCall(request) else { return [] }
            let attributes = (try? call.fields.namedTexts("Attributes")) ?? []
            let targets = attributes.compactMap {
                $0.name == "RedrivePolicy" ? try? QueueAttributes.redrive($0.value)?.queue : nil
            }
            return ([call.queue] + targets).filter { !$0.isEmpty }.map {
                AccessRequest(call.action.form.role, .one($0), in: TaskQueues.keyspace)
            }
        }
    }

    private func answer(_ call: SQSCall) async throws -> JSON {
        let queues = try await service.queues(call.timeout)
        var call = call
        call.shows = { [server, request = call.request] name in
            server.allows(.read, queue: name, for: request)
        }
        let messages = SQSMessages(call: call, queues: queues)
        let admin = SQSQueues(call: call, queues: queues)
        let moves: SQSMoves = SQSMoves(call: call, queues: queues, server: server)
        switch call.action {
        case .startMessageMoveTask: return try await moves.start()
        case .cancelMessageMoveTask: return try await moves.cancel()
        case .listMessageMoveTasks: return try await moves.list()
        case .createQueue: return try await admin.create()
        case .deleteQueue: try await queues.propose(.delete, to: call.queue, call.timeout)
        case .purgeQueue: try await queues.propose(.purge, to: call.queue, call.timeout)
        case .getQueueUrl: return ["QueueUrl": .string(call.url(of: try await admin.status().name))]
        case .listQueues, .listDeadLetterSourceQueues: return try await admin.list()
        case .getQueueAttributes: return try await admin.attributes()
        case .setQueueAttributes: try await admin.setAttributes()
        case .listQueueTags:
            return .sparse([
                "Tags": .texts(try await admin.status().settings.notes.map { ($0.name, $0.value) })
            ])
        case .tagQueue, .untagQueue: try await admin.changeTags()
        case .sendMessage: return try await messages.send([call.fields])[0].get()
        case .receiveMessage: return try await messages.receive()
        case .deleteMessage, .changeMessageVisibility:
            return try await messages.settle([call.fields])[0].get()
        case .sendMessageBatch: return try await messages.batch(SQSMessage.fields, messages.send)
        case .deleteMessageBatch:
            return try await messages.batch(["ReceiptHandle"], messages.settle)
        case .changeMessageVisibilityBatch:
            return try await messages.batch(
                ["ReceiptHandle", "VisibilityTimeout"], messages.settle)
        }
        return [:]
    }
}
