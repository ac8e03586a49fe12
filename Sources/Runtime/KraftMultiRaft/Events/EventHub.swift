import Synchronization

/// Passes the node's events to all readers of `KraftMultiRaft.events`.
///
/// The drivers of all event loops publish here, so publishing never waits for a reader. Each reader
/// has its own bounded `EventBuffer`, and a slow reader loses its oldest events. The hub also holds
/// two other things that all loops share: `recent` and `roundTime`.
final class EventHub: Sendable {
    private struct State {
        var subscribers: [UInt64: EventBuffer] = [:]
        var nextID: UInt64 = 1
        var isClosed = false
    }

    /// The notable events for the admin page. They are kept even if nobody subscribes.
    let recent = RecentEvents()
    /// How long a commit may take, in nanoseconds (`Engine.roundTime`). The node's first loop
    /// refreshes this value about once a second, and timeouts are extended by it.
    let roundTime = Atomic(UInt64(0))
    private let state = Mutex(State())
    private let count = Atomic(0)

    var hasSubscribers: Bool { count.load(ordering: .relaxed) > 0 }

    /// Subscribes to all events from now on. The snapshot passed to `begin` comes before them.
    func subscribe() -> EventSubscription {
        let buffer = EventBuffer()
        let id = state.withLock { state -> UInt64 in
            let id = state.nextID
            state.nextID += 1
            if !state.isClosed { state.subscribers[id] = buffer }
            count.store(state.subscribers.count, ordering: .relaxed)
            return state.isClosed ? 0 : id
        }
        if id == 0 { buffer.close() }
        return EventSubscription(hub: self, id: id, buffer: buffer)
    }

    fileprivate func unsubscribe(_ id: UInt64) {
        state.withLock { state in
            state.subscribers.removeValue(forKey: id)
            count.store(state.subscribers.count, ordering: .relaxed)
        }
    }

    func publish(_ event: @autoclosure () -> KraftEvent) {
        if hasSubscribers { deliver(event()) }
    }

    /// Not inlined, because each call of `publish` would get a copy.
    @inline(never)
    private func deliver(_ event: KraftEvent) {
        for buffer in state.withLock({ Array($0.subscribers.values) }) { buffer.put(event) }
    }

    /// Ends all sequences, after their buffered events have been read.
    func close() {
        let buffers = state.withLock { state in
            state.isClosed = true
            defer { state.subscribers = [:] }
            return Array(state.subscribers.values)
        }
        for buffer in buffers { buffer.close() }
    }
}

/// Ends the subscription when its reader releases it.
final class EventSubscription: Sendable {
    private let hub: EventHub
    private let id: UInt64
    let buffer: EventBuffer

    init(hub: EventHub, id: UInt64, buffer: EventBuffer) {
        (self.hub, self.id, self.buffer) = (hub, id, buffer)
    }

    deinit { hub.unsubscribe(id) }

    /// Must be called before anything is read.
    func begin(_ snapshot: KraftEvent.Snapshot) { buffer.begin(.snapshot(snapshot)) }
}

/// The unread events of one reader. Bounded: the oldest are dropped first.
final class EventBuffer: Sendable {
    private struct State {
        /// Delivered before everything else.
        var snapshot: KraftEvent?
        var events: [KraftEvent] = []
        /// The index of the oldest unread event. Those before it are removed from time to time.
        var first = 0
        var dropped = 0
        var isClosed = false
        var waiter: CheckedContinuation<KraftEvent?, Never>?

        mutating func append(_ event: KraftEvent) {
            if events.count - first < KraftEvents.bufferLimit {
                events.append(event)
                return
            }
            // The buffer is full: drop the oldest event.
            first += 1
            dropped += 1
            events.append(event)
            if first >= KraftEvents.bufferLimit { compact() }
        }

        mutating func next() -> KraftEvent? {
            if let snapshot {
                self.snapshot = nil
                return snapshot
            }
            if dropped > 0 {
                defer { dropped = 0 }
                return .dropped(count: dropped)
            }
            guard first < events.count else { return nil }
            defer {
                first += 1
                if first == events.count { compact() }
            }
            return events[first]
        }

        private mutating func compact() {
            events.removeFirst(first)
            first = 0
        }
    }

    private let state = Mutex(State())

    func begin(_ snapshot: KraftEvent) { state.withLock { $0.snapshot = snapshot } }

    func put(_ event: KraftEvent) {
        let waiter = state.withLock { state -> CheckedContinuation<KraftEvent?, Never>? in
            guard !state.isClosed else { return nil }
            guard let waiter = state.waiter else {
                state.append(event)
                return nil
            }
            state.waiter = nil
            return waiter
        }
        waiter?.resume(returning: event)
    }

    func close() { end { $0.isClosed = true } }

    private func end(_ change: (inout State) -> Void) {
        let waiter = state.withLock { state in
            change(&state)
            defer { state.waiter = nil }
            return state.waiter
        }
        waiter?.resume(returning: nil)
    }

    /// The next event; nil at the end, or when the task is cancelled.
    func next() async -> KraftEvent? {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                let known = state.withLock { state -> KraftEvent?? in
                    if let event = state.next() { return .some(event) }
                    if state.isClosed || Task.isCancelled { return .some(nil) }
                    precondition(state.waiter == nil, "an iterator is used by one task at a time")
                    state.waiter = continuation
                    return nil
                }
                if let known { continuation.resume(returning: known) }
            }
        } onCancel: {
            end { _ in }
        }
    }
}
