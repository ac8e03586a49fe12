import KraftDirectory

/// What opening, placement, plans and health need from the node around them. `KraftMultiRaft` is a
/// host, and so is each process of a simulated cluster. A host does IO and makes no decisions.
///
/// Any thread may call it. What belongs to one event loop is in `AdapterHost`.
package protocol ClusterHost: AnyObject, KraftClusterNode {
    var control: NodeControl { get }
    /// Nil unless the node is running.
    var adapters: NodeAdapters? { get }
    /// Waits until the node has started. An error names `group`.
    func startedAdapters(for group: GroupName?) async throws(KraftError) -> NodeAdapters

    /// The address that other nodes are given; nil while it isn't known.
    var address: String? { get }
    /// Where clients reach the node; nil if they can't.
    var clientAddress: String? { get }
    /// Starts to listen for clients, if the node has such a port and it isn't open yet.
    func openClientPort() async throws(KraftError)
    /// Whether the disk of one of the node's logs has failed.
    var isFenced: Bool { get }
    /// How long a group may take to commit, on the slowest adapter.
    var roundTime: Nanoseconds { get }
    var security: SecurityFindings { get }
    /// Adds the figures of the process's memory and of its file system.
    func measure(_ bulletin: inout NodeBulletin)

    /// Opens or creates a group, and returns when it can be used. A group that is already open is
    /// left as it is.
    func open(
        _ group: GroupName, voters: [NodeID], options: GroupOptions, box: MachineBox,
        on adapter: AdapterControl
    ) async throws(KraftError) -> OpenedGroup
    /// Throws `configuration` if a SQL machine's schema is wrong, or if this program is too old for
    /// the folder of one of the selected groups.
    func check(
        _ type: any RelationalStateMachine.Type, named name: String, on adapter: AdapterControl,
        for isSelected: @escaping @Sendable (GroupName) -> Bool
    ) async throws(KraftError) -> SchemaFindings
    /// Nil if the data folder has none.
    func description(of keyspace: GroupName) async -> KeyspaceDescription?
    /// Whether the data folder has a description, even one that is damaged or belongs to another log.
    func hasDescriptionFile(of keyspace: GroupName) async -> Bool
    /// Nil removes the description. A failure is only logged.
    func store(_ description: KeyspaceDescription?, of keyspace: GroupName) async
    /// Nil if the data folder has none.
    func arguments(of keyspace: GroupName) async -> ArgumentHistory?
    /// Nil removes them. A failure is only logged.
    func setArguments(_ arguments: ArgumentHistory?, of keyspace: GroupName) async
    /// The id of the data folder in which another node was the only voter of a group or keyspace.
    func note(ofSoleVoter voter: NodeID, of name: GroupName) async -> UInt64?
    /// Nil removes the note. A failure is only logged.
    func setNote(_ store: UInt64?, ofSoleVoter voter: NodeID, of name: GroupName) async
    /// Executes an encoded `BackupRequest`.
    func answer(backup step: [UInt8], of keyspace: HostedKeyspace, timeout: Duration) async
        -> KeyspaceAnswer
    /// Tells the other nodes that this node makes room by evicting the keyspace's keys.
    func announceEviction(from keyspace: String) async
    func note(_ step: ControlStep)
}

/// A step of placement on this node. A real node lists some for its operator, and the simulator
/// crashes nodes at them.
package enum ControlStep {
    case willPerform(NodeAgent.Effect)
    case didPerform(NodeAgent.Effect)
    /// A move of keys has sent a slice. `percent` of its slices had arrived before.
    case gaveSlice(percent: Int)
}

/// What is wrong with the protection of a node's ports.
package struct SecurityFindings {
    /// Ports that other machines can reach without authentication or TLS.
    package var exposures: [String] = []
    package var certificateEndUnixSeconds: Int?
    /// Set if the certificate expires soon.
    package var certificateWarning: (text: String, isUrgent: Bool)?
    /// Why changed TLS files are refused.
    package var tlsFault: String?
    package var tokenFaults: [String] = []

    package init() {}
}
