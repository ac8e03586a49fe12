import KraftDirectory
import KraftMultiRaft

/// Merges and moves that people order in a cluster with a directory. They are its plans, so they end
/// whichever node dies, and every node knows them.
extension DirectoryHandler {
    /// The group takes over all keys of another one. Repeating the request changes nothing.
    ///
    /// - `ask`: asks this node's own interface.
    func merge(
        _ receiver: GroupName, _ body: MergeBody, deadline: ContinuousClock.Instant,
        ask: DirectoryKeeper.Ask
    ) async throws(HTTPFault) -> HTTPAnswer {
        // Not `Goal.merge`, which removes the other group in the end. People know it by name.
        try await give(nil, of: body.other, to: receiver, deadline, ask)
    }

    /// The group gives a range of its keys to another one.
    func move(
        _ giver: GroupName, _ body: MoveBody, deadline: ContinuousClock.Instant,
        ask: DirectoryKeeper.Ask
    ) async throws(HTTPFault) -> HTTPAnswer {
        let (start, end) = (body.start?.bytes ?? [], body.end?.bytes)
        guard let range = KeyPart(.key, from: Array(start), to: end.map { Array($0) }) else {
            throw .badRequest("end: must be behind start")
        }
        return try await give(range, of: giver, to: body.receiver, deadline, ask)
    }

    /// - `part`: nil for all keys.
    private func give(
        _ part: KeyPart?, of giver: GroupName, to receiver: GroupName,
        _ deadline: ContinuousClock.Instant, _ ask: DirectoryKeeper.Ask
    ) async throws(HTTPFault) -> HTTPAnswer {
        guard giver != receiver else {
            throw .inGroup(
                giver, .conflict, "a group can't be merged with itself, or give itself keys")
        }
        let table = try await table(listing: [giver, receiver], deadline, ask)
        guard let owned = table.group(giver)?.part, table.group(receiver)?.part != nil else {
            throw .inGroup(giver, .conflict, "only groups of a keyspace give and take keys")
        }
        let part = part ?? KeyPart(allOf: owned.placement)
        guard part.placement == owned.placement else {
            throw .inGroup(
                giver, .conflict,
                "the router spreads keys by their hash, so a group has no ranges of keys: "
                    + "split and merge groups instead")
        }
        guard !part.isDisjoint(with: owned) else {
            throw .inGroup(
                giver, .conflict, "the group owns none of these keys: they may have moved already")
        }
        return try await begin(.move(part, from: giver, to: receiver), deadline)
    }

    /// The directory's table, once it lists these groups. It takes a moment after they were split off, or after
    /// the cluster has begun.
    private func table(
        listing groups: [GroupName], _ deadline: ContinuousClock.Instant,
        _ ask: DirectoryKeeper.Ask
    ) async throws(HTTPFault) -> DirectoryTable {
        while true {
            let table = try await read(deadline).table
            guard let missing = groups.first(where: { table.group($0) == nil }) else {
                return table
            }
            if await isUnknown(missing, deadline, ask) {
                throw .inGroup(missing, .notFound, "there is no group \(missing)")
            }
            guard deadline - .now > DirectoryHandler.pause * 2 else {
                throw .inGroup(
                    missing, .unavailable, "the directory doesn't list the group yet")
            }
            try? await Task.sleep(for: DirectoryHandler.pause)
        }
    }

    /// Whether no node has a group of this name.
    private func isUnknown(
        _ name: GroupName, _ deadline: ContinuousClock.Instant, _ ask: DirectoryKeeper.Ask
    ) async -> Bool {
        do throws(HTTPFault) {
            return try await ask("GET", DirectoryHandler.path(name), nil, deadline).status == 404
        } catch {
            return error.status == 404
        }
    }
}
