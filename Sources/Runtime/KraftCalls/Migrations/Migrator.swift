/// Takes the groups that one adapter (event loop) leads through the migrations of their machines.
/// Loop-confined. See docs/decisions/0062-migrations.md.
///
/// It works on one group at a time, which `MigrationRounds` chooses. It asks all nodes which steps they know, and *rehearses* those: it
/// tries them on the leader and rolls them back. It proposes a step only when all groups of the
/// keyspace have passed, so groups part only if their rows change in the moment between.
/// Nothing here must survive a crash, because each group's state says how
/// far it is. Each replica takes a snapshot after the last step, so that it never replays entries of
/// the earlier rules.
///
/// `@unchecked Sendable`: other threads only pass it to the loop.
package final class Migrator: LoopServer, @unchecked Sendable {
    private static let intervalMilliseconds: UInt64 = 250
    /// A step that waits for locks is proposed again after this time.
    private static let drainPauseMilliseconds: UInt64 = 20
    private static let proposalTimeout: Nanoseconds = .seconds(10)

    /// A replica whose machine has steps.
    private struct Replica {
        var id: GroupID
        var slot: GroupSlot
        var name: GroupName
        var box: MachineBox
        var steps: [MigrationStep]
        var isLeader: Bool

        var isRelational: Bool { box.traits.isRelational }
    }

    /// The simulator lowers this for a node that runs an older program.
    package var knownStepLimit: Int = .max { didSet { trackers = [:] } }

    /// How many surveys this adapter has begun.
    package private(set) var surveyCount: Int = 0

    private let host: any CallHost
    private let port: KeyspacePort
    private let keyspaces: Keyspaces
    private var timer: (any RepeatingTimer)?
    private var token: RequestToken = 0
    private var stepsByType: [ObjectIdentifier: [MigrationStep]] = [:]
    private var rounds = MigrationRounds()
    private var firstCommands = FirstCommands()
    private var trackers: [GroupID: MigrationTracker] = [:]
    private var remoteFailures = RemoteFailures()
    /// The groups outside keyspaces whose steps can fail on their rows, and may be unfinished.
    private var loneSchemas: Set<GroupID> = []
    /// This round's surveys, by keyspace or group.
    private var surveys: [String: MigrationSurvey] = [:]
    /// The group whose step is being proposed.
    private var proposing: GroupID?

    init(_ host: any CallHost, _ port: KeyspacePort, _ keyspaces: Keyspaces) {
        (self.host, self.port, self.keyspaces) = (host, port, keyspaces)
    }

    /// Adds a group whose machine has migrations to the rounds, which run until the loop ends.
    package func watch(_ group: GroupID) {
        rounds.add(group, now: host.now)
        trackers[group] = nil
        start()
    }

    /// Lets a node without replicas learn of failed steps too.
    package func watchKeyspaces() { if timer == nil, !relationalKeyspaces.isEmpty { start() } }

    private func start() {
        guard timer == nil else { return }
        token = host.add(self)
        timer = host.every(milliseconds: Migrator.intervalMilliseconds) { [weak self] in
            self?.beginRound()
            self?.askForFailures()
        }
    }

    /// Why groups can't migrate, in sentences.
    package var failures: [(group: String, reason: String)] {
        let all: [[String]] =
            trackers.values.compactMap { tracker in
                tracker.failure.map { [tracker.name.string, $0] }
            }
            + remoteFailures.groups.compactMap { group in group.failure.map { [group.name, $0] } }
        return Set(all).sorted { $0.lexicographicallyPrecedes($1) }.map { ($0[0], $0[1]) }
    }

    /// What to do with a command, whose group may just have been created and be about to take its
    /// steps. Hurries those steps.
    func admitCommand(in slot: GroupSlot, until deadline: Instant) -> FirstCommands.Verdict {
        guard timer != nil,
            host.inspect({
                $0.appliedIndex(of: slot) < FirstCommands.entryLimit
                    && $0.appliedVersions(of: slot) != nil
            }),
            let replica = replica(at: slot), !replica.isRelational,
            let next = replica.steps.dropFirst(trackers[replica.id]?.state.step ?? 0).first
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
        if verdict == .wait {
            rounds.hurry(replica.id, now: host.now)
            beginRound()
        }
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
            case let steps = steps(of: open.box.traits.migrating), !steps.isEmpty,
            host.inspect({ $0.holdsData(slot) })
        else { return nil }
        let id: GroupID = host.inspect { $0.id(of: slot) }
        return Replica(
            id: id, slot: slot, name: open.name, box: open.box, steps: steps,
            isLeader: open.leader == port.node)
    }

    // MARK: Rounds

    private func beginRound() {
        guard !rounds.isUnderWay, host.acceptsRequests else { return }
        surveys = [:]
        rounds.begin(now: host.now)
        proceed()
    }

    private func need(of id: GroupID) -> MigrationRounds.Need {
        guard let slot = host.inspect({ $0.slot(of: id) }) else {
            trackers[id] = nil
            firstCommands.forget(id)
            return .gone
        }
        // With another index, rows of another step may have moved in.
        if let tracker = trackers[id], tracker.index == host.inspect({ $0.appliedIndex(of: slot) })
        {
            if tracker.isFinished { return .finished }
            if tracker.awaitsLeader, host.openReplica(at: slot)?.leader != port.node {
                return .wait
            }
        }
        guard replica(at: slot) != nil else {
            trackers[id] = nil
            return .wait
        }
        return .look
    }

    /// Runs `body` where the replica's machine may be used, and later `then` on the loop.
    private func ask<Value: Sendable>(
        _ replica: Replica, _ body: @escaping @Sendable (any MigratingState) -> Value,
        then: @escaping (Value?) -> Void
    ) {
        let box: MachineBox = replica.box
        guard box.traits.kind != .onLoop else {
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
        while host.acceptsRequests, let id = rounds.next(need) {
            guard let asked = replica(at: host.inspect { $0.slot(of: id) }) else {
                trackers[id] = nil
                continue
            }
            let index: LogIndex = host.inspect { $0.appliedIndex(of: asked.slot) }
            return ask(asked) { [stepCount = asked.steps.count] in
                MigrationTracker.Reading($0, stepCount: stepCount)
            } then: { [self] found in
                guard let found, let replica = present(asked)
                else { return proceed() }
                track(found, of: replica, at: index)
                guard replica.isLeader, !found.state.hasReached(replica.steps.count) else {
                    return proceed()
                }
                if let reason = found.lackOfRoom {
                    trackers[id]?.refused(because: reason, now: host.now)
                    return proceed()
                }
                guard found.awaitsLocks else { return chooseStep(for: replica) }
                host.after(milliseconds: Migrator.drainPauseMilliseconds) { [self] in
                    chooseStep(for: replica)
                }
            }
        }
        rounds.end()
    }

    /// The replica as it is after a wait; nil if it has gone.
    private func present(_ earlier: Replica) -> Replica? {
        guard host.acceptsRequests else { return nil }
        return replica(at: earlier.slot).flatMap { $0.box === earlier.box ? $0 : nil }
    }

    /// The keys that a replica's group owns; nil outside keyspaces.
    private func part(of replica: Replica) -> KeyPart? {
        guard let table = keyspaces.table(of: replica.name) else { return nil }
        return host.inspect { $0.owned(replica.slot)?.part } ?? table.firstPart(of: replica.name)
    }

    /// Notes what a machine has told, and asks for the snapshot that follows its last step. A snapshot
    /// also follows an entry that has failed, so that a program without that step needn't replay it.
    private func track(_ found: MigrationTracker.Reading, of replica: Replica, at index: LogIndex) {
        let state: MigrationState = found.state
        let status: GroupStatus = host.inspect { $0.status(of: replica.slot) }
        var tracker: MigrationTracker =
            trackers[replica.id] ?? MigrationTracker(name: replica.name, state: state)
        if state.step > tracker.state.step, let step = replica.steps.dropFirst(state.step - 1).first
        {
            (host as? any KeyspaceLog)?.inform(
                "group \(replica.name) has taken the migration '\(step.name)'",
                about: subject(of: replica))
        }
        tracker.update(found, at: status.appliedIndex, now: host.now)
        if !replica.isLeader { tracker.forgetRehearsal() }
        let isDone: Bool = state.hasReached(replica.steps.count)
        let isSaved: Bool = status.snapshot?.name.position.index ?? .zero >= tracker.migratedIndex
        (tracker.index, tracker.isFinished) = (index, isDone && isSaved)
        tracker.awaitsLeader = !replica.isLeader && !isDone && (isSaved || !tracker.endsInIdleEntry)
        if tracker.progress != trackers[replica.id]?.progress { rounds.noteProgress() }
        trackers[replica.id] = tracker
        if replica.isRelational, !tracker.isFinished, keyspaces.table(of: replica.name) == nil {
            loneSchemas.insert(replica.id)
        }
        if !isSaved, isDone || tracker.hasIdleEntry(now: host.now) && replica.isRelational {
            try? host.change { engine, _ in engine.requestCheckpoint(of: replica.slot) }
        }
    }

    /// Rehearses the steps that all nodes know if that is due, and goes on to the next of them.
    private func chooseStep(for replica: Replica) {
        let subject: String = subject(of: replica)
        guard let found = surveys[subject] else {
            return survey(replica.name) { [self] in
                surveys[subject] = $0
                chooseStep(for: replica)
            }
        }
        // A group is closed while it is restored.
        guard present(replica) != nil, let tracker = trackers[replica.id],
            host.inspect({ $0.leadsWithWholeState(replica.slot) }),
            host.inspect({ $0.serves($0.owned(replica.slot)?.epoch, replica.slot) }),
            case let target = max(found.knownCount(of: replica.steps), tracker.state.step),
            replica.steps.indices.contains(target - 1), !tracker.state.hasReached(target)
        else { return proceed() }
        // Rows change while another group's failure lasts, so this group rehearses after it.
        if replica.isRelational, tracker.failure == nil, !tracker.state.hasWaitingRows,
            found.hasFailure(before: replica.steps.step(after: tracker.state.step, towards: target))
        {
            trackers[replica.id]?.forgetRehearsal()
            return proceed()
        }
        let scope = MigrationTracker.Scope(target: target, part: part(of: replica))
        guard tracker.isRehearsalDue(for: scope, now: host.now) else {
            return propose(nextStep(of: replica, in: scope, found), to: replica)
        }
        let begun: Instant = host.now
        ask(replica) {
            $0.rehearse(upTo: target, isInKeyspace: scope.part != nil)
        } then: { [self] outcome in
            guard let outcome else { return proceed() }
            if let failure = outcome.failure, failure != tracker.failure {
                (host as? any KeyspaceLog)?.warn(
                    "group \(replica.name): \(failure)", about: subject)
            }
            let duration: Nanoseconds = replica.isRelational ? host.now - begun : Nanoseconds(0)
            trackers[replica.id]?.rehearsed(scope, outcome, duration: duration, now: host.now)
            if trackers[replica.id]?.progress != tracker.progress { rounds.noteProgress() }
            // The entry for the present step admits the rows that wait.
            let admission: Int? =
                outcome.hasAdmitted && tracker.state.step > 0 ? tracker.state.step : nil
            propose(nextStep(of: replica, in: scope, found) ?? admission, to: replica)
        }
    }

    /// Nil unless the rehearsals allow a further step.
    private func nextStep(
        of replica: Replica, in scope: MigrationTracker.Scope, _ survey: MigrationSurvey
    ) -> Int? {
        guard let tracker = trackers[replica.id], tracker.state.step < scope.target,
            case let next = replica.steps.step(after: tracker.state.step, towards: scope.target),
            next <= tracker.rehearsedStep(for: scope.part),
            scope.part == nil || survey.hasRehearsed(next)
        else { return nil }
        return next
    }

    private func propose(_ step: Int?, to replica: Replica) {
        guard let step, present(replica)?.isLeader == true else { return proceed() }
        proposing = replica.id
        let route: Epoch = host.inspect { $0.owned(replica.slot)?.epoch } ?? Epoch(0)
        MigrationCommand.bytes(step: step, of: replica.steps).withUnsafeBytes {
            host.propose(
                replica.slot, $0, session: nil, route: route, token: token,
                deadline: host.now + Migrator.proposalTimeout)
        }
    }

    package func completed(
        _ token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        guard let id = proposing.take() else { return }
        if case .done = outcome {
            rounds.repeatLook(at: id)
        } else if case .refused(.diskFull, _) = outcome {
            trackers[id]?.refused(
                because: "a step can't begin while a node's memory or disk is full", now: host.now)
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

    /// This adapter's keyspaces whose steps can fail on their rows.
    private var relationalKeyspaces: [KeyspaceTable] {
        keyspaces.migratingSchemas.filter {
            $0.adapterIndex == host.adapterIndex
                && !steps(of: $0.traits.migrating).isEmpty
        }.map(\.table)
    }

    /// The keyspaces and lone groups whose steps may fail elsewhere, each with a group to ask about.
    private func fallibleSubjects() -> [String: GroupName] {
        var groups: [String: GroupName] = [:]
        for table in relationalKeyspaces { groups[table.name] = table.firstGroups[0] }
        loneSchemas = loneSchemas.filter { trackers[$0]?.isFinished == false }
        for name in loneSchemas.compactMap({ trackers[$0]?.name })
        where keyspaces.table(of: name) == nil {
            groups[name.string] = name
        }
        return groups
    }

    private func askForFailures() {
        guard host.acceptsRequests else { return }
        let subjects = remoteFailures.needsSubjects ? fallibleSubjects() : nil
        for (subject, group) in remoteFailures.beginSurveys(among: subjects, now: host.now) {
            survey(group) { [self] in
                remoteFailures.surveyed(subject, $0, by: port.node, now: host.now)
            }
        }
    }

    /// Asks all living nodes about a group's keyspace, or about the group if it has none.
    package func survey(_ group: GroupName, then: @escaping (MigrationSurvey) -> Void) {
        surveyCount += 1
        let peers: [PeerStatus] = host.peers
        let nodes: [NodeID] = [port.node] + peers.filter { $0.isAlive && !$0.hasLeft }.map(\.node)
        var found: MigrationSurvey = MigrationSurvey(
            members: [port.node] + peers.filter { !$0.hasLeft }.map(\.node))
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
        let slots: [GroupSlot] = host.inspect { engine in
            (keyspace.map { engine.candidates(for: $0.table) }
                ?? engine.slots(namedAfter: group.string)).filter { isMeant(engine.name(of: $0)) }
        }
        let holders: [NodeID] = host.inspect { engine in
            slots.flatMap { engine.status(of: $0).members.map(\.node) }
        }
        let replicas: [Replica] = slots.filter { slot in
            rounds.contains(host.inspect { $0.id(of: slot) })
        }.compactMap(replica)
            .sorted { $0.name < $1.name }
        return MigrationReport(
            steps: steps(of: keyspace?.migratingType ?? box?.traits.migrating),
            holders: Set(holders).sorted(),
            groups: replicas.filter(\.isLeader).compactMap { replica in
                guard let tracker = trackers[replica.id] else { return nil }
                let part: KeyPart? = part(of: replica)
                return MigrationReport.Group(
                    name: tracker.name.string, state: tracker.state, failure: tracker.failure,
                    rehearsedStep: tracker.rehearsedStep(for: part), target: tracker.target,
                    part: part.flatMap(ByteWriter.bytes(of:)))
            },
            unfinished: replicas.filter { trackers[$0.id]?.isFinished != true }.map(\.name.string))
    }
}
