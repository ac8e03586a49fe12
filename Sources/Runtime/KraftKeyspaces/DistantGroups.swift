/// The groups of a keyspace on other nodes. Requests are encoded, and go to a node that has the group.
package struct DistantGroups<Schema: KeyspaceSchema>: GroupAccess {
    package typealias Command = Schema.Command
    package typealias Reply = Schema.Reply
    package typealias Query = Schema.Query
    package typealias Answer = Schema.Answer

    private let table: KeyspaceTable
    package let transport: any KeyspaceTransport

    package init(_ table: KeyspaceTable, _ transport: any KeyspaceTransport) {
        (self.table, self.transport) = (table, transport)
    }

    package func track(
        _ group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [Claim] {
        let claims = try await ask(group, .track, deadline: deadline)
        return claims.withUnsafeBytes { [Claim](bytes: $0) }
    }

    package func sessionBirth(
        for group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> GroupTime? {
        let bytes: [UInt8]
        do throws(KraftError) {
            bytes = try await ask(group, .open(session: 0), deadline: deadline)
        } catch {
            guard error.code == .badRequest else { throw error }
            return nil
        }
        return bytes.withUnsafeBytes { bytes -> GroupTime? in
            var reader = ByteReader(bytes)
            guard let milliseconds = try? reader.read(UInt64.self) else { return nil }
            let birth = GroupTime(milliseconds: milliseconds)
            return birth < SessionTag.birthLimit ? birth : nil
        }
    }

    package func openSession(
        _ session: SessionID, in group: GroupName, deadline: ContinuousClock.Instant
    ) async throws(KraftError) {
        _ = try await ask(group, .open(session: session.rawValue), deadline: deadline)
    }

    package func propose(
        _ command: Schema.Command, _ tag: SessionTag, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Schema.Reply {
        var writer = ByteWriter()
        command.encode(into: &writer)
        let bytes = try await askOnce(
            route.group,
            .propose(
                command: writer.bytes, session: tag.session.rawValue, sequence: tag.sequence,
                epoch: route.epoch.rawValue), deadline: deadline)
        guard !bytes.withUnsafeBytes({ TransactionMark.begins($0) }) else {
            throw .locked(route.group)
        }
        return try reply(bytes, of: route.group)
    }

    private func reply<Reply: BinaryCodable>(
        _ bytes: [UInt8], of group: GroupName
    ) throws(KraftError) -> Reply {
        let reply = bytes.withUnsafeBytes { bytes -> Reply? in
            var reader = ByteReader(bytes)
            reader.content = .reply
            return try? Reply(from: &reader)
        }
        guard let reply else {
            throw KraftError(.outcomeUnknown, "applied, but its reply can't be read", group: group)
        }
        return reply
    }

    package func transact(
        _ command: TransactionCommand, in session: SessionTag?, to route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> TransactionReply {
        var writer = ByteWriter()
        command.encode(into: &writer)
        let work = KeyspaceRequest.Work.transact(
            command: writer.bytes, session: session?.session.rawValue ?? 0,
            sequence: session?.sequence ?? 0, epoch: route.epoch.rawValue)
        guard session == nil else {
            return try reply(
                try await askOnce(route.group, work, deadline: deadline), of: route.group)
        }
        return try reply(
            try await find(route.group, work, deadline, isRepeated: false), of: route.group)
    }

    package func read(
        _ query: Schema.Query, _ consistency: ReadConsistency, of route: Route,
        deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Schema.Answer {
        guard let bytes = ByteWriter.bytes(of: query),
            Schema.Answer.self is any BinaryCodable.Type
        else {
            throw KraftError(
                .badRequest,
                "the group isn't here, and others can be asked only if the keyspace's Query and "
                    + "Answer are BinaryCodable", group: route.group)
        }
        let found = try await ask(
            route.group,
            .read(
                query: bytes, freshness: consistency.forOthers, epoch: route.epoch.rawValue),
            deadline: deadline)
        guard let answer = ByteReader.value(Schema.Answer.self, of: found, as: .reply) else {
            throw KraftError(
                .badRequest, "the answer of another node can't be read", group: route.group)
        }
        return answer
    }

    package func refresh() async throws(KraftError) {
        let group = try GroupName(checking: "\(table.name).1")
        let answers = await transport.nodes().mapAtOnce { node in
            try? await self.ask(node, group, .claims, timeout: .milliseconds(500))
        }
        for case let answer? in answers {
            try table.learn(answer.bytes.withUnsafeBytes { [Claim](bytes: $0) })
        }
    }

    // MARK: Asking

    /// For requests without an effect that matters. Asks one node after the other until one has the group.
    private func ask(
        _ group: GroupName, _ work: KeyspaceRequest.Work, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        do throws(KraftError) {
            return try await find(group, work, deadline, isRepeated: true)
        } catch {
            throw error.knownToHaveNoEffect
        }
    }

    /// Asks again while the outcome is unknown. Only for what takes effect once however often it is asked.
    private func askOnce(
        _ group: GroupName, _ work: KeyspaceRequest.Work, deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [UInt8] {
        var retries = SessionRetries(group: group)
        while true {
            do throws(KraftError) {
                return try await find(group, work, deadline, isRepeated: true)
            } catch {
                let isOver = Task.isCancelled || transport.end != nil
                let rest = isOver ? .zero : deadline.timeLeft
                let pause = try retries.pause(after: error, rest: rest)
                try? await Task.sleep(for: pause)
            }
        }
    }

    /// - `isRepeated`: whether the caller asks again after `unavailable`. Then no node may take all the time.
    private func find(
        _ group: GroupName, _ work: KeyspaceRequest.Work, _ deadline: ContinuousClock.Instant,
        isRepeated: Bool
    ) async throws(KraftError) -> [UInt8] {
        let last = table.holder(of: group)
        if let last, last.isServing,
            let bytes = try await take(last.node, group, work, deadline, isRepeated)
        {
            return bytes
        }
        let nodes = await transport.nodes()
        // The one that has failed comes last.
        let start = last.flatMap { nodes.firstIndex(of: $0.node) }.map { $0 + 1 } ?? 0
        for node in nodes[start...] + nodes[..<start] {
            if let bytes = try await take(node, group, work, deadline, isRepeated) { return bytes }
        }
        throw KraftError(.unavailable, "no reachable node has the group", group: group)
    }

    private func take(
        _ node: NodeID, _ group: GroupName, _ work: KeyspaceRequest.Work,
        _ deadline: ContinuousClock.Instant, _ isRepeated: Bool
    ) async throws(KraftError) -> [UInt8]? {
        let rest = deadline.timeLeft
        // A node that has lost the others keeps requests until their time is up.
        let time = isRepeated ? min(rest, max(.seconds(1), rest / 4)) : rest
        do throws(KraftError) {
            guard let answer = try await ask(node, group, work, timeout: time) else { return nil }
            // Any node that has the group would do, but the leader needs nobody else.
            table.setHolder(of: group, answer.leader ?? node)
            return answer.bytes
        } catch {
            if error.code == .unavailable || error.code == .outcomeUnknown {
                table.holderFailed(group, node)
            }
            throw error
        }
    }

    /// Nil if the node doesn't have the group or can't be reached. Then it has done nothing.
    private func ask(
        _ node: NodeID, _ group: GroupName, _ work: KeyspaceRequest.Work, timeout: Duration
    ) async throws(KraftError) -> (bytes: [UInt8], leader: NodeID?)? {
        do throws(KraftError) {
            let request = KeyspaceRequest(group, work, timeout: timeout)
            let answer = try await transport.ask(node, request)
            return (try answer.content.get(group), answer.leader)
        } catch {
            // Nodes of format 3 refuse a route by their table, which says nothing about earlier attempts.
            if error.code == .staleRoute, error.message == KeyspaceTable.foreignKeys {
                throw KraftError(.unavailable, error.message, group: group)
            }
            guard error.code == .notFound else { throw error }
            return nil
        }
    }
}
