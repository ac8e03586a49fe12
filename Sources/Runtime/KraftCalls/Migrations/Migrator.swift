/// Takes the SQL groups that one adapter (event loop) leads through the steps of their schema.
/// Loop-confined. See docs/decisions/0062-migrations.md.
///
/// It works on one group at a time. It asks all nodes whether they know the group's next step, tries
/// the step on the leader and rolls it back, and then proposes it. So a step that fails on a group's
/// rows doesn't reach the log. Nothing here must survive a crash, because each group's state says how
/// far it is.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
package final class Migrator: LoopServer, @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// A step that has failed is tried again after this time, or after `retryFactor` times as long as
    /// the attempt has held its group up.
    private static let (retryPause, retryFactor): (Nanoseconds, UInt64) = (.seconds(2), 20)
    private static let proposalTimeout: Nanoseconds = .seconds(10)

    /// What is known of a group that is led here.
    private struct Note {
        var name: GroupName
        /// The applied index at which `state` was read.
        var index: LogIndex
        var state: MigrationState
        var failure: String?
        var nextAttempt: Instant = .zero
    }

    /// A replica that is led here, and whose machine has steps.
    private struct Replica {
        var id: GroupID
        var slot: GroupSlot
        var name: GroupName
        var box: MachineBox
        var steps: [MigrationStep]
    }

    /// The simulator lowers this for a node that runs an older program.
    package var knownStepLimit: Int = .max

    private let host: any CallHost
    private let port: KeyspacePort
    private let keyspaces: Keyspaces
    private var timer: (any RepeatingTimer)?
    private var token: RequestToken = 0
    private var stepsByType: [ObjectIdentifier: [MigrationStep]] = [:]
    private var notes: [GroupID: Note] = [:]
    /// The groups that this round has yet to look at; nil between rounds.
    private var queue: [GroupID]?
    /// This round's surveys, by keyspace or group.
    private var surveys: [String: MigrationSurvey] = [:]
    /// The group whose step is being proposed.
    private var proposing: GroupID?

    init(_ host: any CallHost, _ port: KeyspacePort, _ keyspaces: Keyspaces) {
        (self.host, self.port, self.keyspaces) = (host, port, keyspaces)
    }

    /// Starts the rounds, which run until the loop ends. Call it once a relational machine is open.
    package func start() {
        guard timer == nil else { return }
        token = host.add(self)
        timer = host.every(milliseconds: Migrator.intervalMilliseconds) { [weak self] in
            self?.beginRound()
        }
    }

    /// Why groups that are led here can't migrate, in sentences.
    package var failures: [String] {
        notes.values.compactMap { note in note.failure.map { "group \(note.name): \($0)" } }
            .sorted()
    }

    private func steps(of type: (any RelationalStateMachine.Type)?) -> [MigrationStep] {
        guard let type else { return [] }
        let all: [MigrationStep] = stepsByType[ObjectIdentifier(type)] ?? type.migrationSteps
        stepsByType[ObjectIdentifier(type)] = all
        return all.count <= knownStepLimit ? all : Array(all.prefix(knownStepLimit))
    }

    private func replica(at slot: GroupSlot?) -> Replica? {
        guard let slot, let open = host.openReplica(at: slot), open.leader == port.node,
            open.box.readiness == .ready, case let steps = steps(of: open.box.relationalType),
            !steps.isEmpty
        else { return nil }
        let id: GroupID = host.inspect { $0.id(of: slot) }
        return Replica(id: id, slot: slot, name: open.name, box: open.box, steps: steps)
    }

    // MARK: Rounds

    private func beginRound() {
        guard queue == nil, host.acceptsRequests, host.format >= .withRelationalMachines else {
            return
        }
        let led: [Replica] = host.inspect { Array($0.slots) }.compactMap(replica)
        let ids: Set<GroupID> = Set(led.map(\.id))
        (notes, surveys) = (notes.filter { ids.contains($0.key) }, [:])
        queue = led.reversed().filter { replica in
            guard let note = notes[replica.id], note.state.hasReached(replica.steps.count) else {
                return true
            }
            // Rows of another step may have moved in.
            return note.index != host.inspect { $0.appliedIndex(of: replica.slot) }
        }.map(\.id)
        proceed()
    }

    /// Goes on with the round's next group.
    private func proceed() {
        while host.acceptsRequests, let id = queue?.popLast() {
            guard let replica = replica(at: host.inspect { $0.slot(of: id) }) else { continue }
            let index: LogIndex = host.inspect { $0.appliedIndex(of: replica.slot) }
            return host.offload(for: replica.box, deadline: .never) { [box = replica.box] in
                box.relationalHolder?.relational?.migrationState
            } then: { [self] result in
                guard let state = try? result.get() else { return proceed() }
                var note: Note = Note(name: replica.name, index: index, state: state)
                if let old = notes[id], old.state == state {
                    (note.failure, note.nextAttempt) = (old.failure, old.nextAttempt)
                }
                notes[id] = note
                guard !state.hasReached(replica.steps.count), host.now >= note.nextAttempt else {
                    return proceed()
                }
                chooseStep(for: replica, state)
            }
        }
        queue = nil
    }

    /// Tries the next step if all nodes know it, or else the present one for the rows that wait.
    private func chooseStep(for replica: Replica, _ state: MigrationState) {
        let subject: String = keyspaces.table(of: replica.name)?.name ?? replica.name.string
        guard let found = surveys[subject] else {
            return survey(replica.name) { [self] in
                surveys[subject] = $0
                chooseStep(for: replica, state)
            }
        }
        if let next = replica.steps.dropFirst(state.step).first, found.nodes(lacking: next).isEmpty
        {
            rehearse(state.step + 1, on: replica)
        } else if state.hasWaitingRows, replica.steps.indices.contains(state.step - 1) {
            rehearse(state.step, on: replica)
        } else {
            proceed()
        }
    }

    private func rehearse(_ step: Int, on replica: Replica) {
        // A group is closed while it is restored.
        guard self.replica(at: replica.slot)?.box === replica.box,
            host.inspect({ $0.serves($0.owned(replica.slot)?.epoch, replica.slot) })
        else { return proceed() }
        let begun: Instant = host.now
        host.offload(for: replica.box, deadline: .never) { [box = replica.box] in
            box.relationalHolder.flatMap {
                $0.relational?.migrate(to: step, sparing: $0.lockedKeys, isKept: false)
            }
        } then: { [self] result in
            guard let outcome = try? result.get() else { return proceed() }
            notes[replica.id]?.failure = outcome.failure
            // The pause ends as soon as the group's state changes.
            let pause: Nanoseconds = .init((host.now - begun).rawValue * Migrator.retryFactor)
            notes[replica.id]?.nextAttempt =
                host.now + (outcome.failure == nil ? pause : max(pause, Migrator.retryPause))
            guard outcome.hasProgressed, host.acceptsRequests,
                self.replica(at: replica.slot)?.id == replica.id
            else { return proceed() }
            proposing = replica.id
            let route: Epoch = host.inspect { $0.owned(replica.slot)?.epoch } ?? Epoch(0)
            MigrationCommand.bytes(step: step, of: replica.steps).withUnsafeBytes {
                host.propose(
                    replica.slot, $0, session: nil, route: route, token: token,
                    deadline: host.now + Migrator.proposalTimeout)
            }
        }
    }

    package func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let id = proposing.take() else { return }
        if case .done = outcome {
            queue?.append(id)
        } else if case .refused(.diskFull, _) = outcome {
            notes[id]?.failure = "a step can't begin while a node's memory or disk is full"
            notes[id]?.nextAttempt = host.now + Migrator.retryPause
        }
        proceed()
    }

    package func readReady(_ token: RequestToken, _ slot: GroupSlot) {}
    package func received(_ message: [UInt8], from node: NodeID) {}
    package func disconnected(from node: NodeID) {}
    package func turnEnds() {}
    package func abandoned() { timer?.stop() }
    package func end(then: @escaping () -> Void) { then() }

    // MARK: Surveys

    /// Asks all living nodes about a group's keyspace, or about the group if it has none.
    package func survey(_ group: GroupName, then: @escaping (MigrationSurvey) -> Void) {
        let peers: [PeerStatus] = host.peers
        let nodes: [NodeID] = [port.node] + peers.filter { $0.isAlive && !$0.hasLeft }.map(\.node)
        var found: MigrationSurvey = MigrationSurvey(departed: peers.filter(\.hasLeft).map(\.node))
        var missing: Int = nodes.count
        for node in nodes {
            port.ask(node, KeyspaceRequest(group, .migrations, timeout: .seconds(1))) { answer in
                do throws(KraftError) {
                    found.reports[node] = ByteReader.value(
                        MigrationReport.self, of: try answer.content.get(group), as: .reply)
                } catch {
                    if error.code != .notFound { found.silent.append(node) }
                }
                missing -= 1
                if missing == 0 { then(found) }
            }
        }
    }

    /// Nil unless the group's keyspace, or the group, is open on this adapter.
    func report(on group: GroupName) -> MigrationReport? {
        let keyspace: HostedKeyspace? = keyspaces.table(of: group)
            .flatMap { keyspaces.host(named: $0.name) }
        let box: MachineBox? = host.openReplica(of: group)?.box
        guard keyspace.map({ $0.adapterIndex == host.adapterIndex }) ?? (box != nil) else {
            return nil
        }
        func isMeant(_ name: GroupName) -> Bool {
            keyspace?.table.contains(name) ?? (name == group)
        }
        let holders: [NodeID] = host.inspect { engine in
            engine.slots.filter { isMeant(engine.name(of: $0)) }
                .flatMap { engine.status(of: $0).members.map(\.node) }
        }
        return MigrationReport(
            steps: steps(of: keyspace?.relationalType ?? box?.relationalType),
            holders: Set(holders).sorted(),
            groups: notes.values.filter { isMeant($0.name) }.sorted { $0.name < $1.name }.map {
                MigrationReport.Group(name: $0.name.string, state: $0.state, failure: $0.failure)
            })
    }
}
