import KraftBase
import KraftEngineTypes
import KraftMachines
import KraftRouting
import RaftCore

extension NodeAgent {
    /// The state of the directory's leader during one term. Each term starts with an empty scheduler.
    package struct Office: Sendable {
        /// The leader's end of a node's `ReportSender`.
        private struct Session {
            let id: UInt64
            var sequence: UInt64 = 0
            var inventory = Inventory()
            /// The groups whose reports the scheduler has yet to get.
            var changed = NameSet()
            /// The encoded changes of the table that the node is fetching.
            var outgoing: [UInt8] = []
        }

        package let term: Term
        package var directory: Directory
        package var scheduler: DirectoryScheduler
        private let began: Instant
        private var sessions: [NodeID: Session] = [:]  // ordered: looked up only
        private var lastSession: UInt64
        /// Most nodes ask for the same changes.
        private var lastChanges: (from: Epoch, to: Epoch, bytes: [UInt8])?
        /// When each node last reported, and the version of its table then.
        // ordered: looked up only
        private var reporters: [NodeID: (time: Instant, version: Epoch)] = [:]
        /// When each node last reported, or was last asked for its table.
        private var contacts: [NodeID: Instant] = [:]  // ordered: looked up only
        /// Rises whenever a node has opened a keyspace that isn't ready.
        private(set) var openingCount: Int = 0

        init(
            _ directory: Directory, term: Term, patrol: Patrol, retention: Retention = Retention(),
            at now: Instant
        ) {
            self.directory = directory
            self.term = term
            scheduler = DirectoryScheduler(now: now, patrol: patrol, retention: retention)
            began = now
            // No other leader's sessions may have the same ids.
            lastSession =
                [directory.table.generation, term.rawValue, now.nanoseconds].reduce(1) {
                    StateEncoder.mix($0 &+ $1)
                } >> 1
        }

        package func step(of plan: Plan) -> PlanStep { scheduler.step(of: plan, in: directory) }

        /// Whether the table lists what these nodes have reported, and they all have that table.
        package func isInStep(with nodes: [NodeID]) -> Bool {
            nodes.allSatisfy {
                reporters[$0]?.version == directory.table.version
                    && scheduler.reports.node($0)?.isPresumed == false
            } && directory.updates(in: scheduler.reports).isEmpty
        }

        package var imbalance: (leaders: Double, replicas: Double) {
            Placement.imbalance(
                of: ClusterView(directory, scheduler.reports), policy: directory.table.policy)
        }

        /// Records a report, and answers with the table's changes since `version` and with leader hints.
        mutating func answer(_ report: ChangeReport, since version: Epoch, at now: Instant) -> (
            ReportReceipt, LeaderHints
        ) {
            let node: NodeID = report.head.id
            contacts[node] = now
            if report.session == 0 {
                lastSession += 1
                sessions[node] = Session(id: lastSession)
            }
            guard report.session == 0 || sessions[node]?.id == report.session,
                sessions[node]?.sequence ?? .max < report.sequence,
                var session = sessions.removeValue(forKey: node)
            else { return (ReportReceipt(), LeaderHints()) }
            defer { sessions[node] = session }
            reporters[node] = (now, version)
            scheduler.note(version, on: node)
            record(report, in: &session, at: now)
            if report.receivedBytes == 0 {
                session.outgoing =
                    encodedChanges(since: version)
            }
            let rest: ArraySlice<UInt8> = session.outgoing.dropFirst(report.receivedBytes)
            var receipt = ReportReceipt(
                session: session.id, hintCursor: report.hintCursor,
                piece: Array(rest.prefix(ReportReceipt.pieceSizeBytes)),
                isLastPiece: rest.count <= ReportReceipt.pieceSizeBytes)
            let hints: LeaderHints = scheduler.intake.leaderLog.read(after: &receipt.hintCursor)
            return (receipt, hints)
        }

        private mutating func encodedChanges(since version: Epoch) -> [UInt8] {
            let table: DirectoryTable = directory.table
            if let lastChanges, (lastChanges.from, lastChanges.to) == (version, table.version) {
                return lastChanges.bytes
            }
            let bytes: [UInt8] = table.changes(since: version).entry
            if version < table.version { lastChanges = (version, table.version, bytes) }
            return bytes
        }

        private mutating func record(
            _ report: ChangeReport, in session: inout Session, at now: Instant
        ) {
            session.sequence = report.sequence
            opened(
                report.entries.filter { $0.isServed && !session.inventory.served.contains($0.name) }
                    .map(\.name))
            for entry in report.entries {
                session.inventory.put(entry)
                if entry.report != nil { session.changed.put(entry.name) }
            }
            // Part of an inventory would make the node's other groups look lost.
            guard report.isComplete else { return scheduler.hear(report.head.id, at: now) }
            session.changed.insert(scheduler.intake.repeats(of: report.head.id))
            scheduler.take(
                session.inventory.completing(report.head),
                session.changed.compactMap { session.inventory.reports[$0] }, at: now)
            session.changed = NameSet()
        }

        private mutating func opened(_ names: [GroupName]) {
            scheduler.opened(names)
            if !names.allSatisfy(directory.table.isReady) { openingCount += 1 }
        }

        /// Records which peers are alive. Returns those that don't report, and so may report to another directory.
        mutating func hear(_ peers: [PeerStatus], at now: Instant) -> [NodeID] {
            for node in contacts.keys
            where directory.table.node(node)?.mode == .left
                && !peers.contains(where: { $0.node == node && !$0.hasLeft })
            {
                sessions[node] = nil
                reporters[node] = nil
                contacts[node] = nil
            }
            return peers.filter { $0.isAlive && !$0.hasLeft }.map(\.node).filter { node in
                scheduler.hear(node, at: now)
                let isOverdue: Bool? = contacts[node].map {
                    now - $0 >= DirectoryScheduler.timeLimit
                }
                if isOverdue != false { contacts[node] = now }
                return isOverdue == true
            }
        }

        /// Runs the scheduler, once the directory lists all nodes and the initial groups.
        ///
        /// - Parameter ownVersion: The last version of the table whose effects this node has executed.
        mutating func decide(
            _ seen: Observation, ownVersion: Epoch, isHurried: Bool, at now: Instant
        ) -> DirectoryScheduler.Actions {
            reporters[seen.node] = (now, ownVersion)
            scheduler.note(leasedVersion: leasedVersion(at: now))
            scheduler.isHurried = isHurried
            var decided = DirectoryScheduler.Actions()
            decided.commands = DirectoryEntries.missing(
                in: directory, seen.members(scheduler.reports), scheduler.reports, seen.router,
                copies: seen.foundingCopies)
            return decided.commands.isEmpty ? scheduler.next(directory, at: now) : decided
        }

        /// See `NodeAgent.tableLease`. A node that hasn't reported may have its lease from an earlier leader.
        private func leasedVersion(at now: Instant) -> Epoch? {
            directory.table.nodes.filter { $0.mode != .left }.map {
                reporters[$0.id] ?? (began, Epoch(0))
            }
            .filter { now - $0.0 < DirectoryScheduler.timeLimit }.map(\.1).min()
        }
    }
}
