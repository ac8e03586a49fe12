extension StateMachine {
    /// Describes abilities of a program's machine that don't work together; nil if there are none. Such a
    /// machine creates no group.
    package static var traitFault: String? {
        // `tendCache` runs on another thread, on a copy that the loop takes. That needs a struct on the loop.
        guard traits.caching != nil else { return nil }
        if traits.kind != .onLoop {
            let cause: String = isOnDisk ? "is a DiskStateMachine" : "sets appliesOffLoop"
            return "the CachingStateMachine \(typeName) \(cause), so its tendCache is never called "
                + "and it gets no cache: build the cache in apply, or run the machine on the loop"
        }
        guard traits.isObject else { return nil }
        // A machine with keys or migrations gets a wrapper. That is a struct, so its copy is tended anyway.
        let isWrapped: Bool = traits.keyed != nil || !migrations.isEmpty
        let effect: String =
            isWrapped
            ? "runs while commands change that same object" : "is never called and it gets no cache"
        return "the CachingStateMachine \(typeName) is a class, so its tendCache \(effect): "
            + "make it a struct"
    }
}
