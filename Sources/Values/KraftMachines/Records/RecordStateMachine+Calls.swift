import KraftRouting
import RaftCore

/// Runs single calls under the partition rule, where no keyspace does that: in unit tests, and in a `Group`.
extension RecordStateMachine {
    /// Executes one command as a group would, for tests without a cluster.
    ///
    /// - Returns: The reply of `apply`.
    /// - Throws: What `apply` throws, or `badRequest` if the command uses another partition than its own.
    ///   Without a partition key, it may use only its own key, and those with the same `{tag}` or position.
    ///   It also throws `badRequest` if two runs of the command on copies of the records have different results.
    ///   The records stay as they were then.
    public mutating func applyInPartition(
        _ command: Command, at context: ApplyContext = ApplyContext(index: LogIndex(1))
    ) throws -> Reply {
        var context: ApplyContext = context
        // The commands of a test may all have one index, and must still get different ids.
        withRecords {
            RecordStorage.makeUnique(&$0)
            $0.testCount += 1
            context.origin = $0.testCount
        }
        if Self.partitionKey.fault == nil, let bytes = ByteWriter.bytes(of: command),
            let finding = trial(of: [bytes], at: context, storingAs: nil, mayRepeat: { true })
        {
            throw KraftError(.badRequest, finding.reason(naming: Self.words(for: command)))
        }
        return try applyInScope(command, at: context.beginning(run: 0))
    }

    private mutating func applyInScope(_ command: Command, at context: ApplyContext) throws -> Reply
    {
        let log = RecordUndoLog()
        defer { log.end() }
        log.audit(try Self.ownershipWithoutGroup())
        do { return try run(command, at: context, judgedBy: log).get() } catch {
            guard case KeyAudit.Violation.refused(let reason) = error else { throw error }
            throw KraftError(.badRequest, reason)
        }
    }

    /// Answers one query as `Keyspace.read` would, for tests without a cluster.
    ///
    /// - Throws: `badRequest` if a query with a key uses another partition than its own.
    public func answerInPartition(_ query: Query, at now: GroupTime = .zero) throws(KraftError)
        -> Answer
    {
        let rule = KeyRule(
            owned: try Self.ownershipWithoutGroup().part, partitionKey: Self.partitionKey)
        guard let key: [UInt8] = (Self.key(of: query) as CommandKey?)?.keyBytes else {
            return answer(query, at: now)
        }
        var watched: Self = self
        watched.withRecords {
            RecordStorage.makeUnique(&$0)
            $0.isWatched = true
        }
        var footprint: Footprint?
        let answer: Answer = key.withUnsafeBytes {
            FootprintRecorder.record(besides: $0, under: rule.partitionKey, into: &footprint) {
                watched.answer(query, at: now)
            }
        }
        if let footprint,
            case .refused(let reason) = rule.verdict(on: footprint, by: .query(key: key))
        {
            throw KraftError(.badRequest, reason)
        }
        return answer
    }

    static func ownershipWithoutGroup() throws(KraftError) -> KeyOwnership {
        if let fault = partitionKey.fault { throw KraftError(.badRequest, fault) }
        return KeyOwnership(allKeysOf: self)
    }

    /// Runs a command, and undoes it if it throws or the log's audit objects.
    ///
    /// - Returns: The reply, or what `apply` has thrown.
    mutating func run(_ command: Command, at context: ApplyContext, judgedBy log: RecordUndoLog)
        throws(KeyAudit.Violation) -> Result<Reply, any Error>
    {
        let key: [UInt8] = (Self.key(of: command) as CommandKey).keyBytes
        withRecords { log.begin(&$0) }
        log.audit?.begin(key)
        let result: Result<Reply, any Error> = key.withUnsafeBytes { ownKey in
            log.startRecording(besides: ownKey)
            defer { log.audit?.stopRecording() }
            return Result { try applyOrThrow(command, at: context) }
        }
        if case .failure = result { withRecords { log.undo(&$0) } }
        if let violation = log.settle(&records.storage, as: .command) { throw violation }
        return result
    }

    /// The default batch of a machine that declares a partition key, outside of a keyspace.
    @usableFromInline
    mutating func executeEach(in batch: CommittedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch {
            var reader = ByteReader(bytes)
            guard let command = try? Command(from: &reader), reader.remaining == 0 else {
                return replies.stop()
            }
            if let due = nextDeadline, due <= context.time { advance(at: context) }
            do { replies.append(try applyInScope(command, at: context)) } catch {
                replies.refuse(thrown: error)
            }
        }
    }

    @usableFromInline static var declaresPartitions: Bool { partitionKey.isDeclared }
}
