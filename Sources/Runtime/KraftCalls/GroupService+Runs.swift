/// Proposes a `CommandRun`, whose commands share one entry in the table of calls.
extension GroupService {
    /// The token of a run's command has the command's position plus one in the bits from here on.
    static var positionShift: UInt64 { Engine.runTokenShift }

    /// Whether the group is here, and nothing would hold the run's commands back.
    func admits(_ run: CommandRun) -> Bool {
        guard let group = run.attempt.contact, replica(of: group) != .absent,
            !gate.concerns(run, group)
        else { return false }
        let slot = GroupSlot(rawValue: group.slot)
        return migrator?.admitCommand(in: slot, until: run.attempt.deadline) ?? .propose == .propose
    }

    func propose(run: CommandRun) {
        guard let group = run.attempt.contact else { preconditionFailure("a call has a group") }
        let (slot, token) = (GroupSlot(rawValue: group.slot), token(for: run))
        times.proposed(run, to: slot)
        let meter: ReplicaMeter? =
            samplingMeters.isEmpty ? nil : host.openReplica(at: slot)?.box.existingMeter
        run.withCommands { commands in
            if let meter {
                for (_, bytes) in commands {
                    meter.sample {
                        keyspace(of: group)?.key(ofCommand: Array(bytes)).map { [$0] } ?? []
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
        let run: CommandRun = unsafeDowncast(call, to: CommandRun.self)
        if run.openCount == 1, take(token) != nil { times.ended(run, outcome) }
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
