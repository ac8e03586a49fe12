import KraftQueueMachine
import KraftServer

/// Executes the Amazon SQS actions on whole queues, such as creating and listing them, for
/// `SQSRoute`. A queue's attributes and tags are stored in its `QueueSettings`; the tags are its
/// `notes`.
struct SQSQueues {
    private static let tagLimit = 50
    private static let listLimit = 1_000

    let call: SQSCall
    let queues: KeyspaceQueues

    func status() async throws -> QueueStatus {
        try await queues.existing(call.queue, call.timeout)
    }

    /// Creates a queue. As in SQS, it also succeeds if the queue exists with the given attributes.
    func create() async throws -> JSON {
        let attributes = try call.fields.namedTexts("Attributes")
        var wanted = QueueAttributes.defaults
        try QueueAttributes.apply(attributes, to: &wanted, isNew: true)
        let stem =
            wanted.isFIFO && call.queue.hasSuffix(".fifo")
            ? call.queue.dropLast(5) : call.queue[...]
        guard QueueCommand.isName(call.queue), !stem.isEmpty, !stem.contains("."),
            wanted.isFIFO == call.queue.hasSuffix(".fifo")
        else {
            throw SQSError.invalid(
                "QueueName: must be 1 to 80 of A-Z a-z 0-9 _ -, and end in .fifo if and only if FifoQueue is true"
            )
        }
        try SQSQueues.tag(&wanted, with: call.fields.namedTexts("tags"))
        try await checkRedrive(of: wanted)
        try await queues.configure(call.queue, call.timeout) { existing in
            guard let existing else { return wanted }
            let (old, new) = (
                QueueAttributes.shown(existing, call), QueueAttributes.shown(wanted, call)
            )
            for (name, _) in attributes
            where old.first(where: { $0.name == name })?.value
                != new.first(where: { $0.name == name })?.value
            {
                throw SQSError(
                    "QueueNameExists",
                    "the queue \(call.queue) exists with another value of \(name)")
            }
            guard wanted.notes.allSatisfy(existing.notes.contains) else {
                throw SQSError("QueueNameExists", "the queue \(call.queue) exists with other tags")
            }
            return nil
        }
        return ["QueueUrl": .string(call.url(of: call.queue))]
    }

    /// Checks that the dead-letter queue exists, is another queue, and is of the same kind.
    private func checkRedrive(of settings: QueueSettings) async throws {
        guard let name = settings.redrive?.queue else { return }
        guard name != call.queue, let target = try await queues.status(of: name, call.timeout)
        else {
            throw SQSError.invalid("RedrivePolicy: there is no other queue \(name)")
        }
        guard target.settings.isFIFO == settings.isFIFO else {
            throw SQSError.invalid("RedrivePolicy: both queues or neither must be FIFO")
        }
    }

    private func change(_ body: (inout QueueSettings) throws -> Void) async throws {
        try await queues.configure(call.queue, call.timeout) { existing in
            guard var settings = existing else { throw KraftError(.noQueue, call.queue) }
            try body(&settings)
            return settings
        }
    }

    func setAttributes() async throws {
        guard call.fields["Attributes"] != nil else { throw SQSError.missing("Attributes") }
        let attributes = try call.fields.namedTexts("Attributes")
        if attributes.contains(where: { $0.name == "RedrivePolicy" }) {
            var settings = try await status().settings
            try QueueAttributes.apply(attributes, to: &settings, isNew: false)
            try await checkRedrive(of: settings)
        }
        try await change { try QueueAttributes.apply(attributes, to: &$0, isNew: false) }
    }

    func attributes() async throws -> JSON {
        let (names, status) = (try call.fields.texts("AttributeNames"), try await status())
        if let unknown = names.first(where: { !QueueAttributes.names.contains($0) }) {
            throw SQSError("InvalidAttributeName", "there is no attribute \(unknown.excerpt(64))")
        }
        let counts = status.counts
        let facts: [(name: String, value: String)] = [
            ("QueueArn", call.arn(of: call.queue)),
            ("ApproximateNumberOfMessages", "\(counts[.ready] + counts[.held])"),
            ("ApproximateNumberOfMessagesNotVisible", "\(counts[.leased] + counts[.leaving])"),
            ("ApproximateNumberOfMessagesDelayed", "\(counts[.delayed])"),
            ("CreatedTimestamp", "\(status.createdAt / 1_000)"),
            ("LastModifiedTimestamp", "\(status.modifiedAt / 1_000)"),
        ]
        var settings = status.settings
        // Don't reveal the name of a dead-letter queue that the client may not see.
        if let target = settings.redrive?.queue, !call.shows(target) { settings.redrive = nil }
        let all = facts + QueueAttributes.shown(settings, call)
        return .sparse([
            "Attributes": .texts(all.filter { names.contains("All") || names.contains($0.name) })
        ])
    }

    func changeTags() async throws {
        let (added, removed) = (
            try call.fields.namedTexts("Tags"), try call.fields.texts("TagKeys")
        )
        guard !added.isEmpty || !removed.isEmpty else {
            throw call.action == .tagQueue
                ? SQSError.missing("Tags") : .invalid("TagKeys: must have a key")
        }
        try await change { settings in
            settings.notes.removeAll { removed.contains($0.name) }
            try SQSQueues.tag(&settings, with: added)
        }
    }

    private static func tag(
        _ settings: inout QueueSettings, with tags: [(name: String, value: String)]
    ) throws {
        for (name, value) in tags {
            guard (1...128).contains(name.unicodeScalars.count), value.unicodeScalars.count <= 256
            else {
                throw SQSError.invalid("Tags: a key has 1 to 128 characters, and a value up to 256")
            }
            settings.notes.removeAll { $0.name == name }
            settings.notes.append(.init(name: name, value: value))
            guard settings.notes.count <= tagLimit else {
                throw SQSError.invalid("Tags: a queue has up to \(tagLimit)")
            }
        }
    }

    /// Lists one page of queues. `NextToken` is the name of the first queue of the next page.
    func list() async throws -> JSON {
        let listsSources = call.action == .listDeadLetterSourceQueues
        if listsSources { _ = try await status() }
        let (prefix, limit) = (
            try call.fields.text("QueueNamePrefix") ?? "",
            try call.fields.integer("MaxResults", in: 1...SQSQueues.listLimit)
        )
        var names: [String] = []
        let count = limit ?? SQSQueues.listLimit
        try await queues.visit(
            from: max(prefix, call.fields.text("NextToken") ?? ""), .linearizable, call.timeout
        ) { status in
            guard status.name.hasPrefix(prefix) else { return false }
            if call.shows(status.name),
                !listsSources || status.settings.redrive?.queue == call.queue
            {
                names.append(status.name)
            }
            return names.count <= count
        }
        let urls = JSON.array(names.prefix(count).map { .string(call.url(of: $0)) })
        let next = limit != nil && names.count > count ? JSON.string(names[count]) : nil
        guard listsSources else { return .sparse(["QueueUrls": urls, "NextToken": next]) }
        // This action requires its list, even if it is empty.
        return next.map { ["queueUrls": urls, "NextToken": $0] } ?? ["queueUrls": urls]
    }
}
