import RaftCore

/// Lets the `apply` of a `RecordStateMachine` throw. Don't conform other types to it.
public protocol ThrowingApply {
    associatedtype Command
    associatedtype Reply

    /// Executes one committed command. If it throws, all its changes to the records are undone, and
    /// the proposer gets `badRequest` with the error's description. A transaction is refused. An error
    /// that is `BinaryCodable` arrives as `KraftError.refusal(as:)`.
    @_disfavoredOverload
    mutating func apply(_ command: Command, at context: ApplyContext) throws -> Reply
}

extension ThrowingApply {
    /// Calls the machine's own `apply`, whether that can throw or not.
    @inlinable
    mutating func applyOrThrow(_ command: Command, at context: ApplyContext) throws -> Reply {
        try apply(command, at: context)
    }

    /// Traps if the machine's own `apply` throws. Kraft applies batches instead.
    @_disfavoredOverload
    public mutating func apply(_ command: Command, at context: ApplyContext) -> Reply
    where Self: RecordStateMachine {
        do { return try applyOrThrow(command, at: context) } catch {
            preconditionFailure("a command of \(Self.self) has thrown: \(error)")
        }
    }
}

/// Makes a machine without an `apply` of its own fail to conform at compile time. Otherwise the method above
/// would satisfy the very requirement that it calls, and recurse forever.
extension RecordStateMachine {
    @available(*, unavailable, message: "implement apply(_:at:), and let it take an ApplyContext")
    public mutating func apply(_ command: Command, at context: ApplyContext) throws -> Reply {
        preconditionFailure("unavailable")
    }
}

extension RecordStateMachine {
    @inlinable
    public mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        applyEach(in: batch, replies: &replies)
    }

    /// The default batch.
    @inlinable @inline(__always)
    mutating func applyEach(in batch: CommittedBatch, replies: inout ReplyBuffer) {
        let (log, isOwn, endsCommands): (RecordUndoLog, Bool, Bool) = records.storage.logForBatch()
        if isOwn, Self.declaresPartitions { return executeEach(in: batch, replies: &replies) }
        defer { if isOwn { log.end() } }
        let expires: Bool = endsCommands && log.expires
        let hasLocks: Bool = endsCommands && log.hasLocks
        for (context, bytes) in batch {
            if expires, records.storage.mayBeDue(at: context.time) { return }
            var reader = ByteReader(bytes)
            guard let command = try? Command(from: &reader), reader.remaining == 0 else {
                return replies.stop()
            }
            let isDue: Bool = nextDeadline.map { $0 <= context.time } ?? false
            if isDue {
                // A deadline that is judged is the wrapper's to run.
                if !log.isJudged { advance(at: context) } else if endsCommands { return }
            }
            let hasRun: Bool = (Self.key(of: command) as CommandKey).withKeyBytes { key in
                if hasLocks, log.endsRun(before: key) { return false }
                if isDue || !endsCommands { records.beginCommand(key, in: log) }
                log.startRecording(besides: key)
                do {
                    replies.append(try applyOrThrow(command, at: context))
                } catch {
                    records.undoCommand(in: log)
                    replies.refuse(thrown: error)
                }
                log.endCommand(key, at: context.index, &records.storage, &replies)
                return true
            }
            guard hasRun else { return }
        }
    }
}
