/// The events of a node from now on.
///
/// Each iteration is a subscription of its own. It starts with `snapshot` and buffers at most
/// `bufferLimit` unread events. Beyond that the oldest are dropped, and `dropped` reports how many.
/// It ends when the node has shut down or the reading task is cancelled.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// for await event in kraft.events {
///     if case .fenced(let reason) = event { print("the disk failed: \(reason)") }
/// }
/// ```
public struct KraftEvents: AsyncSequence, Sendable {
    public typealias Element = KraftEvent
    public typealias Failure = Never

    /// How many unread events an iteration keeps before it drops the oldest.
    public static let bufferLimit = 1_024

    let subscribe: @Sendable () async -> EventSubscription

    public struct AsyncIterator: AsyncIteratorProtocol {
        let subscribe: @Sendable () async -> EventSubscription
        private var subscription: EventSubscription?

        init(_ subscribe: @escaping @Sendable () async -> EventSubscription) {
            self.subscribe = subscribe
        }

        public mutating func next() async -> KraftEvent? {
            await next(isolation: #isolation)
        }

        public mutating func next(
            isolation actor: isolated (any Actor)?
        ) async -> KraftEvent? {
            let subscription: EventSubscription
            if let known = self.subscription {
                subscription = known
            } else {
                subscription = await subscribe()
                self.subscription = subscription
            }
            return await subscription.buffer.next()
        }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(subscribe) }
}
