import KraftMultiRaft

/// Merges groups, and moves keys between them. In a cluster with a directory, only that orders it (`give`).
extension SplitHandler {
    /// The group takes over all keys of another one. Repeating the request changes nothing.
    func merge(
        _ receiver: GroupName, _ body: MergeBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        if let id = moves.running(body.other, into: receiver) {
            return .json(["plan": .string(id.description)], status: 202)
        }
        let move = try await begin(body.other, receiver, deadline: deadline) {
            claim throws(KraftError) in
            claim.part
        }
        return note(.merge, body.other, receiver, move)
    }

    /// The group gives a range of its keys to another one.
    func move(
        _ giver: GroupName, _ body: MoveBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let move = try await begin(giver, body.receiver, deadline: deadline) {
            claim throws(KraftError) in
            guard claim.part.placement == .key else {
                throw KraftError(
                    .conflict,
                    "the router spreads keys by their hash, so a group has no ranges of keys: "
                        + "split and merge groups instead", group: giver)
            }
            let (start, end) = (body.start?.bytes ?? [], body.end?.bytes)
            guard let range = KeyPart(.key, from: Array(start), to: end.map { Array($0) }) else {
                throw KraftError(.badRequest, "end: must be behind start", group: giver)
            }
            return claim.part.intersection(range)
        }
        return note(.move, giver, body.receiver, move)
    }

    /// For how long an order of the directory holds. Its leader gives it again while the plan is running, so
    /// keys stop moving soon after a plan was cancelled.
    private static let orderTime = Duration.seconds(10)

    /// Carries out what the directory's leader orders. A second order for the same keys does no harm.
    func give(
        _ giver: GroupName, _ body: GiveBody, deadline: ContinuousClock.Instant
    ) async throws(HTTPFault) -> HTTPAnswer {
        let move = try await begin(giver, body.receiver, deadline: deadline) {
            claim throws(KraftError) in
            guard let borders = body.borders else { return claim.part }
            guard let part = KeyPart(claim.part.placement, borders: borders) else {
                throw KraftError(.badRequest, "borders: not those of a part", group: giver)
            }
            return claim.part.intersection(part)
        }
        Task {
            try? await Task.sleep(for: SplitHandler.orderTime)
            move.cancel()
        }
        return .json(["group": .string(giver.string)], status: 202)
    }

    private func begin(
        _ giver: GroupName, _ receiver: GroupName, deadline: ContinuousClock.Instant,
        part: (Claim) throws(KraftError) -> KeyPart
    ) async throws(HTTPFault) -> KeyMove {
        var group = giver
        do throws(KraftError) {
            guard giver != receiver else {
                throw KraftError(
                    .conflict, "a group can't be merged with itself, or give itself keys",
                    group: giver)
            }
            let part = try part(try await claim(of: giver, deadline: deadline))
            group = receiver
            _ = try await claim(of: receiver, deadline: deadline)
            for name in [receiver, giver] {
                group = name
                try await waitUntilAccounted(name, deadline: deadline)
            }
            return try await manager.move(part, from: giver.string, to: receiver.string)
        } catch {
            throw await .ofGroup(error, group, isRouted: manager.isRouted(group), book)
        }
    }

    /// Remembers a move that this node carries out, and answers with its id.
    private func note(
        _ kind: MoveID.Kind, _ giver: GroupName, _ receiver: GroupName, _ move: KeyMove
    ) -> HTTPAnswer {
        let id = moves.add(kind, giver, receiver, manager.node, move)
        return .json(["plan": .string(id.description)], status: 202)
    }

    /// The group's leader knows already that it keeps track of its keys. This node may lag behind.
    private func waitUntilAccounted(
        _ name: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        while try await manager.status(of: name.string).owned == nil {
            guard deadline > .now else {
                throw KraftError(.unavailable, "this node lags behind", group: name)
            }
            try? await Task.sleep(for: .milliseconds(5))
        }
    }

    /// Only the node that continues a plan knows how far it is. If it has restarted since, nobody goes on.
    func plan(_ id: MoveID) async throws(HTTPFault) -> HTTPAnswer {
        if let move = moves.find(id) { return .json(PlanView(id, move.state).json) }
        guard id.node == manager.node else {
            var fault = HTTPFault(
                .unavailable,
                "node \(id.node) carries the plan out, and can't be asked now. If it is gone, "
                    + "order it again: what has moved stays moved")
            fault.elsewhere = .node(id.node)
            throw fault
        }
        guard moves.isFormer(id), let giver = try? await manager.status(of: id.giver.string) else {
            throw .notFound("no such plan, or it ended long ago")
        }
        if id.kind == .merge, giver.owned?.isEmpty ?? false {
            return .json(PlanView(id, .done).json)
        }
        let error = KraftError(
            .unavailable,
            "node \(id.node) carried the plan out, and has restarted since. Order it again: "
                + "what has moved stays moved")
        return .json(PlanView(id, .failed(error)).json)
    }
}

extension PlanView {
    init(_ id: MoveID, _ state: KeyMove.State) {
        (self.id, kind, group) = (id.description, id.kind.rawValue, id.giver)
        step = "handing_over"
        switch state {
        case .running(let percent, let waitsFor):
            (self.state, self.percent, self.waitsFor) = (.running, percent, waitsFor)
        case .done: (self.state, percent) = (.done, 100)
        case .failed(let error): (self.state, self.error) = (.failed, error.message)
        }
    }
}
