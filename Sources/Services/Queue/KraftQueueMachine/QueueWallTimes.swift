// A job's times are on its group's clock, which may be ahead of the wall clocks by `lead`
// milliseconds. Commands and replies have the times of the wall clocks.

extension QueueCommand {
    /// Without this, a dead letter would lose `lead` of its retention when it arrives.
    func onGroupClock(lead: UInt64) -> QueueCommand {
        guard lead > 0 else { return self }
        func convert(_ job: NewJob) -> NewJob {
            var job: NewJob = job
            job.enqueuedAt = job.enqueuedAt.map { min($0, .max - lead) + lead }
            return job
        }
        var command: QueueCommand = self
        switch action {
        case .enqueue(let jobs, let creates):
            command.action = .enqueue(jobs.map(convert), creates: creates)
        case .arrive(let number, let jobs): command.action = .arrive(number, jobs.map(convert))
        default: break
        }
        return command
    }
}

extension QueueReply {
    func onWallClock(lead: UInt64) -> QueueReply {
        guard lead > 0, case .leased(var deliveries, let summary) = self else { return self }
        for index in deliveries.indices {
            deliveries[index].job.enqueuedAt -= min(lead, deliveries[index].job.enqueuedAt)
            deliveries[index].job.due -= min(lead, deliveries[index].job.due)
        }
        return .leased(deliveries, summary)
    }
}
