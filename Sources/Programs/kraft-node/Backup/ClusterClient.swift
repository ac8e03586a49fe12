import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient
import KraftLoop
import KraftMultiRaft
import KraftServer

/// HTTP clients for all nodes of a cluster, for the commands that must reach particular nodes:
/// `backup`, `restore` and `reassign`. It learns the members and the routing from the first given
/// node that is ready. Nodes that don't answer at their own addresses, or to which the token
/// may not be sent, are reached through that one.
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
        var given: [NodeClient.Node] = try options.nodes
        if let ready = try await options.firstReadyURL() {
            given = given.filter { $0.url == ready } + given.filter { $0.url != ready }
        }
        let found: (NodeClient, ClusterInfo)? = await Failover(given)
            .first {
                var probe = NodeClient(
                    url: $0.url, timeoutMilliseconds: min(options.timeout, ClusterClient.timeLimit),
                    credentials: $0.credentials)
                let info: ClusterInfo? = try? await probe.send(.get, "/v1/cluster/info").json(
                    ClusterInfo.self)
                probe.timeoutMilliseconds = options.timeout
                return info.map { (probe, $0) }
            }
        guard let (client, info) = found else { throw NodeExit.unreachable }
        if let reason = info.reasonTooOld { throw KraftError(.conflict, reason) }
        self.info = info
        sharding = try await client.sharding(of: keyspace)
        var members: [UInt32: NodeClient] = [:]
        for (member, address) in info.announced {
            members[member] = try options.access.node(
                announcedAt: address, inCluster: info.clusterId, given: given
            ).map {
                NodeClient(
                    url: $0.url, timeoutMilliseconds: options.timeout, credentials: $0.credentials)
            }
        }
        let answering: [UInt32: NodeClient] = await ClusterClient.answering(members, in: info)
        let own: NetworkAddress? = info.announced[info.localId].flatMap { NetworkAddress($0) }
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

extension ClusterInfo {
    /// The HTTP addresses of the members that haven't left.
    fileprivate var announced: [UInt32: String] {
        members.filter { $0.status != "left" }.reduce(into: [:]) { $0[$1.id] = $1.http }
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

    var nodes: [NodeClient.Node] {
        get throws { try access.nodes(url) }
    }

    /// Nil if no given node is ready, or if there is only one and so no choice.
    func firstReadyURL() async throws -> String? {
        let given: [NodeClient.Node] = try nodes
        guard given.count > 1 else { return nil }
        return await Failover(given).first { await NodeClient.isReady($0) ? $0.url : nil }
    }

    /// Runs a command's work. If a node is out of reach, forwarding may be what has failed, so this
    /// names the members that weren't asked directly because of the token.
    func namingUnaskedNodes(_ work: () async throws -> Void) async throws {
        do { try await work() } catch let exit as ExitCode where exit == NodeExit.unreachable {
            if let urls = try? await unaskedURLs(), !urls.isEmpty {
                complain(
                    "without --tls-ca, the token goes only to the addresses in --url. If those "
                        + "nodes can't reach the others, add the addresses that are still theirs: "
                        + urls.joined(separator: ","))
            }
            throw exit
        }
    }

    private func unaskedURLs() async throws -> [String] {
        let given: [NodeClient.Node] = try nodes
        guard given[0].credentials.token != nil else { return [] }
        let found: ClusterInfo? = await Failover(given).first {
            let probe = NodeClient(
                url: $0.url, timeoutMilliseconds: 1_000, credentials: $0.credentials, isQuiet: true)
            return try? await probe.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
        }
        guard let info = found else { return [] }
        let unasked: [UInt32: String] = try info.announced.filter { member, address in
            try member != info.localId
                && access.node(announcedAt: address, inCluster: info.clusterId, given: given) == nil
        }
        let scheme: String = given[0].credentials.tls == nil ? "http" : "https"
        return unasked.values.map { "\(scheme)://\($0)" }.sorted()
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
