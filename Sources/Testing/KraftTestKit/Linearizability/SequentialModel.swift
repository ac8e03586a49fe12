/// What an object answers if it is asked one thing at a time. This is the specification that
/// `LinearizabilityChecker` checks a concurrent history against. An operation is *heard* if its
/// client got an answer, and *unheard* if its outcome is unknown.
///
/// `initialState` and `step` fully describe an object that is independent of others. For other
/// objects there is `models`. The remaining members only make the search faster. All defaults are
/// right for every model.
///
/// ```swift
/// struct Sum: SequentialModel {
///     var initialState = 0
///     func step(_ sum: Int, _ added: Int, _ answer: Int?) -> Int? {
///         answer == nil || answer == sum + added ? sum + added : nil
///     }
/// }
/// ```
public protocol SequentialModel: Sendable {
    /// The state of one object between two operations.
    associatedtype State: Hashable & Sendable
    /// What a client requests.
    associatedtype Operation: Hashable & Sendable
    /// What the object answers.
    associatedtype Answer: Hashable & Sendable
    /// What `canBuild` needs to know about the unheard operations.
    associatedtype Summary: Sendable = Void

    /// The state of an object before any operation.
    var initialState: State { get }

    /// The state after an operation with this answer; nil if that answer is impossible in `state`.
    ///
    /// Without an answer: the state after an operation that took effect unheard; nil if it has no
    /// effect in `state`.
    func step(_ state: State, _ operation: Operation, _ answer: Answer?) -> State?

    /// The model for each object, given its name. It includes what the history tells about other
    /// objects.
    func models(for history: History<Self>) -> (_ object: String) -> Self

    /// Whether an operation with this answer never changes anything that a client can see. Without
    /// an answer: whether it never does so, whatever the answer.
    func isRead(_ operation: Operation, _ answer: Answer?) -> Bool

    /// An operation's position in the order, if its answer tells. No operation may follow one with
    /// a higher position. Between two with the same position, only operations with that position
    /// change anything.
    func position(_ operation: Operation, _ answer: Answer) -> UInt64?

    /// One state that represents all those that no later answer of the history can tell apart.
    func essence(of state: State) -> State

    /// Whether an unheard operation with an effect fits between `state` and an operation with this
    /// position.
    func isRoom(after state: State, before position: UInt64) -> Bool

    /// Whether an answer, a condition or the like may depend on the position of an unheard
    /// operation that comes between `state` and an operation with this position.
    func isPositionNamed(after state: State, before position: UInt64) -> Bool

    /// Whether one or more unheard operations could change `state` in a way that matters to an
    /// answer. False only if the answer is impossible after them, or possible just as it is without
    /// them. Operations whose result doesn't depend on the state before them can be ignored.
    ///
    /// `unheard` summarizes the unheard operations that had been invoked by then.
    func canBuild(
        on state: State, towards operation: Operation, _ answer: Answer, unheard: Summary
    ) -> Bool

    /// Summarizes unheard operations for `canBuild`.
    ///
    /// - Parameter operations: The different operations, and how many there are of each.
    func summary(unheard operations: [(operation: Operation, count: Int)]) -> Summary

    /// Prepares the search of one object's history. Returns a model that knows all answers in it,
    /// and the unheard operations in the same order. Operations are made equal if no answer can
    /// tell them apart. This must not affect whether the history is linearizable.
    func prepared(
        unheard: [Operation], heard: [(operation: Operation, answer: Answer)]
    ) -> (model: Self, unheard: [Operation])
}

extension SequentialModel {
    public func isRead(_ operation: Operation, _ answer: Answer?) -> Bool { false }
    public func position(_ operation: Operation, _ answer: Answer) -> UInt64? { nil }
    public func essence(of state: State) -> State { state }
    public func isRoom(after state: State, before position: UInt64) -> Bool { true }
    public func isPositionNamed(after state: State, before position: UInt64) -> Bool { true }

    public func models(for history: History<Self>) -> (_ object: String) -> Self {
        { _ in self }
    }

    public func canBuild(
        on state: State, towards operation: Operation, _ answer: Answer, unheard: Summary
    ) -> Bool { true }

    public func prepared(
        unheard: [Operation], heard: [(operation: Operation, answer: Answer)]
    ) -> (model: Self, unheard: [Operation]) {
        (self, unheard)
    }
}

extension SequentialModel where Summary == Void {
    /// Does nothing, for a model that needs no summary.
    public func summary(unheard operations: [(operation: Operation, count: Int)]) {}
}
