/// A first-in, first-out lock for each key, by which a node runs its Redis computations (scripts,
/// `RENAME` and `COPY`) on that key one at a time. A computation works on copies of its keys, and
/// commits only if they are unchanged. If several ran concurrently, all but one would find the key
/// changed and have to retry.
struct ScriptTurns {
    /// For each key in use, the callbacks of the computations that wait for it.
    private var waiting: [[UInt8]: [() -> Void]] = [:]

    /// Acquires the key and returns true. If the key is in use, returns false, and `then` is called
    /// once it is the caller's turn.
    mutating func acquire(_ key: [UInt8], then: @escaping () -> Void) -> Bool {
        guard waiting[key]?.append(then) == nil else { return false }
        waiting[key] = []
        return true
    }

    /// Releases the key. If a computation waits for it, returns that computation's callback, which
    /// the caller must call.
    mutating func release(_ key: [UInt8]) -> (() -> Void)? {
        guard waiting[key]?.isEmpty == true else { return waiting[key]?.removeFirst() }
        waiting[key] = nil
        return nil
    }
}
