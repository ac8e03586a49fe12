/// Takes the groups that one adapter (event loop) leads through the migrations of their machines.
/// Loop-confined. See docs/decisions/0062-migrations.md.
///
/// It works on one group at a time. It asks all nodes whether they know the group's next step, tries
/// the step on the leader and rolls it back, and then proposes it. So a step that fails on a group's
/// rows doesn't reach the log. Nothing here must survive a crash, because each group's state says how
/// far it is. Each replica takes a snapshot after the last step, so that it never replays entries of
/// the earlier rules.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
package final class Migrator: LoopServer, @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// A step that has failed is tried again after this time, or after `retryFactor` times as long as
    /// the attempt has held its group up.
    private static let (retryPause, retryFactor): (Nanoseconds, UInt64) = (.seconds(2), 20)
    private static let proposalTimeout: Nanoseconds = .seconds(10)

    /// What is known of a replica.
    private struct Note {
        var name: GroupName
        /// The applied index at which `state` was read.
        var index: LogIndex
        var state: MigrationState
        /// See `MigratingState.migrationEntryCount`.
        var entryCount: Int
        /// A snapshot from this index on has all the steps that the replica has taken.
        var migratedIndex: LogIndex
        /// Whether the replica has taken all steps, and has such a snapshot.
        var isFinished: Bool = false
        var failure: String?
        var nextAttempt: Instant = .zero
    }

    /// A replica whose machine has steps.
    private struct Replica {
        var id: GroupID
        var slot: GroupSlot
        var name: GroupName
        var box: MachineBox
        var steps: [MigrationStep]
        var isLeader: Bool
    }

    /// The simulator lowers this for a node that runs an older program.
    package var knownStepLimit: Int = .max { didSet { notes = [:] } }

    private let host: any CallHost
    private let port: KeyspacePort
    private let keyspaces: Keyspaces
    private var timer: (any RepeatingTimer)?
    private var token: RequestToken = 0
    private var stepsByType: [ObjectIdentifier: [MigrationStep]] = [:]
    /// The groups whose machines have steps, in the order in which they were opened.
    private var watched: [GroupID] = []
    private var watchedIDs: Set<GroupID> = []
    private var firstCommands = FirstCommands()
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

    /// Adds a group whose machine has migrations to the rounds, which run until the loop ends.
    package func watch(_ group: GroupID) {
        if watchedIDs.insert(group).inserted { watched.append(group) }
        notes[group] = nil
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

    /// What to do with a command, whose group may just have been created and be about to take its
    /// steps. Hurries those steps.
    func admitCommand(in slot: GroupSlot, until deadline: Instant) -> FirstCommands.Verdict {
        guard timer != nil,
            host.inspect({
                $0.appliedIndex(of: slot) < FirstCommands.entryLimit
                    && $0.appliedVersions(of: slot) != nil
            }),
            let replica = replica(at: slot), replica.box.relationalType == nil,
            let next = replica.steps.dropFirst(notes[replica.id]?.state.step ?? 0).first
        else { return .propose }
        let subject: String = subject(of: replica)
        if firstCommands.beginSurvey(of: subject, now: host.now) {
            survey(replica.name) { [self] found in
                firstCommands.surveyed(
                    subject, isBlocked: !found.nodes(lacking: next).isEmpty, now: host.now)
            }
        }
        let verdict: FirstCommands.Verdict = firstCommands.judge(
            in: replica.id, of: subject, now: host.now, deadline: deadline)
        if verdict == .wait { beginRound() }
        return verdict
    }

    private func subject(of replica: Replica) -> String {
        keyspaces.table(of: replica.name)?.name ?? replica.name.string
    }

    private func steps(of type: (any MigratingState.Type)?) -> [MigrationStep] {
        guard let type else { return [] }
        let all: [MigrationStep] = stepsByType[ObjectIdentifier(type)] ?? type.migrationSteps
        stepsByType[ObjectIdentifier(type)] = all
        return all.count <= knownStepLimit ? all : Array(all.prefix(knownStepLimit))
    }

    private func replica(at slot: GroupSlot?) -> Replica? {
        guard let slot, let open = host.openReplica(at: slot), open.box.readiness == .ready,
            case let steps = steps(of: open.box.migratingType), !steps.isEmpty,
            host.format >= .withMigrations(isRelational: open.box.relationalType != nil),
            host.inspect({ $0.holdsData(slot) })
        else { return nil }
        let id: GroupID = host.inspect { $0.id(of: slot) }
        return Replica(
            id: id, slot: slot, name: open.name, box: open.box, steps: steps,
            isLeader: open.leader == port.node)
    }

    // MARK: Rounds

    private func beginRound() {
        guard queue == nil, host.acceptsRequests else { return }
        for id in watched where host.inspect({ $0.slot(of: id) }) == nil {
            watchedIDs.remove(id)
            notes[id] = nil
            firstCommands.forget(id)
        }
        watched.removeAll { !watchedIDs.contains($0) }
        surveys = [:]
        queue = watched.reversed().filter { id in
            guard let note = notes[id], note.isFinished,
                let slot = host.inspect({ $0.slot(of: id) })
            else { return true }
            // Rows of another step may have moved in.
            return note.index != host.inspect { $0.appliedIndex(of: slot) }
        }
        proceed()
    }

    /// Runs `body` where the replica's machine may be used, and later `then` on the loop.
    private func ask<Value: Sendable>(
        _ replica: Replica, _ body: @escaping @Sendable (any MigratingState) -> Value,
        then: @escaping (Value?) -> Void
    ) {
        let box: MachineBox = replica.box
        guard box.kind != .onLoop else {
            return host.after(milliseconds: 0) {
                then(box.readiness == .ready ? box.migrating.map(body) : nil)
            }
        }
        host.offload(for: box, deadline: .never) {
            box.migrating.map(body)
        } then: {
            then(try? $0.get())
        }
    }

    /// Goes on with the round's next group.
    private func proceed() {
        while host.acceptsRequests, let id = queue?.popLast() {
            guard let asked = replica(at: host.inspect { $0.slot(of: id) }) else {
                notes[id] = nil
                continue
            }
            let index: LogIndex = host.inspect { $0.appliedIndex(of: asked.slot) }
            return ask(asked) {
                ($0.migrationState, $0.migrationEntryCount)
            } then: { [self] found in
                guard let (state, entryCount) = found, host.acceptsRequests,
                    let replica = replica(at: asked.slot), replica.box === asked.box
                else { return proceed() }
                let note: Note = note(state, entryCount, of: replica, at: index)
                guard replica.isLeader, !state.hasReached(replica.steps.count),
                    host.now >= note.nextAttempt
                else { return proceed() }
                chooseStep(for: replica, state)
            }
        }
        queue = nil
    }

    /// Notes what a machine has told, and asks for the snapshot that follows its last step.
    private func note(
        _ state: MigrationState, _ entryCount: Int, of replica: Replica, at index: LogIndex
    ) -> Note {
        let status: GroupStatus = host.inspect { $0.status(of: replica.slot) }
        var note = Note(
            name: replica.name, index: index, state: state, entryCount: entryCount,
            migratedIndex: entryCount > 0 ? status.appliedIndex : .zero)
        if let old = notes[replica.id], old.state == state {
            if old.entryCount == entryCount { note.migratedIndex = old.migratedIndex }
            if replica.isLeader {
                (note.failure, note.nextAttempt) = (old.failure, old.nextAttempt)
            }
        }
        if state.hasReached(replica.steps.count) {
            note.isFinished = status.snapshot?.name.position.index ?? .zero >= note.migratedIndex
            if !note.isFinished {
                try? host.change { engine, _ in engine.requestCheckpoint(of: replica.slot) }
            }
        }
        notes[replica.id] = note
        return note
    }

    /// Tries the next step if all nodes know it, or else the present one for the rows that wait.
    private func chooseStep(for replica: Replica, _ state: MigrationState) {
        let subject: String = subject(of: replica)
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
        ask(replica) {
            $0.rehearse(step)
        } then: { [self] outcome in
            guard let outcome else { return proceed() }
            notes[replica.id]?.failure = outcome.failure
            // The pause ends as soon as the group's state changes. Only SQL's rehearsals take time.
            let factor: UInt64 = replica.box.relationalType == nil ? 0 : Migrator.retryFactor
            let pause: Nanoseconds = .init((host.now - begun).rawValue * factor)
            notes[replica.id]?.nextAttempt =
                host.now + (outcome.failure == nil ? pause : max(pause, Migrator.retryPause))
            guard outcome.hasProgressed, host.acceptsRequests,
                let present = self.replica(at: replica.slot), present.id == replica.id,
                present.isLeader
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
        let replicas: [Replica] = watched.compactMap { id in host.inspect { $0.slot(of: id) } }
            .filter { slot in isMeant(host.inspect { $0.name(of: slot) }) }.compactMap(replica)
            .sorted { $0.name < $1.name }
        return MigrationReport(
            steps: steps(of: keyspace?.migratingType ?? box?.migratingType),
            holders: Set(holders).sorted(),
            groups: replicas.filter(\.isLeader).compactMap { notes[$0.id] }.map {
                MigrationReport.Group(name: $0.name.string, state: $0.state, failure: $0.failure)
            },
            unfinished: replicas.filter { notes[$0.id]?.isFinished != true }.map(\.name.string))
    }
}

extension FormatVersion {
    /// The first format in which such a machine migrates.
    package static func withMigrations(isRelational: Bool) -> FormatVersion {
        isRelational ? .withRelationalMachines : .withProgramVersions
    }
}
