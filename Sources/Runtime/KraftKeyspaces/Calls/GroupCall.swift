/// One command or query to a Raft group, on whichever node the group is, with all its retries.
/// Subclass it and override `succeeded` and `failed` to get the result. Start it with a
/// `LoopKeyspace`. A call that has ended can be started again.
///
/// `@unchecked Sendable`: confined to the loop while it is under way.
@_documentation(visibility: internal)
open class GroupCall: @unchecked Sendable {
    /// The session that keeps a retried command from taking effect twice.
    public enum Session {
        /// In a session of this node or client.
        case pooled
        /// Like `pooled`, but without a session if this node leads the group. That is cheaper, but
        /// the outcome may be unknown if the node loses leadership during the call.
        case pooledIfForwarded
        /// In the caller's own session. A reply that says that the key is locked ends the call,
        /// because the session remembers it.
        case given(SessionTag)
        /// No session. The command isn't sent again once it may have taken effect.
        case none
    }

    package enum Work {
        case write, transact, read
        /// Anything but a command or query.
        case other(KeyspaceRequest.Work)
    }

    /// Whether a group that is unavailable or overloaded is asked again until the deadline.
    @exclusivity(unchecked) public final var keepsRetrying = false
    /// Whether a command or query is repeated while a transaction has locked its keys. Otherwise
    /// the reply says so.
    @exclusivity(unchecked) public final var waitsForLocks = true
    /// Whether only the group's leader may answer a query.
    @exclusivity(unchecked) public final var needsLeader = false
    /// If set, the call fails with `notFound` instead of asking other nodes.
    @exclusivity(unchecked) public final var staysHere = false

    // Unchecked, like the flags above: accesses can't overlap, and each request makes several.
    @exclusivity(unchecked) package final var attempt = Attempt()
    @exclusivity(unchecked) final var progress = CallProgress()
    @exclusivity(unchecked) package final var trace: CallTrace = CallTrace()
    /// The call for which this one stands in.
    @exclusivity(unchecked) package final var wrapped: GroupCall?

    public init() {}

    /// The group that has answered or was asked last; nil before the first attempt.
    public final var group: GroupName? { attempt.contact?.name }
    /// The node that has answered; `none` if it was this one.
    public final var node: NodeID { attempt.node }

    /// The key by which this node routes the call.
    package final var routingKey: [UInt8]? { progress.key }

    /// Called when the group has answered.
    ///
    /// - Parameter reply: Valid only until this method returns.
    /// - Parameter index: The log index of a command. For a query, the applied index of the replica
    ///   that answered. Zero if the other node doesn't report it.
    open func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {}

    /// Called when the call has failed. Any code but `outcomeUnknown` means that the call had no
    /// effect and never will.
    open func failed(_ error: KraftError) {}

    /// The bytes of a query. Asked for only if they are needed.
    open func encodedQuery() throws(KraftError) -> [UInt8] { attempt.payload }

    // MARK: Results of attempts

    /// Reports an attempt's reply. The `Caller` decides whether it ends the call. A call that this
    /// node serves for another node or a client has no caller here, and ends at once.
    package final func answered(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        guard let caller = progress.caller else {
            finishTrace(nil)
            return succeeded(reply, at: index)
        }
        caller.handleReply(reply, at: index, for: self)
    }

    /// Reports an attempt's error. The `Caller`, if the call has one, may retry.
    package final func refused(_ error: KraftError) {
        guard let caller = progress.caller else {
            finishTrace(error.code)
            return failed(error)
        }
        caller.handleError(error, for: self)
    }
}

/// What one attempt asks of one group.
package struct Attempt {
    package var work = GroupCall.Work.write
    package var payload: [UInt8] = []
    /// Set if the query is a poll for changes, which has no `payload`.
    package var poll: PendingPoll?
    package var contact: GroupContact?
    package var epoch = Epoch(0)
    package var tag: SessionTag?
    package var consistency = ReadConsistency.linearizable
    package var deadline = Instant.zero
    /// A query waits only for locks that were taken at or before this log index.
    package var lastLock = LogIndex(.max)
    package var reportStep: ReportStep?
    package var ignoresLocks: Bool = false
    /// Set if a transaction's closure makes the query.
    package var closure: ClosureQuery?
    /// For which time on the cluster's clock the replica has answered such a query.
    package var answerTime: GroupTime = .zero
    /// The group's time, if a fresh query may meet records that are due. See `Engine.stalledTime`.
    package var stalledTime: GroupTime?
    /// Set if a query has a key, but each group is asked for its own records. Each `ReportStep` of a
    /// `readAll` has it too.
    package var isForAllGroups: Bool = false
    /// See `KeyspaceRequest.allowedPrefixes`.
    package var allowedPrefixes: [[UInt8]]?
    /// How many keys the query has read.
    package var readCount: Int = 1
    /// Whether a query may still wait for the state to change.
    package var mayWait = true
    /// Whether the caller asks another replica if a follower can't answer a query soon.
    package var isRedirectable = false
    /// Set if further reads like this one could be answered from a view of the replica.
    package var views: ViewRoutes?
    /// `none` for this node.
    package var node = NodeID.none

    /// Whether the query is made under its transaction's locks, so that a long poll must not wait.
    package var repeatsQuery: Bool {
        closure?.attempt != nil && (ignoresLocks || consistency == .local)
    }

    /// Whether the call may change state, so that executing it twice would matter.
    var hasEffect: Bool {
        switch work {
        case .write, .transact, .other(.cluster), .other(.backup): true
        case .read, .other: false
        }
    }
}

/// What a `Caller` knows about a call between its attempts.
struct CallProgress {
    /// Set while the call is in flight. Always nil for a call that this node serves for another
    /// node or a client.
    var caller: Caller?
    /// The caller's copy of the keyspace's routing. Nil for a control request.
    var lane: Lane?
    /// If set, the call follows this key from group to group.
    var key: [UInt8]?
    var session = GroupCall.Session.none
    /// The session and sequence number that the command has borrowed from a pool.
    var ticket: SessionPool.Ticket?
    var deadline = Instant.zero
    /// The version of the routing table that the current attempt used.
    var version = Epoch(0)
    /// Whether the call is retried after `unavailable`. If so, and if resending is safe, one node
    /// gets only a part of the remaining time.
    var isRepeated = false
    var isInFlight = false
    var isCancelled = false
    /// Whether the command must go to the leader's node, to queue there for locked keys before it
    /// enters the log. See `LockLine`.
    var waitsInLine = false
    /// Nil until an attempt has failed.
    var retryState: RetryState?

    /// Whether an earlier attempt may have taken effect.
    var isInDoubt: Bool { retryState?.doubt != nil }
}

/// What a call remembers of its failed attempts.
final class RetryState {
    var backoff: Backoff = Backoff()
    /// Set while the outcome of some attempt is unknown.
    var doubt: SessionRetries?
    /// The nodes to ask next if the current node doesn't have the group. Nil until needed.
    var others: ArraySlice<NodeID>?
    /// Whether the local replica serves the call if no other node does.
    var fallsBack = false
    /// The latest refusal by a replica that may serve the call later.
    var refusal: KraftError?
    /// When the call first found the memory full.
    var fullSince: Instant?
}

/// A call that ends with a closure.
package final class ClosureCall: GroupCall, @unchecked Sendable {
    package typealias Outcome = Result<(reply: UnsafeRawBufferPointer, index: LogIndex), KraftError>

    private let then: (Outcome) -> Void

    package init(then: @escaping (Outcome) -> Void) { self.then = then }

    package override func succeeded(_ reply: UnsafeRawBufferPointer, at index: LogIndex) {
        then(.success((reply, index)))
    }

    package override func failed(_ error: KraftError) { then(.failure(error)) }
}
