/// Lets one computation on a key run at a time on this node, in the order of their arrival. Side by side, all but one
/// would find the key changed and run again.
struct ScriptTurns {
    /// Those that wait, for each key that is taken.
    private var waiting: [[UInt8]: [() -> Void]] = [:]

    /// Returns false if the key is taken. Then it gets its turn when `then` is called.
    mutating func take(_ key: [UInt8], then: @escaping () -> Void) -> Bool {
        guard waiting[key]?.append(then) == nil else { return false }
        waiting[key] = []
        return true
    }

    /// Returns what to call for the next one.
    mutating func giveBack(_ key: [UInt8]) -> (() -> Void)? {
        guard waiting[key]?.isEmpty == true else { return waiting[key]?.removeFirst() }
        waiting[key] = nil
        return nil
    }
}
