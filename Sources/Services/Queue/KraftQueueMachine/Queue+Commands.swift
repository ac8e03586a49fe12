extension Queue {
    /// Applies a command that is about this queue as a whole, and doesn't delete it.
    /// - `wall`: the time of the wall clocks, for times that are only shown to clients.
    mutating func apply(_ command: QueueCommand, at now: UInt64, wall: UInt64) -> QueueReply {
        let options: QueueOptions? = command.options
        adoptRules(of: options, at: now)
        switch command.action {
        case .enqueue(let jobs, let creates):
            let expectsFIFO: Bool = options?.expectsFIFO == true
            guard head.settings.isFIFO || !expectsFIFO else { return .refused(.unfit) }
            let reply: QueueReply = enqueue(jobs, isAtomic: creates || expectsFIFO, at: now)
            guard case .enqueued(let admissions) = reply, let request = options?.lease else {
                return reply
            }
            let leased: [Delivery] = lease(request, attempt: options?.attempt, at: now, wall: wall)
            var rest: QueueSummary = summary
            rest.admissions = admissions
            return .leased(leased, rest)
        case .lease(let request):
            let leased: [Delivery] = lease(request, attempt: options?.attempt, at: now, wall: wall)
            return .leased(leased, summary)
        case .settle(let settlements, let isAtomic):
            if isAtomic, case let outcomes = settlements.map({ outcome(of: $0, options) }),
                outcomes.contains(where: { $0 != .done })
            {
                return .settled(outcomes)
            }
            return .settled(settlements.map { settle($0, options, at: now) })
        case .configure(let settings, let version):
            guard head.version == version else { return .refused(.changed) }
            configure(settings, at: now, wall: wall)
            return .done
        case .purge:
            purge()
            return .done
        case .redrive(let last):
            if let order = options?.order { return obey(order, at: now, wall: wall) }
            return .moved(redrive(upTo: last, at: now).count)
        case .delete, .arrive, .depart, .stay: preconditionFailure("the shard applies this command")
        }
    }
}
