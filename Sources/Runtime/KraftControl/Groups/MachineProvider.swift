/// Makes the state machines of groups that add this node as a member. Such a replica is created at
/// its leader's request, so no call of `createGroup` supplies its machine.
///
/// <!-- snippet: var configuration: KraftConfiguration -->
/// ```swift
/// configuration.machines = MachineProvider { name in
///     name.string.hasPrefix("tally-") ? Tally() : nil
/// }
/// ```
public struct MachineProvider: Sendable {
    package let make: @Sendable (GroupName) -> MachineBox?

    /// `make` is called on the node's loop and must not block. It returns nil for unknown groups.
    public init<S: StateMachine & Sendable>(_ make: @escaping @Sendable (GroupName) -> S?) {
        self.make = { name in make(name).map { MachineBox.holding($0) } }
    }

    private init(boxes: @escaping @Sendable (GroupName) -> MachineBox?) { make = boxes }

    /// Asks the other provider about groups that this one doesn't know. For nodes whose groups have
    /// different types of state machines.
    public func or(_ other: MachineProvider) -> MachineProvider {
        MachineProvider(boxes: { [make] name in make(name) ?? other.make(name) })
    }
}

extension [MachineProvider] {
    /// Asks the providers in turn. Unlike a chain of `or`, that needs no stack for each of them.
    package func firstBox(for group: GroupName) -> MachineBox? {
        for provider in self {
            if let box = provider.make(group) { return box }
        }
        return nil
    }
}
