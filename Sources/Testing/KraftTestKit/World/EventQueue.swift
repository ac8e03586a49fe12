/// The scheduled events of a `Simulation`, earliest first. Events of the same instant keep the
/// order in which they were added.
///
/// A binary heap keyed by (time, sequence), so that the order depends only on what was added. The
/// heap moves only small keys; the elements stay in place.
struct EventQueue<Element> {
    private var keys: EventKeys = EventKeys()
    private var elements: [Element?] = []
    /// The indexes of empty elements, for reuse.
    private var free: [Int] = []
    private var sequence: UInt64 = 0

    var count: Int { elements.count - free.count }
    var nextTime: UInt64? { keys.first?.time }

    mutating func add(_ element: consuming Element, at time: UInt64) {
        sequence += 1
        let index: Int
        if free.isEmpty {
            index = elements.count
            elements.append(element)
        } else {
            index = free.removeLast()
            elements[index] = element
        }
        keys.insert(EventKeys.Key(time: time, sequence: sequence, index: index))
    }

    mutating func removeFirst() -> (time: UInt64, element: Element)? {
        guard let first: EventKeys.Key = keys.removeFirst() else { return nil }
        free.append(first.index)
        guard let element: Element = elements[first.index].take() else { return nil }
        return (first.time, element)
    }
}

/// The order of an `EventQueue`.
private struct EventKeys {
    struct Key {
        var time: UInt64
        var sequence: UInt64
        /// The element's position in the queue's `elements`.
        var index: Int

        /// Compares both fields as one 128-bit number, which avoids a branch that is hard to
        /// predict.
        func isBefore(_ other: Key) -> Bool { rank < other.rank }
        private var rank: UInt128 { UInt128(time) &<< 64 | UInt128(sequence) }
    }

    /// A key that precedes all keys in `heap`. Many events are the next to run when they are added,
    /// so they never need to enter the heap.
    private var front: Key?
    private var heap: [Key] = []

    var first: Key? { front ?? heap.first }

    mutating func insert(_ key: Key) {
        if let first, first.isBefore(key) { return push(key) }
        if let front { push(front) }
        front = key
    }

    mutating func removeFirst() -> Key? {
        if let key: Key = front.take() { return key }
        guard let first: Key = heap.first else { return nil }
        let last: Key = heap.removeLast()
        if !heap.isEmpty { sink(last) }
        return first
    }

    private mutating func push(_ key: Key) {
        self.heap.append(key)
        var heap: MutableSpan<Key> = self.heap.mutableSpan
        var child: Int = heap.count - 1
        while child > 0 {
            let parent: Int = (child - 1) / 2
            guard key.isBefore(heap[parent]) else { break }
            heap[child] = heap[parent]
            child = parent
        }
        heap[child] = key
    }

    /// Inserts a key at the top, where another was removed.
    private mutating func sink(_ key: Key) {
        var heap: MutableSpan<Key> = self.heap.mutableSpan
        var parent: Int = 0
        while true {
            var child: Int = 2 * parent + 1
            guard child < heap.count else { break }
            if child + 1 < heap.count { child += heap[child + 1].isBefore(heap[child]) ? 1 : 0 }
            guard heap[child].isBefore(key) else { break }
            heap[parent] = heap[child]
            parent = child
        }
        heap[parent] = key
    }
}
