import ArgumentParser
import KraftBodies
import KraftMultiRaft
import RaftCore

/// `kraft-node member`: the commands that manage a cluster's nodes, through the HTTP API. Slow
/// changes run in the cluster as "plans", which the commands can wait for.
struct MemberCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "member", abstract: "Lists, adds, removes and empties nodes.",
        discussion: """
            'join' and 'leave' are about the cluster: who is talked to. 'add' and 'remove' are about \
            groups: who holds their data. A node that leaves is removed from its groups first.

            'drain', 'maintenance', 'rebalance' and 'migrate' aren't for clusters with --placement manual.
            """,
        subcommands: [
            List.self, Add.self, Remove.self, Join.self, Leave.self, Drain.self, Maintenance.self,
            Rebalance.self, Migrate.self, CanStopCommand.self,
        ])

    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Lists the cluster's nodes.")
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let members = try await options.client.send(.get, "/v1/cluster/members")
                .json([MemberInfo].self)
            var table = TextTable("node", "address", "http", "status", "leads", "replicas")
            for member in members {
                table.add(
                    "\(member.id)", member.addr ?? "-", member.http ?? "-",
                    member.state,
                    "\(member.leads)", "\(member.replicas)")
            }
            options.show(members.json, lines: table.lines)
        }
    }

    /// The groups that a change applies to.
    struct GroupChoice: ParsableArguments {
        @Option(help: "Only in this group. May be repeated; all groups if not given.")
        var group: [String] = []
        @OptionGroup var options: ClientOptions

        func names() async throws -> [String] {
            let client = try options.client
            var names = group
            if names.isEmpty {
                // A node lists only the groups that it holds; the routing lists all.
                let first = try await client.sharding()
                names = first.livingNames
                for other in first.keyspaces ?? [] where other != first.keyspace {
                    names += try await client.sharding(of: other).livingNames
                }
            }
            return names
        }

        /// Changes one group after the other, and waits for each to finish.
        func change(_ change: (GroupInfo) -> MemberChange?) async throws {
            let client = try options.client
            let deadline = ContinuousClock.now + .milliseconds(options.timeout)
            for name in try await names() {
                let info = try await client.send(.get, GroupCommand.path(name))
                    .json(GroupInfo.self)
                guard let change = change(info) else {
                    options.show(
                        ["group": .string(name), "plan": .null], lines: ["\(name): nothing to do"])
                    continue
                }
                let plan = try await change.begin(in: name, client)
                try await MemberChange.wait(for: plan, client, until: deadline)
                options.show(
                    ["group": .string(name), "plan": .string(plan)], lines: ["\(name): done"])
            }
        }
    }

    struct Add: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a node to groups, one after the other.",
            discussion: """
                Only needed with --placement manual. Otherwise nodes get their share by \
                themselves, and each group would have one replica more than before.
                """)
        @Argument(help: "The node: 4, 4:learner or 4:witness.") var member: AddedMember
        @OptionGroup var groups: GroupChoice

        func run() async throws {
            try await groups.change { info in
                let isThere = info.replicas.contains {
                    $0.node == member.node && $0.kind == member.kind
                }
                return isThere ? nil : MemberChange(add: [member])
            }
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes a node from groups, which then have one replica less.",
            discussion: """
                To take a node out of the cluster, use 'leave'. With automatic placement, a group \
                that would keep fewer than three voters must be named with --group.
                """)
        @Argument(help: "The node.") var node: UInt32
        @OptionGroup var groups: GroupChoice

        func run() async throws {
            let client = try groups.options.client
            guard try await MemberCommand.member(node, client) != nil else {
                complain("node \(node) is not a member; 'kraft-node member list' has the nodes")
                throw NodeExit.usage
            }
            let removal = MemberRemoval(node: node, groups: try await votedGroups(client))
            if let refusal = removal.refusal(
                isPlaced: await hasDirectory(client), areNamed: !groups.group.isEmpty)
            {
                complain(refusal)
                throw NodeExit.usage
            }
            try await groups.change { info in
                info.replicas.contains { $0.node == node } ? MemberChange(remove: [node]) : nil
            }
            if let warning = removal.warning { complain(warning) }
        }

        private func votedGroups(_ client: NodeClient) async throws -> [(String, Int)] {
            var found: [(String, Int)] = []
            for name in try await groups.names() {
                let voters: [UInt32] = try await client.send(.get, GroupCommand.path(name))
                    .json(GroupInfo.self).replicas.filter { $0.kind != "learner" }.map(\.node)
                if voters.contains(node) { found.append((name, voters.count - 1)) }
            }
            return found
        }

        /// The directory may have no leader, so this also looks for its group.
        private func hasDirectory(_ client: NodeClient) async -> Bool {
            var client = client
            client.isQuiet = true
            let info = try? await client.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
            if info?.metaLeader != nil { return true }
            let path: String = GroupCommand.path(GroupName.directory.string)
            return (try? await client.send(.get, path)) != nil
        }
    }

    struct Join: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Adds a node to the cluster.",
            discussion: "A node that is started with --join does this itself.")
        @Argument(help: "The node.") var node: UInt32
        @Option(help: "The address of its peer port, host:port.") var addr: String
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.post(
                "/v1/cluster/join", RosterRequest(NodeID(node), addr: addr))
            options.show(answer, "node \(node) is a member")
        }
    }

    struct Leave: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Removes nodes from their groups, then from the cluster.",
            discussion: "If it isn't done in time, run the command again to continue.")
        @Argument(help: "The nodes.") var nodes: [UInt32]
        @OptionGroup var options: ClientOptions

        func run() async throws {
            if nodes.count > 1 { try await drainAll() }
            for node in nodes { try await leave(node) }
        }

        /// Begins to drain all nodes at once, so that no leaving node gets the replicas of another.
        /// With manual placement this is refused, and the nodes leave one after the other.
        private func drainAll() async throws {
            var client = try options.client
            client.isQuiet = true
            for node in nodes {
                _ = try? await client.post("/v1/cluster/drain", RosterRequest(NodeID(node)))
            }
        }

        private func leave(_ node: UInt32) async throws {
            let client = try options.client
            let progress: @Sendable () async -> String = {
                await MemberCommand.progress(of: node, client)
            }
            let answer = try await ProgressLine.showing(progress) {
                try await client.post("/v1/cluster/leave", RosterRequest(NodeID(node)))
            }
            MemberCommand.warn(of: try answer.json(DepartureInfo.self).warnings ?? [])
            options.show(answer, "node \(node) has left")
        }
    }

    struct Drain: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Moves all replicas away from a node, which then leaves the cluster.",
            discussion: "Without --wait it returns at once, and prints the plan's id.")
        @Argument(help: "The node.") var node: UInt32
        @Flag(help: "Return when it has left: after ten minutes at most, or --timeout.") var wait =
            false
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var client = try options.client
            let answer = try await client.post("/v1/cluster/drain", RosterRequest(NodeID(node)))
            let plan = try answer.json(PlanReference.self).plan
            MemberCommand.warn(
                of: try JSON(parsing: answer.body).items("warnings").compactMap {
                    if case .string(let group) = $0 { group } else { nil }
                })
            if wait {
                // If the drained node is the node being asked, it can't report the plan's end. Then
                // its status "left" counts as success.
                let info = try await client.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
                let isOwn = info.localId == node
                client.isQuiet = isOwn
                do {
                    try await MemberChange.wait(for: plan, client, until: options.longDeadline)
                } catch {
                    client.isQuiet = false
                    guard isOwn, try await MemberCommand.member(node, client)?.status == "left"
                    else { throw error }
                }
            }
            options.show(answer, wait ? "node \(node) has left" : plan)
        }
    }

    /// Names the groups that lose a replica that no other node takes.
    private static func warn(of groups: [String]) {
        guard !groups.isEmpty else { return }
        let names =
            groups.prefix(3).joined(separator: ", ") + (groups.count > 3 ? " and others" : "")
        complain(
            "warning: too few replicas remain of \(Words.many(groups.count, "group")): \(names)"
        )
    }

    private static func member(_ node: UInt32, _ client: NodeClient) async throws -> MemberInfo? {
        try await client.send(.get, "/v1/cluster/members").json([MemberInfo].self).first {
            $0.id == node
        }
    }

    private static func progress(of node: UInt32, _ client: NodeClient) async -> String {
        var client = client
        client.isQuiet = true
        return
            "node \(node) has \((try? await member(node, client)).map { "\($0.replicas)" } ?? "some") replicas left"
    }

    struct Maintenance: AsyncParsableCommand {
        enum State: String, ExpressibleByArgument, CaseIterable { case on, off }

        static let configuration = CommandConfiguration(
            abstract: "Prepares a node for maintenance: it leads nothing that others can lead.",
            discussion: "Its replicas stay, and aren't replaced so soon while it is away.")
        @Argument(help: "The node.") var node: UInt32
        @Argument(help: "on or off.") var state: State
        @Flag(
            help: "With on: return when it leads nothing; after ten minutes at most, or --timeout.")
        var wait = false
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let answer = try await options.client.post(
                "/v1/cluster/maintenance", MaintenanceRequest(NodeID(node), enabled: state == .on))
            if wait, state == .on {
                let client: NodeClient = try options.client
                try await Maintenance.waitForLeaders(toLeave: node, until: options.longDeadline) {
                    try await client.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
                }
            }
            options.show(answer, "node \(node): maintenance \(state.rawValue)")
        }

        /// Returns once the node has led nothing for a second. One count of 0 proves too little: it is
        /// as old as the node's last heartbeat, and a transfer that was ordered earlier may still arrive.
        static func waitForLeaders(
            toLeave node: UInt32, until deadline: ContinuousClock.Instant,
            _ readInfo: () async throws -> ClusterInfo
        ) async throws {
            defer { ProgressLine.end() }
            var idlePollCount: Int = 0
            while idlePollCount < 10 {
                try await Task.sleep(for: .milliseconds(100))
                let info: ClusterInfo = try await readInfo()
                // The directory's own group is counted separately, as `metaLeader`.
                let count =
                    (info.members.first { $0.id == node }?.leads ?? 0)
                    + (info.metaLeader == node ? 1 : 0)
                idlePollCount = count > 0 ? 0 : idlePollCount + 1
                guard count > 0 else { continue }
                let words = "node \(node) still leads \(Words.many(count, "group"))"
                guard deadline > .now,
                    info.members.contains(where: { $0.id != node && $0.state == "alive" })
                else {
                    complain("\(words); it leads what no other node can")
                    throw NodeExit.unreachable
                }
                ProgressLine.show(words)
            }
        }
    }

    struct Rebalance: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Spreads replicas and leaders now.", discussion: "The plan's id is printed.")
        @Flag(help: "Return when nothing is left to improve, for at most --timeout.")
        var wait = false
        @Option(help: "For this run, the most migrations that a node takes part in at once.")
        var migrationsAtOnce: Int?
        @Option(help: "For this run, the rate at which a node sends data to migrating replicas.")
        var migrationBytesPerSecond: UInt64?
        @Option(help: "For this run, how many leaderships a node hands over at once.")
        var transfersAtOnce: Int?
        @OptionGroup var options: ClientOptions

        func run() async throws {
            var body = RebalanceRequest()
            (body.migrationsAtOnce, body.transfersAtOnce) = (migrationsAtOnce, transfersAtOnce)
            body.migrationBytesPerSecond = migrationBytesPerSecond
            try await options.begin("/v1/cluster/rebalance", body, isAwaited: wait)
        }
    }

    struct Migrate: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Moves a group's replica to another node.",
            discussion: "The plan's id is printed.")
        @Argument(help: "The group.") var group: String
        @Option(help: "The node that gives its replica away.") var from: UInt32
        @Option(help: "The node that gets it.") var to: UInt32
        @Flag(help: "Return when it has moved; --timeout is the time that it may take.")
        var wait = false
        @OptionGroup var options: ClientOptions

        func run() async throws {
            let body = MigrationRequest(group: group, from: NodeID(from), to: NodeID(to))
            try await options.begin(
                "/v1/cluster/migrations", body, isAwaited: wait)
        }
    }
}

extension ShardingInfo {
    /// The names of the groups, without those that were merged away. A hash router goes on listing these.
    var livingNames: [String] {
        Set(groups.filter { $0.ringShare != 0 || !$0.replicas.isEmpty }.map(\.name)).sorted()
    }
}
