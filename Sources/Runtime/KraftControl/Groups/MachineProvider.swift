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
        self.make = { name in make(name).map { MachineBox.wrapping($0) } }
    }

    private init(boxes: @escaping @Sendable (GroupName) -> MachineBox?) { make = boxes }

    /// Asks the other provider about groups that this one doesn't know. For nodes whose groups have
    /// different types of state machines.
    public func or(_ other: MachineProvider) -> MachineProvider {
        MachineProvider(boxes: { [make] name in make(name) ?? other.make(name) })
    }
}

/// An adapter's providers. Those of keyspaces and placed groups are found by name, because there may be thousands.
package struct MachineProviders: Sendable {
    private typealias Entry = (provider: MachineProvider, options: GroupOptions)

    private var named: [String: Entry] = [:]
    private var general: [MachineProvider] = []

    package init() {}

    /// Adds a provider, which is asked before the other general ones.
    package mutating func add(_ provider: MachineProvider) { general.insert(provider, at: 0) }

    /// Adds a provider, which is asked before the general ones.
    ///
    /// - Parameter name: The only group that the provider knows, or its only keyspace followed by a dot.
    /// - Parameter options: Those with which the program has opened that group or keyspace.
    package mutating func add(
        _ provider: MachineProvider, for name: String, options: GroupOptions = GroupOptions()
    ) {
        named[name] = (provider, options)
    }

    /// Releases the provider that was added for this name.
    package mutating func remove(for name: String) { named[name] = nil }

    /// The providers that may know a group, in the order in which they are asked.
    package func candidates(for group: GroupName) -> [MachineProvider] {
        entries(for: group).map(\.provider) + general
    }

    /// The options for a replica that moves to this node, or is split off here.
    package func options(for group: GroupName) -> GroupOptions {
        entries(for: group).first?.options ?? GroupOptions()
    }

    private func entries(for group: GroupName) -> [Entry] {
        [named[group.string], group.stem.flatMap { named[$0 + "."] }].compactMap(\.self)
    }

    package func firstBox(for group: GroupName) -> MachineBox? {
        for provider in candidates(for: group) {
            if let box = provider.make(group) { return box }
        }
        return nil
    }
}
