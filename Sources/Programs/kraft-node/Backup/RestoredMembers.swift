import KraftBodies

/// The members that `kraft-node restore` gives a group before it loads the backup, and the
/// membership change that leads there.
struct RestoredMembers {
    let group: String
    /// The members after the change, in ascending order.
    let nodes: [UInt32]
    /// Those that aren't witnesses.
    let holders: [UInt32]
    private let change: MemberChange

    /// - `wanted`: the nodes from `--members`. Nil keeps the members, except that a group with a
    ///   single member gets all nodes of the cluster.
    init(_ group: GroupInfo, wanted: [UInt32]?, in cluster: ClusterInfo) {
        let present = group.replicas.map(\.node)
        let all = cluster.members.filter { $0.status != "left" }.map(\.id)
        let nodes = (wanted ?? (present.count == 1 ? all : present)).sorted()
        let kept =
            wanted == nil ? present : group.replicas.filter { $0.kind == "voter" }.map(\.node)
        self.group = group.name
        self.nodes = nodes
        let witnesses: [UInt32] = group.replicas.filter { $0.kind == "witness" }.map(\.node)
        holders = wanted ?? nodes.filter { !witnesses.contains($0) }
        change = MemberChange(
            add: nodes.filter { !kept.contains($0) }.map { AddedMember(node: $0, kind: "voter") },
            remove: present.filter { !nodes.contains($0) })
    }

    /// Changes the members of all groups that need it, side by side.
    static func perform(_ all: [RestoredMembers], in cluster: ClusterClient) async throws {
        let changes = all.filter { !$0.change.add.isEmpty || !$0.change.remove.isEmpty }
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for (index, members) in changes.enumerated() {
                if index >= groupsAtOnce { try await tasks.next() }
                tasks.addTask {
                    let (_, client) = try await cluster.leader(of: members.group)
                    let end = ContinuousClock.now + .milliseconds(client.timeoutMilliseconds)
                    let plan = try await members.change.begin(in: members.group, client)
                    try await MemberChange.wait(for: plan, client, until: end)
                }
            }
            try await tasks.waitForAll()
        }
    }

    private static let groupsAtOnce = 64
}
