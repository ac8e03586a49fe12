/// Runs some commands twice before they are proposed, and refuses those that aren't deterministic.
/// `GroupService` owns it, and a `TrialSchedule` picks the commands. Loop-confined.
///
/// A program may rely on the commands that it has sent before. So a trial runs only on a state that the command
/// could really meet: one that a linearizable read would see, with no earlier proposal of this adapter under way.
/// While a command waits for that, or for a worker, the group's later commands wait in line behind it.
/// See docs/decisions/0094-trials-of-commands.md.
final class CommandTrials {
    private final class Line {
        enum Stage { case draining, trying, over }

        let group: GroupContact
        let schedule: TrialSchedule
        /// Those of the first call.
        let commands: [[UInt8]]
        /// How often they are tried, if that is quick.
        let roundCount: Int
        /// The calls are proposed at this time, even if the trial isn't over.
        private(set) var end: Instant = .never
        private(set) var calls: [GroupCall] = []
        var stage: Stage = .draining

        init(_ group: GroupContact, _ schedule: TrialSchedule, commands: [[UInt8]], isFirst: Bool) {
            (self.group, self.schedule, self.commands) = (group, schedule, commands)
            // Two throws of a die agree too often.
            roundCount = isFirst ? 8 : 1
        }

        /// No call waits for more than a quarter of its time.
        func add(_ call: GroupCall, now: Instant) {
            calls.append(call)
            let share = Nanoseconds((call.attempt.deadline - now).rawValue / 4)
            end = min(end, now + min(share, CommandTrials.longestWait))
        }
    }

    private static let tickMilliseconds: UInt64 = 1
    private static let longestWait: Nanoseconds = .seconds(2)
    /// No further round of a trial begins after this time.
    private static let roundsTime: Nanoseconds = .milliseconds(20)
    /// With this many calls, a line doesn't wait any longer.
    private static let lineLimit: Int = 4_096

    private unowned let service: GroupService
    private let host: any CallHost
    /// By the type of the box, so that the tenants of a family share one.
    private var schedules: [ObjectIdentifier: TrialSchedule] = [:]  // ordered: looked up only
    // Exclusivity is unchecked, because accesses can't overlap and each command makes some.
    @exclusivity(unchecked) private var latest: (type: ObjectIdentifier, schedule: TrialSchedule)?
    @exclusivity(unchecked) private var lines: [GroupSlot: Line] = [:]  // ordered: sorted for use
    /// The call that is being proposed after its trial.
    @exclusivity(unchecked) private var released: ObjectIdentifier?
    private var timer: (any RepeatingTimer)?

    init(_ service: GroupService) { (self.service, host) = (service, service.host) }

    // MARK: Admitting

    /// Whether a command or a step may be proposed now. If not, it is refused, or proposed again later.
    func admits(_ call: GroupCall, _ group: GroupContact, _ slot: GroupSlot) -> Bool {
        guard let keyspace = service.keyspace(of: group), keyspace.hasTrials else { return true }
        if !lines.isEmpty, let line = lines[slot] {
            line.add(call, now: host.now)
            if line.calls.count >= Self.lineLimit { release(line, slot) }
            return false
        }
        var found: (schedule: TrialSchedule, need: TrialSchedule.Need)?
        call.visitCommands { command in
            guard let schedule = found?.schedule ?? schedule(of: keyspace, given: command) else {
                return
            }
            found = (schedule, max(found?.need ?? .none, schedule.need(of: command)))
        }
        guard let (schedule, need) = found else { return true }
        if need == .none, !schedule.wantsSample(now: host.now) { return true }
        return admits(call, group, slot, with: max(need, .ifQuiet), by: schedule)
    }

    /// False if the run's commands must be proposed one by one. No sample is worth that.
    func admits(run: CallRun, _ group: GroupContact, _ slot: GroupSlot) -> Bool {
        guard let keyspace = service.keyspace(of: group), keyspace.hasTrials else { return true }
        guard lines.isEmpty || lines[slot] == nil else { return false }
        var need: TrialSchedule.Need = .none
        func note(_ command: UnsafeRawBufferPointer) {
            need = max(need, schedule(of: keyspace, given: command)?.need(of: command) ?? .none)
        }
        let prefixSizeBytes: Int? = run.hasSteps ? keyspace.transactionPrefix.count : nil
        run.withCommands { entries in
            for (_, bytes) in entries {
                guard let prefixSizeBytes else {
                    note(bytes)
                    continue
                }
                TransactionCommand.visitCommands(
                    in: .init(rebasing: bytes[prefixSizeBytes...]), note)
            }
        }
        if case .refused = need { return false }
        return need == .none || !isWorthTrying(need, in: slot)
    }

    /// Nil as long as no command of the machine could be decoded.
    @inline(__always)
    private func schedule(of keyspace: HostedKeyspace, given command: UnsafeRawBufferPointer)
        -> TrialSchedule?
    {
        if let latest, latest.type == keyspace.boxType { return latest.schedule }
        guard
            let schedule = schedules[keyspace.boxType]
                ?? keyspace.describe(command: Array(command)).map({ .init(isEnum: $0.isEnum) })
        else { return nil }
        (schedules[keyspace.boxType], latest) = (schedule, (keyspace.boxType, schedule))
        return schedule
    }

    private func isWorthTrying(_ need: TrialSchedule.Need, in slot: GroupSlot) -> Bool {
        // Below that format, commands may use other keys than those that a trial lets them see.
        (need == .first || !service.times.hasProposals(in: slot)) && host.format >= .wholeCalls
    }

    @inline(never)
    private func admits(
        _ call: GroupCall, _ group: GroupContact, _ slot: GroupSlot, with need: TrialSchedule.Need,
        by schedule: TrialSchedule
    ) -> Bool {
        if case .refused(let reason) = need {
            // Each failure may start the caller's next call, so it must not happen on this stack.
            host.after(milliseconds: 0) {
                call.refused(KraftError(.badRequest, reason, group: group.name))
            }
            return false
        }
        guard released != ObjectIdentifier(call), isWorthTrying(need, in: slot) else { return true }
        var commands: [[UInt8]] = []
        call.visitCommands { commands.append(Array($0)) }
        schedule.begin(commands)
        let line = Line(group, schedule, commands: commands, isFirst: need == .first)
        line.add(call, now: host.now)
        lines[slot] = line
        advance(line, slot)
        if timer == nil, !lines.isEmpty {
            timer = host.every(milliseconds: Self.tickMilliseconds) { [weak self] in self?.tick() }
        }
        return false
    }

    // MARK: Waiting

    private func tick() {
        for (slot, line) in lines.sorted(by: { $0.key.rawValue < $1.key.rawValue }) {
            if host.now < line.end { advance(line, slot) } else { release(line, slot) }
        }
        if lines.isEmpty { timer.take()?.stop() }
    }

    /// Begins the trial once the earlier proposals have ended.
    private func advance(_ line: Line, _ slot: GroupSlot) {
        guard line.stage == .draining, !service.times.hasProposals(in: slot) else { return }
        guard canTry(line, slot) else { return release(line, slot) }
        line.stage = .trying
        // A leader needs the read too, because it may have been deposed.
        let read = ClosureCall { [self] outcome in
            if case .success = outcome { run(line, slot) } else { release(line, slot) }
        }
        read.attempt.contact = line.group
        host.read(
            slot, .linearizable, route: line.calls[0].attempt.epoch,
            token: service.token(for: read), deadline: line.end)
    }

    /// Whether the slot still has a replica of the line's group, with its state.
    private func canTry(_ line: Line, _ slot: GroupSlot) -> Bool {
        host.acceptsRequests && [.leader, .follower].contains(service.replica(of: line.group))
            && line.group.slot == slot.rawValue
            && host.openReplica(at: slot)?.box.readiness == .ready
    }

    /// Proposes the calls in their order. Each of the later ones may begin another line.
    private func release(_ line: Line, _ slot: GroupSlot) {
        guard line.stage != .over else { return }
        (line.stage, lines[slot]) = (.over, nil)
        for call in line.calls { (call.wrapped ?? call).trace.end(.apply) }
        released = ObjectIdentifier(line.calls[0])
        service.propose(line.calls[0])
        released = nil
        for call in line.calls.dropFirst() { service.propose(call) }
    }

    /// Removes and returns all waiting calls. None of them has had an effect.
    func removeAll() -> [GroupCall] {
        let all: [Line] = lines.sorted { $0.key.rawValue < $1.key.rawValue }.map(\.value)
        lines = [:]
        timer.take()?.stop()
        for line in all { line.stage = .over }
        return all.flatMap(\.calls)
    }

    // MARK: Trying

    private func run(_ line: Line, _ slot: GroupSlot) {
        let attempt: Attempt = line.calls[0].attempt
        guard line.stage == .trying, canTry(line, slot),
            host.inspect({ engine in
                engine.serves(attempt.epoch, slot)
                    && attempt.tag.map { engine.wouldExecute($0, in: slot) } ?? true
            }),
            let keyspace = service.keyspace(of: line.group),
            let box = host.openReplica(at: slot)?.box,
            let runner = host.trialRunner(for: slot)
        else { return release(line, slot) }

        var entry: [UInt8] = attempt.payload
        if case .transact = attempt.work { entry = keyspace.transactionPrefix + entry }
        let applied: LogIndex = host.inspect { $0.queriedIndex(of: slot) }
        let context = ApplyContext(index: applied.next, time: host.time(of: slot))
        let trial: @Sendable () -> (TrialFinding?, Nanoseconds) = {
            [host, entry, end = line.end, roundCount = line.roundCount] in
            let start: Instant = host.clock
            func rounds(_ count: Int) -> TrialFinding? {
                // A slow command needs its time for the run that counts.
                let finding: TrialFinding? = keyspace.trial(of: entry, in: box, at: context) {
                    host.clock + (host.clock - start) < end
                }
                guard finding == nil, count > 1, host.clock - start < Self.roundsTime else {
                    return finding
                }
                return TrialFinding.inOtherMemory { rounds(count - 1) }
            }
            return (runner { rounds(roundCount) }, host.clock - start)
        }
        func conclude(_ finding: TrialFinding?, after time: Nanoseconds) {
            line.schedule.end(line.commands, after: time, now: host.now)
            if let finding { refuse(line.commands[finding.position], finding, line, keyspace) }
        }
        guard box.anyWorker != nil else {
            let (finding, time): (TrialFinding?, Nanoseconds) = trial()
            conclude(finding, after: time)
            return release(line, slot)
        }
        host.offload(for: box, deadline: attempt.deadline, trial) { [self] result in
            if let (finding, time) = try? result.get() { conclude(finding, after: time) }
            release(line, slot)
        }
    }

    private func refuse(
        _ command: [UInt8], _ finding: TrialFinding, _ line: Line, _ keyspace: HostedKeyspace
    ) {
        let words: String = keyspace.describe(command: command)?.words ?? "the command"
        let reason: String = finding.reason(naming: words)
        line.schedule.refuse(kindOf: command, because: reason)
        (host as? any KeyspaceLog)?.warn(
            "this node refuses a kind of command: \(reason)", about: keyspace.table.name)
    }
}

extension GroupCall {
    /// Visits the commands of the program that this call proposes.
    @inline(__always)
    fileprivate func visitCommands(_ body: (UnsafeRawBufferPointer) -> Void) {
        attempt.payload.withUnsafeBytes { bytes in
            if case .transact = attempt.work {
                TransactionCommand.visitCommands(in: bytes, body)
            } else if !TransactionMark.begins(bytes) {
                body(bytes)
            }
        }
    }
}
