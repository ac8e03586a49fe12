/// The runs that are being filled with steps. Each is also the `waitingRun` of its group's contact.
struct WaitingRuns {
    /// May have runs that have started meanwhile.
    fileprivate var all: [StepRun] = []
    fileprivate var isStartScheduled: Bool = false
    fileprivate var isTimerSet: Bool = false
}

/// Gathers the steps of transactions into a `StepRun` for each group.
///
/// A step for which a caller waits leaves before the engine's next round. Any other step waits for such a one to the
/// same leader, whose sync it then shares, but only for a few milliseconds. No later call to the group that could
/// meet a step's locks overtakes it.
extension Caller {
    private static let companyPause: Duration = .milliseconds(1)

    /// Adds a step to its group's run. Returns false, having done nothing, if the step must go alone.
    func join(
        _ command: TransactionCommand, to route: Route, of span: KeyspaceSpan, isUrgent: Bool,
        for owner: TransactionRun? = nil, number: Int = 0
    ) -> Bool {
        let lane: Lane = span.lane(of: route.group)
        let contact: GroupContact = lane.contact(route.group)
        if let run = contact.waitingRun, run.route.epoch != route.epoch || run.isFull { start(run) }
        guard let run = contact.waitingRun ?? makeRun(to: contact, route, in: lane) else {
            return false
        }
        run.add(span.command(command, for: lane), for: owner, number: number)
        if isUrgent, !run.isUrgent {
            run.isUrgent = true
            scheduleStart()
        } else if !run.isUrgent, !waitingRuns.isTimerSet {
            run.isOverdue = true
            setTimer()
        }
        return true
    }

    private func makeRun(to contact: GroupContact, _ route: Route, in lane: Lane) -> StepRun? {
        guard contact.isTracking, route.epoch > Epoch(0),
            let prefix = network.prefix(ofStepsTo: contact)
        else { return nil }
        let run = StepRun(to: contact, route, in: lane, prefix: prefix, by: self)
        contact.waitingRun = run
        waitingRuns.all.append(run)
        return run
    }

    /// Starts the run that waits for this group, unless the call is a query about other keys.
    @inline(__always)
    func startRun(of contact: GroupContact, before call: GroupCall) {
        guard let run = contact.waitingRun else { return }
        if call.attempt.hasEffect || run.concerns(call.progress.key) { start(run) }
    }

    /// Sends the steps that wait for company. A node that shuts down calls this while it still takes requests.
    package func startWaitingRuns() { startRuns { _ in true } }

    private func start(_ run: StepRun) {
        run.attempt.contact?.waitingRun = nil
        run.start()
    }

    private func scheduleStart() {
        guard !waitingRuns.isStartScheduled else { return }
        waitingRuns.isStartScheduled = true
        network.beforeNextRound { [self] in
            waitingRuns.isStartScheduled = false
            var leaders: [NodeID?] = []
            for run in waitingRuns.all where run.isUrgent && !leaders.contains(run.leader) {
                leaders.append(run.leader)
            }
            startRuns { leaders.contains($0.leader) }
        }
    }

    private func setTimer() {
        waitingRuns.isTimerSet = true
        network.after(Self.companyPause) { [self] in
            waitingRuns.isTimerSet = false
            startRuns { $0.isOverdue }
            for run in waitingRuns.all { run.isOverdue = true }
            if !waitingRuns.all.isEmpty, !waitingRuns.isTimerSet { setTimer() }
        }
    }

    private func startRuns(where isDue: (StepRun) -> Bool) {
        func isWaiting(_ run: StepRun) -> Bool { run.attempt.contact?.waitingRun === run }
        for index in waitingRuns.all.indices {
            let run: StepRun = waitingRuns.all[index]
            if isWaiting(run), isDue(run) { start(run) }
        }
        waitingRuns.all.removeAll { !isWaiting($0) }
    }
}
