import KraftRouting
import RaftCore

/// Every error of the library, with a `code` for programs and a `message` for people.
///
/// **Any code but `outcomeUnknown` promises that the command did not take effect and never will.**
/// New codes may be added in any release; switch with a `default`.
///
/// <!-- snippet: let visits: Group<Tally> -->
/// ```swift
/// do {
///     _ = try await visits.propose(1)
/// } catch where error.code == .outcomeUnknown {
///     print("perhaps: \(error)")
/// } catch {
///     print("surely not: \(error)")
/// }
/// ```
public struct KraftError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of error, an extensible set. The raw value is the `code` of an HTTP error.
    public struct Code: RawRepresentable, Hashable, Sendable, CustomStringConvertible {
        public let rawValue: String
        public init(rawValue: String) { self.rawValue = rawValue }
        public var description: String { rawValue }

        /// Malformed input; the message names the field.
        public static let badRequest = Code(rawValue: "bad_request")
        /// The request has no token, or one that is unknown, revoked or expired.
        public static let unauthenticated = Code(rawValue: "unauthenticated")
        /// The request's token doesn't allow it.
        public static let forbidden = Code(rawValue: "forbidden")
        /// No such group, key or member.
        public static let notFound = Code(rawValue: "not_found")
        /// A condition failed, a name is taken, or the state doesn't allow the request.
        public static let conflict = Code(rawValue: "conflict")
        /// The command or value is over its limit.
        public static let tooLarge = Code(rawValue: "too_large")
        /// A bounded queue is full, so the request was rejected. Try again later.
        public static let overloaded = Code(rawValue: "overloaded")
        /// A node that holds the group has reached its memory limit, and the command would add
        /// data.
        public static let full = Code(rawValue: "full")
        /// There is no leader or no quorum, or the group or node is stopped or shutting down. The
        /// command did not take effect.
        public static let unavailable = Code(rawValue: "unavailable")
        /// The deadline passed or the leader was lost after the command was proposed. It may or may
        /// not take effect.
        public static let outcomeUnknown = Code(rawValue: "outcome_unknown")
        /// The task was cancelled before the request could take effect. Don't retry it.
        public static let cancelled = Code(rawValue: "cancelled")
        /// The route's epoch isn't the group's epoch. Look the key up again and retry.
        public static let staleRoute = Code(rawValue: "stale_route")
        /// The session is unknown or has expired (in HTTP: `conflict`). This attempt was not
        /// executed. An earlier attempt with the same sequence may have been.
        public static let sessionExpired = Code(rawValue: "session_expired")
        /// The configuration can't work. The message names the field.
        public static let configuration = Code(rawValue: "configuration")
        /// The disk failed or its content can't be trusted. The node stops.
        public static let storage = Code(rawValue: "storage")
        /// The cluster, state machine or plan doesn't support the call.
        public static let notImplemented = Code(rawValue: "not_implemented")
        /// A lock may have gone to somebody else, so the work under it was cancelled.
        public static let lockLost = Code(rawValue: "lock_lost")
    }

    /// Tells errors with the same code apart. Any release may add reasons.
    public struct Reason: Hashable, Sendable, CustomStringConvertible {
        /// Part of the wire format.
        package let rawValue: String
        public var description: String { rawValue }

        /// The state machine has refused the command.
        public static let refused = Reason(rawValue: "refused")
        /// A call has waited until its deadline for keys that a transaction has locked.
        public static let lockedForTooLong = Reason(rawValue: "lockedForTooLong")
        /// The session has dropped the reply, so sending the command again is useless.
        public static let forgottenSequence = Reason(rawValue: "forgottenSequence")
        /// The session remembers a conflict under this sequence number.
        public static let spentSequence = Reason(rawValue: "spentSequence")
        /// A replica has refused early. Another replica may serve the request, or this one later.
        package static let replicaCannotServe = Reason(rawValue: "replicaCannotServe")
        /// A long poll would wait, which it can't do while its group is paused for it.
        package static let wouldWait = Reason(rawValue: "wouldWait")
        /// A node's routing table gives the command's keys to another group.
        package static let foreignKeys = Reason(rawValue: "foreignKeys")
        /// The node that was asked can't serve such a request.
        package static let unknownRequest = Reason(rawValue: "unknownRequest")
        /// This node isn't running, or this client is closed.
        public static let closed = Reason(rawValue: "closed")
        /// The node waits for its cluster to be founded.
        package static let unfounded = Reason(rawValue: "unfounded")
        /// The keyspace was created without the partition key that the program declares.
        package static let createdUndeclared = Reason(rawValue: "createdUndeclared")
        /// A group with this name exists.
        package static let groupExists = Reason(rawValue: "groupExists")
        /// The directory has confirmed that the keyspace doesn't exist, so no other node has it.
        package static let noSuchKeyspace = Reason(rawValue: "noSuchKeyspace")
        /// Another plan works on the same group.
        package static let planInTheWay = Reason(rawValue: "planInTheWay")
        /// Too many hold or wait for locks.
        package static let tooManyClaimants = Reason(rawValue: "tooManyClaimants")
        /// The settings of the command's target rule the command out.
        package static let unfitCommand = Reason(rawValue: "unfitCommand")
        /// The group takes no further data, because a disk is full.
        package static let diskFull: Reason = Reason(rawValue: "diskFull")
        /// A request's body lacks a field.
        package static let missingField = Reason(rawValue: "missingField")
    }

    /// The kind of error, for programs to match on.
    public let code: Code
    /// A description of the error, for people to read.
    public let message: String
    /// The group concerned, if there is one.
    public var group: GroupName?
    /// The node believed to lead the group, if known. Only a hint.
    public var leader: NodeID?
    /// Nil if the code says enough.
    public var reason: Reason? { detail.reason }
    /// The position of the command for which a transaction was refused, from 0.
    public var commandIndex: Int? { detail.commandIndex }
    package var commandRefusal: CommandRefusal? { detail.refusal }
    /// See `afterPartialEffect`.
    var hasPartialEffect: Bool { detail.hasPartialEffect }
    private var detail: Detail = .none

    /// Is kept out of comparisons, because programs can't give their own errors these details. It is an
    /// object, so that errors stay small.
    private final class Detail: Hashable, Sendable {
        static let none = Detail(reason: nil)

        let reason: Reason?
        let refusal: CommandRefusal?
        let commandIndex: Int?
        let hasPartialEffect: Bool

        init(
            reason: Reason?, refusal: CommandRefusal? = nil, commandIndex: Int? = nil,
            hasPartialEffect: Bool = false
        ) {
            self.reason = reason
            self.refusal = refusal
            self.commandIndex = commandIndex
            self.hasPartialEffect = hasPartialEffect
        }

        static func == (_: Detail, _: Detail) -> Bool { true }
        func hash(into _: inout Hasher) {}
    }

    /// Creates an error with a code and a message.
    ///
    /// - Parameter group: The group concerned, if there is one.
    /// - Parameter leader: The node believed to lead the group, if known.
    public init(
        _ code: Code, _ message: String, group: GroupName? = nil, leader: NodeID? = nil
    ) {
        self.code = code
        self.message = message
        self.group = group
        self.leader = leader
    }

    public var description: String { "\(code): \(message)" }

    package func with(reason: Reason?) -> KraftError {
        var error: KraftError = self
        error.detail = Detail(reason: reason)
        return error
    }

    package func with(_ refusal: CommandRefusal, commandIndex: Int? = nil) -> KraftError {
        var error: KraftError = with(code: refusal.code ?? code)
        error.detail = Detail(reason: .refused, refusal: refusal, commandIndex: commandIndex)
        return error
    }

    /// The same error for a call of several commands, of which others may have taken effect.
    package var afterPartialEffect: KraftError {
        var error: KraftError = self
        error.detail = Detail(
            reason: reason, refusal: commandRefusal, commandIndex: commandIndex,
            hasPartialEffect: true)
        return error
    }

    /// The same error under another code.
    package func with(code: Code) -> KraftError {
        var error = KraftError(code, message, group: group, leader: leader)
        error.detail = detail
        return error
    }
}
