import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient
import KraftLoop
import KraftMultiRaft
import KraftServer

/// HTTP clients for all nodes of a cluster, for the commands that must reach particular nodes:
/// `backup`, `restore` and `reassign`. It learns the members and the routing from the first given
/// node that is ready. Nodes that don't answer at their own addresses are reached through that one.
struct ClusterClient {
    /// Where the cluster is asked. Behind a load balancer, each request may reach another node.
    let entry: NodeClient
    let info: ClusterInfo
    private(set) var sharding: ShardingInfo
    /// The nodes that are asked at the HTTP addresses that they have announced.
    let direct: [UInt32: NodeClient]

    /// How long a node may take to describe its cluster, in milliseconds.
    private static let timeLimit = 3_000

    /// If no given node is ready, as during a restore, this uses the first that answers. Throws an
    /// exit code if none can be reached, and `conflict` if the cluster's format is too old.
    init(_ options: ClusterOptions, keyspace: String? = nil) async throws {
        var urls: [String] = try NodeList.given(options.url)
        if let ready = try await options.firstReadyURL() {
            urls = [ready] + urls.filter { $0 != ready }
        }
        let found: (NodeClient, ClusterInfo)? = try await Failover(urls)
            .first {
                var probe = NodeClient(
                    url: $0, timeoutMilliseconds: min(options.timeout, ClusterClient.timeLimit),
                    credentials: try options.access.credentials(for: $0))
                let info: ClusterInfo? = try? await probe.send(.get, "/v1/cluster/info").json(
                    ClusterInfo.self)
                probe.timeoutMilliseconds = options.timeout
                return info.map { (probe, $0) }
            }
        guard let (client, info) = found else { throw NodeExit.unreachable }
        if let reason = info.reasonTooOld { throw KraftError(.conflict, reason) }
        self.info = info
        sharding = try await client.sharding(of: keyspace)
        // Without a CA or a token, https:// is a proxy in front of plain nodes.
        var credentials = try options.access.credentials(
            for: client.credentials.token == nil ? "" : client.url)
        credentials.clusterID = info.clusterId
        let members: [UInt32: NodeClient] = info.members.filter { $0.status != "left" }.reduce(
            into: [:]) { [credentials] members, member in
                members[member.id] = member.http.map {
                    NodeClient(
                        url: "http://\($0)", timeoutMilliseconds: options.timeout,
                        credentials: credentials)
                }
            }
        let answering: [UInt32: NodeClient] = await ClusterClient.answering(members, in: info)
        let own: NetworkAddress? = members[info.localId]?.address
        // Through a tunnel, loopback addresses on the client's machine may belong to another
        // cluster with the same id.
        let isTunnel: Bool = own?.port != client.address?.port
        let trusted: [UInt32: NodeClient] = answering.filter { node, member in
            member.address?.isLoopback == false || !isTunnel && node != info.localId
        }
        entry = trusted[info.localId] ?? client
        let isEntryOwn: Bool = entry.address == own
        direct = trusted.merging(isEntryOwn ? [info.localId: entry] : [:]) { $1 }
    }

    /// The members that answer at their announced addresses, as the right node of this cluster.
    private static func answering(
        _ members: [UInt32: NodeClient], in info: ClusterInfo
    ) async -> [UInt32: NodeClient] {
        let found: [UInt32?] = await Array(members).mapAtOnce { member in
            var probe: NodeClient = member.value
            (probe.isQuiet, probe.timeoutMilliseconds) = (true, 1_000)
            let told = try? await probe.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
            return told?.clusterId == info.clusterId && told?.localId == member.key
                ? member.key : nil
        }
        return members.filter { found.contains($0.key) }
    }

    /// The same clients, for another keyspace.
    func with(keyspace: String) async throws -> ClusterClient {
        var other: ClusterClient = self
        other.sharding = try await entry.sharding(of: keyspace)
        return other
    }

    /// The members that have an HTTP port, in ascending order.
    var nodes: [UInt32] {
        info.members.filter { $0.id == info.localId || $0.status != "left" && $0.http != nil }
            .map(\.id).sorted()
    }

    /// The keyspace that the command is about, unless it is that of the key-value store.
    var otherKeyspace: String? {
        sharding.keyspace == GroupName.defaultKeyspace.string ? nil : sharding.keyspace
    }

    func group(_ name: String) async throws -> GroupInfo {
        try await entry.send(.get, GroupCommand.path(name)).json(GroupInfo.self)
    }

    /// The groups of all nodes, some of them several times. A single node's routing may lack the newest
    /// groups.
    func groups() async -> [GroupInfo] {
        var all: [GroupInfo] = []
        for var node in direct.values.filter({ $0.url != entry.url }) + [entry] {
            node.timeoutMilliseconds = min(entry.timeoutMilliseconds, ClusterClient.timeLimit)
            node.isQuiet = true
            let groups = try? await node.send(.get, "/v1/groups").json([GroupInfo].self)
            all += groups ?? []
            guard node.url == entry.url, direct.count < nodes.count else { continue }
            let others = try? await node.send(.get, "/v1/groups", query: [("scope", "cluster")])
            all += (try? others?.json([GroupInfo].self)) ?? []
        }
        return all
    }

    /// How long a group may have no known leader.
    private static let electionTimeLimit = Duration.seconds(30)

    /// The leader of a group. Waits for an election to end, and for nodes that have just started to
    /// become known again. The client is `entry` if the leader can't be asked directly.
    func leader(of name: String) async throws -> (node: UInt32, client: NodeClient) {
        let limit = min(
            ClusterClient.electionTimeLimit, .milliseconds(entry.timeoutMilliseconds))
        let deadline = ContinuousClock.now + limit
        var quiet = entry
        quiet.isQuiet = true
        while true {
            let group = try? await quiet.send(.get, GroupCommand.path(name)).json(GroupInfo.self)
            if let leader = group?.leader, nodes.contains(leader) {
                return (leader, direct[leader] ?? entry)
            }
            guard ContinuousClock.now < deadline else {
                complain("\(name): no leader, or its HTTP port isn't known")
                throw NodeExit.unreachable
            }
            try await Task.sleep(for: .milliseconds(100))
        }
    }
}

extension NodeClient {
    /// Nil if the URL has no port, or has a path.
    fileprivate var address: NetworkAddress? {
        url.split(separator: "/").last.flatMap { NetworkAddress(String($0)) }
    }
}

/// Options of commands that talk to a whole cluster.
struct ClusterOptions: ParsableArguments {
    @Option(name: [.long, .customLong("node")], help: NodeList.help) var url: NodeList?
    @Flag(help: "Print one JSON object; all else goes to standard error.") var json = false
    @Option(help: "Only this group. May be repeated; all groups if not given.")
    var group: [String] = []
    @Option(help: "How long each group may take: milliseconds, or 30s, 2m.") var timeout = 600_000
    @OptionGroup var access: CredentialOptions

    func validate() throws {
        guard (1...600_000).contains(timeout) else {
            throw ValidationError("timeout: must be from 1 to 600000 ms (10m)")
        }
        guard Set(group).count == group.count else {
            throw ValidationError("group: one is given twice")
        }
    }

    /// Nil if no given node is ready, or if there is only one and so no choice.
    func firstReadyURL() async throws -> String? {
        let urls: [String] = try NodeList.given(url)
        guard urls.count > 1 else { return nil }
        return try await Failover(urls).first {
            try await NodeClient.isReady(($0, access.credentials(for: $0))) ? $0 : nil
        }
    }

    /// Prints a line of progress: on standard error with `--json`, so that the output stays JSON.
    func tell(_ line: String) { if json { complain(line) } else { say(line) } }

    /// The selected groups. Throws if one of the names isn't in `known`.
    func chosen(from known: [String], _ location: String) throws -> [String] {
        guard !group.isEmpty else { return known }
        if let unknown = group.first(where: { !known.contains($0) }) {
            complain("\(unknown): no such group \(location)")
            throw NodeExit.usage
        }
        return group
    }
}
