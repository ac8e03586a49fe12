/// Maps the engine's request tokens to the callers that wait for them. Loop-confined.
///
/// The engine knows a request only by its 64-bit token. The `NodeDriver` adds a call before it
/// passes the request on, and takes the call back when the engine completes the token. The table is
/// a slab, so a token costs no allocation. A token consists of:
///
/// - bits 0 to 19: the request's position within its call, which may be a batch of commands;
/// - bits 20 to 43: the index in the slab;
/// - bits 44 to 62: that entry's generation, which exposes a stale token after the entry is reused;
/// - bit 63: reserved for requests from the loop itself (`NodeDriver.localBit`).
struct CallTable {
    /// The limit of commands in one call.
    static let positionLimit = 1 << 20
    private static let entryLimit = 1 << 24
    private static let generationMask: UInt64 = 0x7_FFFF

    private struct Entry {
        /// Retained while it is in the table. Unmanaged, so that passing it on doesn't touch the
        /// call's memory, which another thread used last.
        var call: Unmanaged<Call>?
        /// Never 0, so that no token is 0.
        var generation: UInt64 = 1
        /// How many of the call's requests haven't ended.
        var missing = 0
    }

    private var entries: [Entry] = []
    private var free: [Int] = []

    /// Adds a call with `count` requests. Returns the token of the first; the others follow it. Nil
    /// if the table is full.
    mutating func add(_ call: Call, count: Int = 1) -> RequestToken? {
        let retained = Unmanaged.passRetained(call)
        let token = add(retained: retained, count: count)
        if token == nil { retained.release() }
        return token
    }

    /// Like `add`, but takes over the caller's reference, unless the table is full.
    mutating func add(retained call: Unmanaged<Call>, count: Int = 1) -> RequestToken? {
        precondition((1...CallTable.positionLimit).contains(count))
        let index: Int
        if let last = free.popLast() {
            index = last
        } else {
            guard entries.count < CallTable.entryLimit else { return nil }
            index = entries.count
            entries.append(Entry())
        }
        entries[index].call = call
        entries[index].missing = count
        return entries[index].generation << 44 | UInt64(index) << 20
    }

    /// The call and position of a token whose request has ended; nil if it had already ended.
    mutating func take(_ token: RequestToken) -> (call: Call, position: Int)? {
        let index = Int(token >> 20) & (CallTable.entryLimit - 1)
        let position = Int(token) & (CallTable.positionLimit - 1)
        precondition(index < entries.count, "an unknown token")
        guard entries[index].generation == token >> 44 else { return nil }
        entries[index].missing -= 1
        // The last request also releases the table's reference.
        let isLast = entries[index].missing == 0
        guard let call = entries[index].call else {
            preconditionFailure("a used slot without a call")
        }
        guard isLast else { return (call.takeUnretainedValue(), position) }
        empty(index)
        return (call.takeRetainedValue(), position)
    }

    private mutating func empty(_ index: Int) {
        entries[index].call = nil
        let next = (entries[index].generation + 1) & CallTable.generationMask
        entries[index].generation = next == 0 ? 1 : next
        free.append(index)
    }

    /// Removes and returns all calls. Nothing will complete them any more.
    mutating func removeAll() -> [Call] {
        var calls: [Call] = []
        for index in entries.indices {
            guard let call = entries[index].call else { continue }
            calls.append(call.takeRetainedValue())
            empty(index)
        }
        return calls
    }
}
