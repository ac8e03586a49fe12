/// What a read promises, named as in the HTTP interface.
public enum ReadPromise: String, Hashable, Sendable {
    /// The read sees every write that was acknowledged before it began.
    case linearizable
    /// The read relies on the leader's lease, and thus on the rates of the clocks.
    case lease
    /// The read may be stale, but only up to a limit.
    case bounded
    /// The read sees what one replica has applied, however old that is.
    case local

    /// Whether such a read must fit into the one order of all operations.
    public var isLinearizable: Bool { self == .linearizable || self == .lease }
}

/// The operations that clients invoked on some objects, with their times and outcomes. A test
/// records them with `invoke` and `end`, and passes the history to `LinearizabilityChecker`.
///
/// An object is anything with its own state: a key, a queue, a whole state machine. Times are
/// nanoseconds of one monotonic clock (of the machine on which all clients ran, or of a
/// simulation). Only their order matters.
public struct History<Model: SequentialModel>: Sendable {
    /// What a client can ask of the model.
    public typealias Operation = Model.Operation
    /// What the model answers.
    public typealias Answer = Model.Answer

    /// How an operation ended, from the client's view.
    public enum Outcome: Hashable, Sendable {
        /// It took effect between its invocation and `at`.
        case answered(Answer, at: UInt64)
        /// It didn't take effect and never will.
        case refused(at: UInt64)
        /// Unknown: it may take effect at any time after its invocation, or never. Operations that
        /// haven't ended yet are open, too.
        case open
    }

    /// One operation of one client, from its invocation to its outcome.
    public struct Entry: Hashable, Sendable {
        /// The client process. It invokes one operation at a time, and none after an open one.
        public var process: Int
        /// What the operation is about, such as a key. Each object is checked by itself.
        public var object: String
        /// What the client asked for.
        public var operation: Operation
        /// When the client sent the operation.
        public var invoked: UInt64
        /// How the operation ended, and when.
        public var outcome: Outcome
        /// What a read was asked to promise, if known; otherwise linearizable.
        public var consistency: ReadPromise?
        /// Which server answered, if known.
        public var server = Server()

        /// Creates an entry that names no server and no consistency.
        public init(
            process: Int, object: String, operation: Operation, invoked: UInt64, outcome: Outcome
        ) {
            self.process = process
            self.object = object
            self.operation = operation
            self.invoked = invoked
            self.outcome = outcome
        }
    }

    /// The server that answered an operation.
    public struct Server: Hashable, Sendable {
        /// The node.
        public var node: UInt64?
        /// The group that holds the object. Versions come from its log.
        public var group: String?

        /// Names a server. Leave out what isn't known.
        public init(node: UInt64? = nil, group: String? = nil) {
            self.node = node
            self.group = group
        }
    }

    /// Identifies an operation that has been invoked.
    public struct Ticket: Hashable, Sendable { let index: Int }

    /// The operations that have been recorded so far.
    public private(set) var entries: [Entry]

    /// Makes a history of recorded entries.
    ///
    /// - Parameter entries: In any order. None may end before it was invoked.
    public init(_ entries: [Entry] = []) {
        self.entries = []
        for entry in entries { append(entry) }
    }

    /// Adds an entry to the history.
    ///
    /// - Precondition: The operation doesn't end before it is invoked.
    public mutating func append(_ entry: Entry) {
        switch entry.outcome {
        case .answered(_, let time), .refused(let time):
            precondition(time >= entry.invoked, "an operation ends before it begins: \(entry)")
        case .open: break
        }
        entries.append(entry)
    }

    /// Records that an operation begins. It is open until `end`.
    public mutating func invoke(
        process: Int, on object: String = "", _ operation: Operation,
        _ consistency: ReadPromise? = nil, at time: UInt64
    ) -> Ticket {
        var entry = Entry(
            process: process, object: object, operation: operation, invoked: time, outcome: .open)
        entry.consistency = consistency
        append(entry)
        return Ticket(index: entries.count - 1)
    }

    /// Records how an operation ended.
    public mutating func end(_ ticket: Ticket, _ outcome: Outcome, by server: Server = Server()) {
        var entry = entries[ticket.index]
        precondition(entry.outcome == .open, "an operation ends twice: \(entry)")
        entry.outcome = outcome
        entry.server = server
        switch outcome {
        case .answered(_, let time), .refused(let time):
            precondition(time >= entry.invoked, "an operation ends before it begins: \(entry)")
        case .open: break
        }
        entries[ticket.index] = entry
    }

    /// The entries of each object: objects sorted by name, entries by invocation.
    var byObject: [(object: String, entries: [Entry])] {
        var indexes: [String: Int] = [:]
        var parts: [(object: String, entries: [Entry])] = []
        for entry in entries {
            if let index = indexes[entry.object] {
                parts[index].entries.append(entry)
            } else {
                indexes[entry.object] = parts.count
                parts.append((entry.object, [entry]))
            }
        }
        parts.sort { $0.object < $1.object }
        for index in parts.indices {
            // Stable, so that entries of the same instant keep the order in which they were
            // recorded.
            parts[index].entries = parts[index].entries.enumerated()
                .sorted { ($0.element.invoked, $0.offset) < ($1.element.invoked, $1.offset) }
                .map(\.element)
        }
        return parts
    }
}
