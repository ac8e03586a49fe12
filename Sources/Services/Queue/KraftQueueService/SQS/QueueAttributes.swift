import KraftQueueMachine
import KraftServer

/// Translates between a queue's `QueueSettings` and the queue attributes of Amazon SQS. `SQSQueues`
/// uses it to create, change and describe queues. The ranges of the values are those of SQS.
enum QueueAttributes {
    private static let unsupported = [
        "Policy", "KmsMasterKeyId", "KmsDataKeyReusePeriodSeconds", "RedriveAllowPolicy",
    ]
    private static let fifoOnly = [
        "ContentBasedDeduplication", "DeduplicationScope", "FifoThroughputLimit",
    ]

    /// All attribute names that a client may ask for.
    static let names =
        unsupported + fifoOnly + [
            "All", "QueueArn", "ApproximateNumberOfMessages",
            "ApproximateNumberOfMessagesNotVisible",
            "ApproximateNumberOfMessagesDelayed", "CreatedTimestamp", "LastModifiedTimestamp",
            "VisibilityTimeout",
            "MaximumMessageSize", "MessageRetentionPeriod", "DelaySeconds",
            "ReceiveMessageWaitTimeSeconds",
            "RedrivePolicy", "FifoQueue", "SqsManagedSseEnabled",
        ]

    /// The settings of a queue that is created through SQS. As there, duplicates are recognized for
    /// five minutes, and messages are kept for four days.
    static var defaults: QueueSettings {
        var settings = QueueSettings()
        (settings.followsSQS, settings.keyMilliseconds, settings.retentionMilliseconds) = (
            true, 300_000, 345_600_000
        )
        return settings
    }

    /// The settings as attributes, in the form in which SQS reports them.
    static func shown(_ settings: QueueSettings, _ call: SQSCall) -> [(name: String, value: String)]
    {
        let policy = settings.redrive.map { redrive -> JSON in
            [
                "deadLetterTargetArn": .string(call.arn(of: redrive.queue)),
                "maxReceiveCount": .unsigned(UInt64(redrive.deliveryLimit)),
            ]
        }
        let common: [(String, String?)] = [
            ("VisibilityTimeout", "\(settings.visibilityMilliseconds / 1_000)"),
            ("MaximumMessageSize", "\(settings.jobSizeLimitBytes)"),
            ("MessageRetentionPeriod", settings.retentionMilliseconds.map { "\($0 / 1_000)" }),
            ("DelaySeconds", "\(settings.delayMilliseconds / 1_000)"),
            ("ReceiveMessageWaitTimeSeconds", "\(settings.waitMilliseconds / 1_000)"),
            ("RedrivePolicy", policy?.text), ("SqsManagedSseEnabled", "false"),
        ]
        let fifo: [(String, String?)] = [
            ("FifoQueue", "true"), ("ContentBasedDeduplication", "\(settings.hasContentKeys)"),
            ("DeduplicationScope", settings.hasKeysByGroup ? "messageGroup" : "queue"),
            (
                "FifoThroughputLimit",
                settings.hasThroughputByGroup ? "perMessageGroupId" : "perQueue"
            ),
        ]
        return (settings.isFIFO ? common + fifo : common).compactMap { name, value in
            value.map { (name, $0) }
        }
    }

    /// Validates attributes and writes them to the settings. `isNew` means that the queue is being
    /// created, which is the only time to choose `FifoQueue`.
    static func apply(
        _ attributes: [(name: String, value: String)], to settings: inout QueueSettings, isNew: Bool
    ) throws {
        // Set `FifoQueue` first, because other attributes depend on it.
        for (name, value) in attributes.filter({ $0.name == "FifoQueue" }) + attributes {
            try set(name, to: value, in: &settings, isNew: isNew)
        }
        guard settings.hasKeysByGroup || !settings.hasThroughputByGroup else {
            throw SQSError(
                "InvalidAttributeValue",
                "FifoThroughputLimit: perMessageGroupId needs the DeduplicationScope messageGroup")
        }
    }

    private static func set(
        _ name: String, to value: String, in settings: inout QueueSettings, isNew: Bool
    ) throws {
        func invalid(_ words: String) -> SQSError {
            SQSError("InvalidAttributeValue", "\(name): \(words)")
        }
        func number(_ range: ClosedRange<UInt64>) throws -> UInt64 {
            guard let number = UInt64(value), range.contains(number) else {
                throw invalid("must be from \(range.lowerBound) to \(range.upperBound)")
            }
            return number
        }
        func isFirst(_ first: String = "true", or second: String = "false") throws -> Bool {
            guard [first.lowercased(), second.lowercased()].contains(value.lowercased()) else {
                throw invalid("must be \(first) or \(second)")
            }
            return value.lowercased() == first.lowercased()
        }
        guard settings.isFIFO || !fifoOnly.contains(name) else {
            throw SQSError("InvalidAttributeName", "\(name): only FIFO queues have it")
        }
        switch name {
        case "DelaySeconds": settings.delayMilliseconds = try number(0...900) * 1_000
        case "MaximumMessageSize": settings.jobSizeLimitBytes = UInt32(try number(1_024...1 << 20))
        case "MessageRetentionPeriod":
            settings.retentionMilliseconds = try number(60...1_209_600) * 1_000
        case "ReceiveMessageWaitTimeSeconds": settings.waitMilliseconds = try number(0...20) * 1_000
        case "VisibilityTimeout": settings.visibilityMilliseconds = try number(0...43_200) * 1_000
        case "RedrivePolicy": settings.redrive = try redrive(value)
        case "FifoQueue":
            guard try isNew || isFirst() == settings.isFIFO else {
                throw invalid("can't be changed")
            }
            settings.isFIFO = try isFirst()
        case "ContentBasedDeduplication": settings.hasContentKeys = try isFirst()
        case "DeduplicationScope":
            settings.hasKeysByGroup = try isFirst("messageGroup", or: "queue")
        case "FifoThroughputLimit":
            settings.hasThroughputByGroup = try isFirst("perMessageGroupId", or: "perQueue")
        case "SqsManagedSseEnabled": if try isFirst() { throw SQSError.unsupported(name) }
        case _ where unsupported.contains(name):
            if !value.isEmpty { throw SQSError.unsupported(name) }
        default:
            throw SQSError(
                "InvalidAttributeName", "there is no attribute \(name.excerpt(64)) that can be set")
        }
    }

    /// Parses a redrive policy. Returns nil for an empty text, which removes the policy.
    static func redrive(_ text: String) throws -> QueueSettings.Redrive? {
        guard !text.isEmpty else { return nil }
        let json = try? JSON(parsing: Array(text.utf8), valueLimit: 1_000)
        var count: UInt32?
        switch json?["maxReceiveCount"] {
        case .integer(let number)?: count = UInt32(exactly: number)
        case .string(let digits)?: count = UInt32(digits)
        default: break
        }
        guard case .string(let arn)? = json?["deadLetterTargetArn"],
            case let name = arn.lastPart(separator: ":"),
            QueueCommand.isName(name), let count, (1...1_000).contains(count)
        else {
            throw SQSError.invalid(
                "RedrivePolicy: needs a queue's deadLetterTargetArn, and a maxReceiveCount from 1 to 1000"
            )
        }
        return .init(queue: name, deliveryLimit: count)
    }
}
