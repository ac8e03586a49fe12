/// Options of one group on this node. All have defaults.
///
/// <!-- snippet: let kraft: KraftMultiRaft -->
/// ```swift
/// var options = GroupOptions()
/// options.priority = 1  // this node leads only if better ones are down
/// let orders = try await kraft.createGroup("orders", options: options) { Tally() }
/// ```
public struct GroupOptions: Sendable {
    /// 0 to 10. With a lower priority, this node campaigns later when a leader is lost, so that
    /// others win. With 0, it leads only if it is told to or nobody else can win.
    public var priority: UInt8 = 10
    /// When the group replaces its log with a snapshot on this node. Nil means the policy for all
    /// groups (`KraftConfiguration.snapshots`).
    public var snapshots: SnapshotPolicy?
    /// Which dedicated event loop (`KraftConfiguration.adapters`) the group is on; nil means the
    /// shared loop. Must be the same on all nodes, for as long as the group exists.
    public var adapter: String?
    /// Lets the group begin empty if this node was its only voter and has lost its data folder.
    /// Otherwise opening the group throws `configuration`, provided that another node remembers it.
    /// It also lets the group begin beside one of the same name on other nodes.
    /// Set this for one start, or always if the program can rebuild the data.
    public var acceptsLoss: Bool = false
    /// For a group of a keyspace: returns the keys that the group owns before they first change.
    var firstPart: (@Sendable (GroupName) -> KeyPart?)?
    /// For a group of a keyspace: see `Engine.setFirstPart`.
    var isDeclaredInPlace: Bool = false

    /// Creates the options of a group.
    ///
    /// - Parameter adapter: The name of the adapter that runs the group; nil for the shared event
    ///   loop.
    public init(adapter: String? = nil) { self.adapter = adapter }

    /// Passes the options to a group that was just opened.
    package func apply(to slot: GroupSlot, in engine: inout Engine) {
        engine.setFirstPart(
            slot, firstPart?(engine.name(of: slot)), isDeclaredInPlace: isDeclaredInPlace)
        engine.setPriority(slot, priority)
        engine.setSnapshotPolicy(slot, snapshots)
    }

    func with(keysOf table: KeyspaceTable) -> GroupOptions {
        var options = self
        options.firstPart = { table.firstPart(of: $0) }
        options.isDeclaredInPlace = table.isDeclaredInPlace
        return options
    }
}
