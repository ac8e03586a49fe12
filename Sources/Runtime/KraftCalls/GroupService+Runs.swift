/// Proposes a `CallRun`, whose commands share one entry in the table of calls.
extension GroupService {
    /// The token of a run's command has the command's position plus one in the bits from here on.
    static var positionShift: UInt64 { Engine.runTokenShift }

    /// Nil unless the group is here, and `propose` would find nothing to refuse in any step.
    func prefix(ofStepsTo group: GroupContact) -> [UInt8]? {
        guard host.acceptsRequests, replica(of: group) != .absent,
            let box = host.openReplica(at: GroupSlot(rawValue: group.slot))?.box,
            box.traits.kind != .onDisk || box.traits.isRelational
        else { return nil }
        return keyspace(of: group)?.transactionPrefix
    }

    /// Whether the group is here, and nothing would hold the run's commands back.
    func admits(_ run: CallRun) -> Bool {
        guard let group = run.attempt.contact, replica(of: group) != .absent,
            run.hasSteps || !gate.concerns(run, group)
        else { return false }
        let slot = GroupSlot(rawValue: group.slot)
        return migrator?.admitCommand(in: slot, until: run.attempt.deadline) ?? .propose == .propose
            && trials.admits(run: run, group, slot)
    }

    func propose(run: CallRun) {
        guard let group = run.attempt.contact else { preconditionFailure("a call has a group") }
        let (slot, token) = (GroupSlot(rawValue: group.slot), token(for: run))
        times.proposed(run, to: slot)
        let meter: ReplicaMeter? =
            samplingMeters.isEmpty ? nil : host.openReplica(at: slot)?.box.existingMeter
        run.withCommands { commands in
            if let meter {
                for (_, bytes) in commands {
                    meter.sample {
                        guard let keyspace = keyspace(of: group) else { return [] }
                        return run.hasSteps
                            ? keys(ofStep: Array(bytes.dropFirst(keyspace.transactionPrefix.count)))
                            : keyspace.key(ofCommand: Array(bytes)).map { [$0] } ?? []
                    }
                }
            }
            host.propose(
                slot, run: commands, route: run.attempt.epoch,
                token: token | 1 << GroupService.positionShift, deadline: run.attempt.deadline)
        }
    }

    func completed(
        inRun token: RequestToken, _ outcome: Completion.Outcome, reply: UnsafeRawBufferPointer
    ) {
        let (number, token) = token.quotientAndRemainder(
            dividingBy: 1 << GroupService.positionShift)
        guard let call = call(for: token) else { return }
        // Only `propose(run:)` makes such tokens.
        let run: CallRun = unsafeDowncast(call, to: CallRun.self)
        if run.openCount == 1 { _ = take(token) }
        // Each transaction needs the phases when its own step ends.
        if run.hasSteps ? run.trace.slot != nil : run.openCount == 1 { times.ended(run, outcome) }
        guard case .done(let index, _, _) = outcome else {
            return run.refused(Int(number) - 1, error(of: run, outcome)) { call in
                // The run learns its phases only at its end.
                guard let slot = run.trace.slot else { return }
                times.proposed(call, to: GroupSlot(rawValue: slot))
                times.ended(call, outcome)
            }
        }
        run.answered(Int(number) - 1, reply, at: index)
    }
}

extension CallRun {
    var hasSteps: Bool { if case .transact = attempt.work { true } else { false } }
}
