import RaftCore

// Machines that implement `apply(_:at:)` with a `LogIndex`.
//
// `StateMachine` has one requirement for both spellings, and it has no default. So a machine with
// neither doesn't compile. The two defaults of `applyArgument` admit the two types. The one for
// `ApplyContext` is more specific, so it wins if a machine has both spellings.

extension StateMachine where ApplyArgument == ApplyContext {
    /// Passes the whole context to an `apply(_:at:)` that takes one. Kraft calls it.
    @inlinable public static func applyArgument(for context: ApplyContext) -> ApplyContext {
        context
    }
}

extension StateMachine {
    /// Passes only the index to an `apply(_:at:)` that takes a `LogIndex`.
    @available(*, deprecated, message: "let apply(_:at:) take an ApplyContext, and use its index")
    @inlinable public static func applyArgument(for context: ApplyContext) -> LogIndex {
        context.index
    }

    /// Calls `apply(_:at:)` of any machine. The last parameter keeps this method from satisfying
    /// that requirement itself.
    @inlinable
    public mutating func apply(
        _ command: Command, at context: ApplyContext, _: Void = ()
    ) -> Reply {
        apply(command, at: Self.applyArgument(for: context) as ApplyArgument)
    }

    /// Calls `apply(_:at:)` of any machine, at time zero.
    @available(*, deprecated, message: "pass an ApplyContext")
    @_disfavoredOverload @inlinable
    public mutating func apply(_ command: Command, at index: LogIndex, _: Void = ()) -> Reply {
        apply(command, at: ApplyContext(index: index))
    }

    /// Decodes and applies each command, and refuses those that can't be decoded.
    @inlinable
    public mutating func apply(_ batch: IndexedBatch, replies: inout ReplyBuffer) {
        for (context, bytes) in batch.commands {
            var reader = ByteReader(bytes)
            guard let command = try? Command(from: &reader), reader.remaining == 0 else {
                replies.refuse()
                continue
            }
            if let deadline = nextDeadline, deadline <= context.time { advance(at: context) }
            replies.append(apply(command, at: context))
        }
    }
}

// Such a machine refuses a command when it applies it, so its log may hold commands that it can't
// decode. Stopping at one of them would halt the group for good.
extension StateMachine where ApplyArgument == LogIndex {
    @inlinable public static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool { true }

    @inlinable
    public mutating func apply(_ batch: CommittedBatch, replies: inout ReplyBuffer) {
        apply(IndexedBatch(batch), replies: &replies)
    }
}

/// A `CommittedBatch` that gives each command's index instead of its context. It is what that name
/// means in a file that imports `KraftMultiRaft`.
public struct IndexedBatch: Sequence {
    @usableFromInline let commands: CommittedBatch

    @inlinable init(_ commands: CommittedBatch) { self.commands = commands }

    @inlinable public var count: Int { commands.count }

    public struct Iterator: IteratorProtocol {
        @usableFromInline var commands: CommittedBatch.Iterator

        @inlinable init(_ commands: CommittedBatch.Iterator) { self.commands = commands }

        @inlinable
        public mutating func next() -> (index: LogIndex, command: UnsafeRawBufferPointer)? {
            commands.next().map { ($0.context.index, $0.command) }
        }
    }

    @inlinable public func makeIterator() -> Iterator { Iterator(commands.makeIterator()) }
}

extension ApplyContext {
    /// The number of `index`, for a loop over a batch that takes the context for an index.
    @available(*, deprecated, message: "use index.rawValue")
    @inlinable public var rawValue: UInt64 { index.rawValue }
}

extension ReplyBuffer {
    /// Refuses the next command: the proposer gets `badRequest`. All replicas must do the same.
    @available(*, deprecated, message: "refuse the command in canDecode, and call stop() here")
    public mutating func appendRefusal() { refuse() }
}

extension KeyedStateMachine {
    /// Another name for `longPollTimeout(for:)`. The default is nil.
    @available(*, deprecated, renamed: "longPollTimeout(for:)")
    public func patience(for query: Query) -> Duration? { nil }

    public func longPollTimeout(for query: Query) -> Duration? {
        EarlierMachine.timeout(of: self, for: query)
    }
}

/// Lets the default of `longPollTimeout(for:)` call a machine's deprecated method without a warning.
/// The types aren't generic, because each read would look them up.
private protocol EarlierLongPoll {
    static func patience<Machine: KeyedStateMachine>(of machine: Machine, for query: Machine.Query)
        -> Duration?
}

extension EarlierLongPoll {
    static func timeout<Machine: KeyedStateMachine>(of machine: Machine, for query: Machine.Query)
        -> Duration?
    {
        patience(of: machine, for: query)
    }
}

private enum EarlierMachine: EarlierLongPoll {
    @available(*, deprecated)
    static func patience<Machine: KeyedStateMachine>(of machine: Machine, for query: Machine.Query)
        -> Duration?
    {
        machine.patience(for: query)
    }
}
