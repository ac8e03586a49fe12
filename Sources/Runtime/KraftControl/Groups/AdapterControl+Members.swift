/// Passes changes of a group's members, and of the roster, to the engine.
extension AdapterControl {
    /// How many changes `begunChanges` remembers.
    private static let begunLimit: Int = 1_024

    /// Begins a change of a group's members.
    func change(_ change: MembershipChange, of name: GroupName, timeout: Duration)
        async throws(KraftError) -> ChangeID
    {
        try await request(about: name) { [self] token throws(KraftError) in
            try submit(token, to: name, timeout: timeout) {
                $0.changeMembers($1.slot, change, token: token, deadline: $1.deadline, now: $1.now)
            }
        } finish: { [self] outcome, reply throws(KraftError) in
            if let error = host.inspect({ $0.error(outcome, of: change, in: name) }) { throw error }
            let position: EntryPosition? = reply.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                guard let term = try? reader.read(UInt64.self),
                    let index = try? reader.read(UInt64.self)
                else { return nil }
                return EntryPosition(index: LogIndex(index), term: Term(term))
            }
            guard let position else { preconditionFailure("a change began without an id") }
            let id = ChangeID(group: name, position: position)
            begunChanges = begunChanges.suffix(AdapterControl.begunLimit - 1) + [id]
            return id
        }
    }

    /// The changes that were begun through this node, then others known to the replicas here.
    var changes: [ChangeStatus] {
        host.inspect { engine in
            var ids = begunChanges
            for group in engine.groupStatuses {
                for position in [group.finishedChange?.change, group.change].compactMap({ $0 }) {
                    let id = ChangeID(group: group.name, position: position)
                    if !ids.contains(id) { ids.append(id) }
                }
            }
            return ids.compactMap { engine.status(of: $0) }
        }
    }

    func changeRoster(
        _ body: @escaping @Sendable (inout Engine, RequestToken, Instant) throws(KraftError) -> Void
    ) async throws(KraftError) {
        try await request(about: nil) { [host] token throws(KraftError) in
            try host.change { engine, now throws(KraftError) in try body(&engine, token, now) }
        }
    }
}

extension Engine {
    /// The status of a change; nil if this node knows nothing about it.
    func status(of change: ChangeID) -> ChangeStatus? {
        guard let slot = self.slot(of: change.group) else {
            return self.state(of: change.position, inFormer: change.group).map {
                ChangeStatus(id: change, state: $0, group: nil)
            }
        }
        let group = self.status(of: slot)
        var status = ChangeStatus(
            id: change, state: state(of: change.position, in: slot), group: group)
        if status.state == .running {
            status.waitsFor = awaited(by: change.position, in: slot)
            let sent = group.replicas.filter { $0.kind == .learner }.compactMap(\.snapshot)
            if !sent.isEmpty {
                status.moved = MovedBytes(
                    sent.reduce(0) { $0 + $1.count }, of: sent.reduce(0) { $0 + $1.total })
            }
        }
        return status
    }

    /// Nil if the change has begun.
    fileprivate func error(
        _ outcome: Completion.Outcome, of change: MembershipChange, in name: GroupName
    ) -> KraftError? {
        let slot: GroupSlot? = outcome.mayBeHindered ? slot(of: name) : nil
        if case .refused(.conflict, _) = outcome, let slot,
            let rejection = rejection(to: change, in: slot)
        {
            return KraftError(.conflict, rejection, group: name)
        }
        return KraftError(
            outcome, group: name, blockingReason: slot.flatMap { reasonBlockingChange(of: $0) })
    }
}
