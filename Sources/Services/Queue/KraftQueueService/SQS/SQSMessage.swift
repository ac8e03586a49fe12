import Foundation
import KraftQueueMachine
import KraftServer
import KraftTLS

/// A message that a client of Amazon SQS sends. The initializer validates it by SQS's rules, and
/// converts it to a job. What a job has no field for, such as the message's attributes, is stored
/// as named notes in the job's `JobContent`. `View` converts a job back to a message.
struct SQSMessage {
    static let fields = [
        "MessageBody", "DelaySeconds", "MessageAttributes", "MessageSystemAttributes",
        "MessageDeduplicationId",
        "MessageGroupId",
    ]
    private static let traceName = "AWSTraceHeader"
    private static let traceLimitBytes: Int = 4_096

    private(set) var job: NewJob
    private let body: String
    private let attributes: [MessageAttribute]
    private let system: [MessageAttribute]

    /// - Parameter trace: The request's `X-Amzn-Trace-Id`. The message's own trace header replaces it.
    init(_ fields: JSONFields, isFIFO: Bool, trace: String?) throws {
        body = try fields.required("MessageBody")
        guard !body.isEmpty else { throw SQSError.missing("MessageBody") }
        guard body.isValidInXML else {
            throw SQSError(
                "InvalidMessageContents", "MessageBody: has a character that XML doesn't allow")
        }
        attributes = try fields.members("MessageAttributes").map(MessageAttribute.init)
        guard attributes.count <= 10 else {
            throw SQSError.invalid("MessageAttributes: there may be 10 at most")
        }
        system = try fields.members("MessageSystemAttributes").map(MessageAttribute.init)
        guard
            system.allSatisfy({
                $0.name == SQSMessage.traceName && $0.type == "String"
                    && $0.value.count <= SQSMessage.traceLimitBytes
            })
        else {
            throw SQSError.invalid(
                "MessageSystemAttributes: there is only \(SQSMessage.traceName), a String")
        }
        let (group, given) = (
            try SQSMessage.id("MessageGroupId", fields),
            try SQSMessage.id("MessageDeduplicationId", fields)
        )
        let delay = try fields.integer("DelaySeconds", in: 0...900)
        guard !isFIFO || group != nil else { throw SQSError.missing("MessageGroupId") }
        guard isFIFO || given == nil else {
            throw SQSError.invalid("MessageDeduplicationId: only for FIFO queues")
        }
        guard !isFIFO || delay ?? 0 == 0 else {
            throw SQSError.invalid("DelaySeconds: a FIFO queue has one delay for all")
        }
        // The queue uses the body's hash only if it has content-based deduplication.
        let key = given ?? (isFIFO ? Cryptography.sha256(Array(body.utf8)).hex : nil)
        let trace: [UInt8]? = trace.map { Array($0.utf8) }.flatMap {
            (1...SQSMessage.traceLimitBytes).contains($0.count) ? $0 : nil
        }
        let notes = [
            ("group", group.map { Array($0.utf8) }), ("key", key.map { Array($0.utf8) }),
            ("trace", system.first?.value ?? trace),
        ]
        let all =
            attributes.map { ("\($0.name) \($0.type)", $0.value) }
            + notes.compactMap { name, value in value.map { (name, $0) } }
        job = NewJob(content: JobContent(text: body, notes: all).bytes)
        job.sizeBytes = UInt32(
            clamping: attributes.reduce(body.utf8.count) {
                $0 + $1.name.utf8.count + $1.type.utf8.count + $1.value.count
            })
        (job.key, job.contentKey) = (
            given.map(JobKey.init), given == nil ? key.map(JobKey.init) : nil
        )
        // A message has no `max_retries`, so it must not die in a queue that Kraft's routes have made.
        job.deliveryLimit = .max
        job.group = group.map { JobKey($0).group } ?? 0
        job.delayMilliseconds = isFIFO ? nil : delay.map { UInt64($0) * 1_000 }
    }

    static func id(_ name: String, _ fields: JSONFields) throws -> String? {
        guard let text = try fields.text(name) else { return nil }
        guard (1...128).contains(text.utf8.count), text.utf8.allSatisfy({ $0 > 32 && $0 < 127 })
        else {
            throw SQSError.invalid(
                "\(name): must be 1 to 128 letters, digits and punctuation marks")
        }
        return text
    }

    /// The answer to the message's sender.
    func receipt(_ id: UInt64, in queue: String, isFIFO: Bool) -> JSON {
        .sparse([
            "MessageId": .string(SQSMessage.id(id, in: queue)),
            "MD5OfMessageBody": .string(Cryptography.md5(Array(body.utf8)).hex),
            "MD5OfMessageAttributes": attributes.checksum,
            "MD5OfMessageSystemAttributes": system.checksum,
            "SequenceNumber": isFIFO ? .string("\(id)") : nil,
        ])
    }

    /// A message's id, which must look like a UUID: a hash of the queue's name, and the job's id.
    private static func id(_ id: UInt64, in queue: String) -> String {
        uuid(JobKey(queue).group, id)
    }

    private static func id(ofJob job: String?) -> String? {
        job.flatMap(JobReceipt.parts).map { id($0.number, in: $0.queue) }
    }

    /// Formats received messages, with the attributes that the client has asked for.
    struct View {
        let call: SQSCall
        /// The names of the system attributes that the client wants.
        let system: [String]
        /// The names of the message attributes that the client wants, perhaps with wildcards.
        let patterns: [String]

        func json(_ delivery: Delivery) -> JSON {
            let (job, content) = (delivery.job, JobContent(delivery.job.content))
            let (body, notes) = (content.text, content.namedNotes)
            func note(_ name: String) -> String? {
                notes.first { $0.name == name }.map { String(decoding: $0.value, as: UTF8.self) }
            }
            let letter: DeadLetter? = content.deadLetter
            let source = (letter?.source).flatMap { call.shows($0) ? call.arn(of: $0) : nil }
            // A dead letter's id replaces its deduplication id, which its first queue may still know.
            let key: String? =
                job.group == 0 ? nil : SQSMessage.id(ofJob: letter?.id ?? note("origin"))
            let facts: [(String, String?)] = [
                ("SenderId", SQSCall.account), ("SentTimestamp", "\(job.enqueuedAt)"),
                ("ApproximateReceiveCount", "\(job.deliveries)"),
                (
                    "ApproximateFirstReceiveTimestamp",
                    "\(letter?.firstLeasedAt ?? job.firstLeasedAt)"
                ),
                ("SequenceNumber", job.group == 0 ? nil : "\(delivery.id)"),
                ("MessageDeduplicationId", key ?? note("key")),
                ("MessageGroupId", note("group")), (traceName, note("trace")),
                ("DeadLetterQueueSourceArn", source),
            ]
            let shown = facts.compactMap { name, value in
                system.contains("All") || system.contains(name)
                    ? value.map { (name: name, value: $0) } : nil
            }
            let attributes =
                (notes.compactMap(MessageAttribute.init) + View.attributes(forHeadersOf: content))
                .filter { isWanted($0.name) }
            // A message keeps its original id in a dead-letter queue.
            let id: String =
                SQSMessage.id(ofJob: letter?.id) ?? SQSMessage.id(delivery.id, in: call.queue)
            return .sparse([
                "MessageId": .string(id),
                "ReceiptHandle": .string(
                    "\(call.queue):\(delivery.id):\(String(job.lease, radix: 16))"),
                "MD5OfBody": .string(Cryptography.md5(Array(body.utf8)).hex),
                "Body": .string(body),
                "Attributes": .texts(shown), "MD5OfMessageAttributes": attributes.checksum,
                "MessageAttributes": .object(attributes.map(\.member)),
            ])
        }

        /// The headers of a job from Kraft's routes, as far as they are valid attributes.
        private static func attributes(forHeadersOf content: JobContent) -> [MessageAttribute] {
            guard !content.isText,
                case .object(let members)? = try? JSON(parsing: Array(content.headers.utf8))
            else { return [] }
            return members.compactMap {
                try? MessageAttribute(
                    JSON.Member(
                        name: $0.name, value: ["DataType": "String", "StringValue": $0.value]))
            }
        }

        private func isWanted(_ name: String) -> Bool {
            patterns.contains {
                ["All", "*", name].contains($0)
                    || $0.hasSuffix(".*") && name.hasPrefix($0.dropLast(2))
            }
        }
    }
}

/// A typed name and value that a sender attaches to a message.
struct MessageAttribute {
    let name: String
    let type: String
    let value: [UInt8]

    private var isBinary: Bool { type.hasPrefix("Binary") }

    /// Nil if the note isn't an attribute.
    init?(note: (name: String, value: [UInt8])) {
        let words = note.name.split(separator: " ", maxSplits: 1)
        guard words.count == 2 else { return nil }
        (name, type, value) = (String(words[0]), String(words[1]), note.value)
    }

    init(_ member: JSON.Member) throws {
        name = member.name
        let path = "MessageAttributes.\(name.excerpt(64))"
        guard (1...256).contains(name.utf8.count),
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-.".contains($0)) }),
            !".\(name).".contains(".."),
            !["aws.", "amazon."].contains(where: name.lowercased().hasPrefix)
        else { throw SQSError.invalid("\(path): isn't a name that an attribute can have") }
        let fields = try JSONFields(
            member.value,
            expecting: [
                "DataType", "StringValue", "BinaryValue", "StringListValues", "BinaryListValues",
            ], at: "\(path).")
        for list in ["StringListValues", "BinaryListValues"] where fields[list] ?? [] != [] {
            throw SQSError.unsupported(list)
        }
        type = try fields.text("DataType") ?? ""
        let kind = type.prefix { $0 != "." }
        guard ["String", "Number", "Binary"].contains(kind), type.utf8.count <= 256,
            type.isValidInXML
        else {
            throw SQSError.invalid(
                "\(path).DataType: must be String, Number or Binary, perhaps with a suffix after a dot"
            )
        }
        let text = try fields.text(kind == "Binary" ? "BinaryValue" : "StringValue") ?? ""
        value = kind == "Binary" ? Array(Data(base64Encoded: text) ?? Data()) : Array(text.utf8)
        guard !value.isEmpty, text.isValidInXML, kind != "Number" || Double(text)?.isFinite == true
        else {
            throw SQSError.invalid("\(path): needs a value of the type \(kind)")
        }
    }

    var member: JSON.Member {
        let value: JSON =
            isBinary
            ? [
                "DataType": .string(type),
                "BinaryValue": .string(Data(value).base64EncodedString()),
            ]
            : [
                "DataType": .string(type),
                "StringValue": .string(String(decoding: value, as: UTF8.self)),
            ]
        return .init(name: name, value: value)
    }

    /// The bytes that the attribute adds to the MD5 digest: name, type and value, each after its
    /// size in four big-endian bytes. One byte before the value is 1 for text and 2 for binary.
    fileprivate var digestInput: [UInt8] {
        func sized(_ bytes: [UInt8]) -> [UInt8] {
            withUnsafeBytes(of: UInt32(bytes.count).bigEndian) { Array($0) } + bytes
        }
        return sized(Array(name.utf8)) + sized(Array(type.utf8)) + [isBinary ? 2 : 1] + sized(value)
    }
}

extension [MessageAttribute] {
    /// The MD5 digest of the attributes. Nil if there are none.
    var checksum: JSON? {
        isEmpty
            ? nil
            : .string(Cryptography.md5(sorted { $0.name < $1.name }.flatMap(\.digestInput)).hex)
    }
}

extension String {
    /// Whether XML allows all characters of the text, as SQS requires.
    fileprivate var isValidInXML: Bool {
        unicodeScalars.allSatisfy {
            $0 >= " "
                ? $0.value != 0xFFFE && $0.value != 0xFFFF : $0 == "\t" || $0 == "\n" || $0 == "\r"
        }
    }
}
