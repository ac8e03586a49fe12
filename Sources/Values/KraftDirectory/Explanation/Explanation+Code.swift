import RaftCore

extension Explanation {
    /// The kind of a problem that an explanation of the cluster's health has found. The code
    /// determines how severe the finding is, and which remedy an operator is shown. Later versions
    /// may add codes.
    public struct Code: RawRepresentable, Hashable, Sendable {
        public let rawValue: String
        public init(rawValue: String) { self.rawValue = rawValue }

        /// Nothing is heard from a node.
        public static let nodeDown = Code(rawValue: "node_down")
        /// Two nodes don't hear each other, although others hear both.
        public static let linkDown = Code(rawValue: "link_down")
        /// A node's report about itself is missing.
        public static let noReport = Code(rawValue: "no_report")
        /// Too few voters of a group are available for a majority.
        public static let noQuorum = Code(rawValue: "no_quorum")
        /// A group has no leader, although enough voters are alive.
        public static let noLeader = Code(rawValue: "no_leader")
        /// A group is electing a leader.
        public static let electing = Code(rawValue: "electing")
        /// A group has a leader, but can't commit because it waits for some voters.
        public static let commitHeld = Code(rawValue: "commit_held")
        /// A replica is far behind, or its leader can't reach it.
        public static let lagging = Code(rawValue: "lagging")
        /// A group has fewer replicas than it should have.
        public static let tooFewCopies = Code(rawValue: "too_few_copies")
        /// The replicas of a group have different states at the same index.
        public static let diverged = Code(rawValue: "diverged")
        /// The nodes have different versions of SQLite.
        public static let sqliteVersions = Code(rawValue: "sqlite_versions")
        /// A replica has stopped applying at a command that it can't decode, or that trapped.
        public static let halted = Code(rawValue: "halted")
        /// A state machine's job on a worker doesn't end.
        public static let workerStuck = Code(rawValue: "worker_stuck")
        /// A replica's state couldn't be restored from its snapshot.
        public static let unrestored = Code(rawValue: "unrestored")
        /// A replica may have lost something that it acknowledged.
        public static let damaged = Code(rawValue: "damaged")
        /// Two different groups have the same name, so neither serves requests.
        public static let divided = Code(rawValue: "divided")
        /// A replica doesn't run, because its program hasn't opened or started it.
        public static let stopped = Code(rawValue: "stopped")
        /// Keys stay locked by a transaction that can't be decided.
        public static let keysLocked = Code(rawValue: "keys_locked")
        /// A group's `advance` is undone because it uses a key of another group, so deadlines wait.
        public static let advanceRefused = Code(rawValue: "advance_refused")
        /// A group has records that the program can't decode.
        public static let unreadableRecords = Code(rawValue: "unreadable_records")
        /// One key has so much of a group's load that no split can divide it.
        public static let hotKey = Code(rawValue: "hot_key")
        /// One partition has too much data, and a partition is never split.
        public static let largePartition = Code(rawValue: "large_partition")
        /// One partition has most of a group's high load.
        public static let hotPartition = Code(rawValue: "hot_partition")
        /// A majority of a group's voters is in one datacenter.
        public static let oneDatacenter = Code(rawValue: "one_datacenter")
        /// The attempts of a plan keep failing.
        public static let planFailing = Code(rawValue: "plan_failing")
        /// The directory has no majority, so plans and placement wait.
        public static let noDirectory = Code(rawValue: "no_directory")
        /// A node's writes to its log are slow.
        public static let diskSlow = Code(rawValue: "disk_slow")
        /// A node's log has no space to grow.
        public static let diskFull = Code(rawValue: "disk_full")
        /// A node's disk is nearly full.
        public static let diskLow = Code(rawValue: "disk_low")
        /// A write to a node's log hangs.
        public static let diskStalled = Code(rawValue: "disk_stalled")
        /// A node's disk has failed, and the node serves nothing.
        public static let diskFailed = Code(rawValue: "disk_failed")
        /// A node's memory is full or nearly full.
        public static let memoryFull = Code(rawValue: "memory_full")
        /// A node can't use its TLS files, or needs another certificate.
        public static let certificate = Code(rawValue: "certificate")
        /// A node has trouble checking access tokens.
        public static let tokens = Code(rawValue: "tokens")
        /// A node's wall clock differs from those of the others.
        public static let clock = Code(rawValue: "clock")
        /// The other nodes refuse a node, because it has the wrong data folder.
        public static let shutOut = Code(rawValue: "shut_out")
        /// Nodes run on restored or copied volumes, and need a recovery.
        public static let restoredVolumes = Code(rawValue: "restored_volumes")
        /// A node waits for the end of a recovery from restored volumes.
        public static let frozen = Code(rawValue: "frozen")
        /// A node has left the cluster, but still runs.
        public static let hasLeft = Code(rawValue: "has_left")
        /// Nodes were founded (bootstrapped) differently, and refuse each other.
        public static let foundingConflict = Code(rawValue: "founding_conflict")
        /// A node is on the smaller side of a founding conflict, and serves nothing.
        public static let outvoted = Code(rawValue: "outvoted")
        /// A node waits for its cluster to be founded (bootstrapped).
        public static let notFounded = Code(rawValue: "not_founded")
        /// No cluster has let a joining node in yet.
        public static let notJoined = Code(rawValue: "not_joined")
        /// A group has two voters, so it stops if either fails.
        public static let twoVoters = Code(rawValue: "two_voters")
        /// The voters are in two datacenters, so the loss of one can stop a group.
        public static let twoDatacenters = Code(rawValue: "two_datacenters")
        /// A group has fewer read replicas than it should have.
        public static let fewReadReplicas = Code(rawValue: "few_read_replicas")
        /// A port that other hosts can reach isn't protected by TLS or tokens.
        public static let openPort = Code(rawValue: "open_port")
        /// The nodes trust different certificate authorities.
        public static let otherAuthorities = Code(rawValue: "other_authorities")
        /// A node's certificate expires soon.
        public static let certificateExpiring = Code(rawValue: "certificate_expiring")
        /// A group's clock is ahead of the wall clocks, so things expire later.
        public static let clockAhead = Code(rawValue: "clock_ahead")
        /// A node that has left the cluster still tries to connect.
        public static let formerNode = Code(rawValue: "former_node")
        /// The nodes have different settings for TLS or tokens.
        public static let otherProtection = Code(rawValue: "other_protection")
        /// A node is making up for a lost disk.
        public static let refilling = Code(rawValue: "refilling")
        /// A group is set aside, because other groups of its keyspace have its keys too.
        public static let setAside = Code(rawValue: "set_aside")
        /// A keyspace waits for other nodes to open it.
        public static let keyspaceWaiting = Code(rawValue: "keyspace_waiting")
        /// A step that migrates a group's data has failed.
        public static let migrationFailed = Code(rawValue: "migration_failed")

        /// Every code of this version. Each has a gauge.
        package static let all: [Code] = remedies.flatMap(\.key)

        /// `critical` for the problems that keep requests from being served, `degraded` for other faults,
        /// and `healthy` for warnings.
        package var status: Status {
            let warnings: [Code] = [
                .hotKey, .largePartition, .hotPartition, .twoVoters,
                .twoDatacenters,
                .fewReadReplicas, .openPort, .otherAuthorities, .certificateExpiring, .clockAhead,
                .formerNode,
            ]
            if warnings.contains(self) { return .healthy }
            let critical: [Code] = [
                .noQuorum, .noLeader, .commitHeld, .divided, .hasLeft, .outvoted, .notFounded,
                .notJoined, .shutOut, .restoredVolumes, .frozen,
            ]
            return critical.contains(self) ? .critical : .degraded
        }

        /// Whether only a node's own health can find this, so that its report must pass the finding on.
        /// A `Diagnosis` derives all other findings from the facts in the reports.
        package var isPassedOn: Bool {
            [
                .openPort, .otherAuthorities, .otherProtection, .certificateExpiring, .clockAhead,
                .formerNode, .refilling, .setAside, .keyspaceWaiting, .migrationFailed,
            ].contains(self)
        }

        /// The remedy, with commands that name this node and this group.
        package func remedy(for node: NodeID?, group: String? = nil) -> String {
            remedy.split(separator: " ").map { word -> String in
                (word == "ID" ? node?.description : word == "NAME" ? group : nil) ?? String(word)
            }.joined(separator: " ")
        }

        /// What an operator can do about the problem.
        var remedy: String {
            Code.remedies.first { $0.key.contains(self) }?.value ?? "See the node's log."
        }

        /// Each remedy ends with its section of the runbook.
        private static let remedies: KeyValuePairs<[Code], String> = [
            [.nodeDown]:
                "Start it again on its folder, or check the network to it. If it is gone for good, run 'kraft-node member leave ID --timeout 10m'; placement replaces its replicas by itself where there is a spare node. See docs/runbook.md#a-node-is-down",
            [.linkDown]:
                "Check the network and firewalls between these nodes, and the addresses in their settings. See docs/runbook.md#a-link-is-cut",
            [.noReport]:
                "Ask again, or ask that node. If its report stays missing, look at its load and its log. See docs/runbook.md#a-report-is-missing",
            [.noQuorum]:
                "Bring back one of these nodes with its data. Only if they are lost for good, see 'kraft-node recover'. See docs/runbook.md#a-group-has-no-leader",
            [.noLeader]:
                "Enough voters are alive, so look at their disks, their links and the state of their replicas. See docs/runbook.md#a-group-has-no-leader",
            [.electing]:
                "Wait a moment. See docs/runbook.md#a-group-has-no-leader",
            [.commitHeld]:
                "Look at the disks of these nodes, and at their links to the leader. See docs/runbook.md#a-replica-is-behind",
            [.lagging]:
                "It catches up by itself unless its disk or its link is too slow for the load. See docs/runbook.md#a-replica-is-behind",
            [.tooFewCopies]:
                "Add a node with --join, or ask for fewer with 'kraft-node group replication NAME --copies N'. See docs/runbook.md#a-group-has-too-few-replicas",
            [.diverged]:
                "Copy the data folders, and remove no replica until you know which has the acknowledged data: the majority can be wrong. See docs/runbook.md#the-replicas-of-a-group-differ",
            [.sqliteVersions]:
                "Give all nodes the same version, one node at a time. See docs/runbook.md#the-versions-of-sqlite-differ",
            [.halted]:
                "Keep the replica. Install a program that applies its log as it was acknowledged, and start the group again. See docs/runbook.md#a-replica-is-halted",
            [.workerStuck]:
                "Wait if the job is a large migration. Otherwise look for a command or query that doesn't end. See docs/runbook.md#a-worker-is-stuck",
            [.unrestored]:
                "The node's log says why. Install a program that can read the snapshot, or mend the disk. See docs/runbook.md#a-replica-is-unrestored",
            [.damaged]:
                "It is replaced by itself while the others are a majority. If it happens again, replace the disk once the replica is sound. See docs/runbook.md#a-replica-is-damaged",
            [.divided]:
                "If the state machine was renamed, finish the roll-out. Otherwise decide which of the two groups to keep. Copy the data folders of the other's nodes, then remove it there. See docs/runbook.md#a-group-is-divided",
            [.stopped]:
                "The node's program has to start or open the group, unless it is restoring it just now. See docs/runbook.md#a-replica-cant-serve",
            [.keysLocked]:
                "Open that keyspace on a node, and bring back a majority of its replicas. The keys are then freed. See docs/runbook.md#keys-stay-locked",
            [.advanceRefused]:
                "Merge the group with the one that owns the key. Its deadlines wait until then. See docs/runbook.md#an-advance-is-undone",
            [.unreadableRecords]:
                "Overwrite or delete the record with a command that doesn't read it. Or mend the decoder, and add a migration. See docs/runbook.md#a-record-is-unreadable",
            [.hotKey]:
                "Spread the key's writes over several keys, or read it with lease or bounded consistency. See docs/runbook.md#a-key-is-hot",
            [.largePartition]:
                "Delete some of its data, or raise the keyspace's split size. Smaller partitions need another keyspace with another partition key. See docs/runbook.md#a-partition-is-too-large-or-too-busy",
            [.hotPartition]:
                "Read it with lease or bounded consistency, or give it its own group with cluster.isolate. Smaller partitions need another keyspace with another partition key. See docs/runbook.md#a-partition-is-too-large-or-too-busy",
            [.planFailing]:
                "Look at the plan with 'kraft-node plan list', and at the logs of the group's nodes for the reason. Remove the cause, or cancel the plan. See docs/runbook.md#a-plan-keeps-failing",
            [.oneDatacenter]:
                "Placement spreads it unless its nodes were chosen by hand, or the other datacenters have no room. See docs/runbook.md#a-group-depends-on-one-datacenter",
            [.noDirectory]:
                "Plans and placement wait until then. If they are lost for good, run 'kraft-node recover --directory', which asks you to name them. See docs/runbook.md#the-directory-is-lost",
            [.diskSlow]:
                "Find what else uses the disk, or copy the data folder to a faster one. Others lead meanwhile. See docs/runbook.md#the-disk-is-slow-or-hangs",
            [.diskFull, .diskLow]:
                "Delete data, add nodes, or make space on the disk, but delete no file in the data folder. See docs/runbook.md#the-disk-is-full",
            [.diskStalled]:
                "Check the disk or its volume. Others lead meanwhile. See docs/runbook.md#the-disk-is-slow-or-hangs",
            [.diskFailed]:
                "The node's log says why. Check the disk and the data folder, then start the node again. See docs/runbook.md#a-node-exits-with-74",
            [.memoryFull]:
                "Delete data, raise its memory limit, or add nodes. See docs/runbook.md#the-memory-is-full",
            [.certificate, .certificateExpiring]:
                "Replace the certificate's files; the node reads them again by itself. See docs/runbook.md#a-certificate-expires",
            [.tokens]:
                "Mend the admin token file if it is named. Otherwise bring back a majority of the nodes that have kraft.1. See docs/runbook.md#tokens-cant-be-checked",
            [.clock]:
                "Run NTP on all nodes. No write is at risk, but keys and leases may expire early or late. See docs/runbook.md#a-clock-is-off",
            [.shutOut]:
                "If all volumes were restored or copied, run 'kraft-node recover --snapshots' with all nodes in --url. Otherwise start it on its true folder. Or stop it, run 'kraft-node member leave ID --timeout 10m' on another node, move its folder aside, and start it with its usual --peers, or with --join. Only if no sound majority is left, see 'kraft-node recover'. See docs/runbook.md#a-node-has-the-wrong-folder",
            [.restoredVolumes]:
                "If all volumes were restored or copied, run 'kraft-node recover --snapshots' with all nodes in --url; --dry-run says what may be lost. Otherwise start these nodes on their true folders. See docs/runbook.md#all-volumes-were-restored",
            [.frozen]:
                "Run 'kraft-node recover --snapshots' again, with all nodes in --url. See docs/runbook.md#all-volumes-were-restored",
            [.hasLeft]:
                "Ask a member. To bring this node back, move its folder aside and start it with its usual --peers, or with --join. See docs/runbook.md#a-node-has-left",
            [.foundingConflict, .outvoted]:
                "Keep the side that has your data. Start the other nodes with --join, and move their folders aside first. See docs/runbook.md#nodes-were-founded-differently",
            [.notFounded]:
                "Check that all first nodes run, on their own data folders. If this is a new cluster that has --founding on-init or is to begin without a node, run 'kraft-node init' once. If the cluster has data, never do that: see docs/runbook.md#a-first-node-waits-for-its-cluster",
            [.notJoined]:
                "Check the addresses in --join and the cluster id. See docs/runbook.md#a-node-isnt-let-in",
            [.twoVoters]:
                "Add a node if there are only two, and run 'kraft-node group replication NAME --copies 3'. See docs/runbook.md#a-group-has-two-voters",
            [.twoDatacenters]:
                "Add a node in a third datacenter. See docs/runbook.md#a-group-depends-on-one-datacenter",
            [.fewReadReplicas]:
                "Add nodes where they are missing, or ask for fewer read replicas. See docs/runbook.md#a-group-has-too-few-read-replicas",
            [.openPort]:
                "Turn on TLS and tokens, or listen on loopback. See docs/runbook.md#a-port-is-unprotected",
            [.otherAuthorities]:
                "Copy one CA file to all nodes; they read it again by themselves. See docs/runbook.md#the-nodes-are-protected-differently",
            [.otherProtection]:
                "Give all nodes the same settings for TLS and tokens, one node at a time. See docs/runbook.md#the-nodes-are-protected-differently",
            [.clockAhead]:
                "Run NTP on all nodes, and wait. See docs/runbook.md#a-clock-is-off",
            [.formerNode]:
                "Stop that node, unless you are bringing it back. See docs/runbook.md#a-node-has-left",
            [.refilling]:
                "Wait, and stop no other node meanwhile. See docs/runbook.md#a-node-makes-up-for-a-lost-disk",
            [.setAside]:
                "Copy the records that you need to the keyspace, then remove the group on each node. See docs/runbook.md#a-group-is-set-aside",
            [.keyspaceWaiting]:
                "Open the keyspace on the nodes that lack it, or delete it. See docs/runbook.md#a-keyspace-waits-for-other-nodes",
            [.migrationFailed]:
                "Correct the rows, or correct the step and deploy again. See docs/runbook.md#a-migration-fails",
        ]
    }
}
