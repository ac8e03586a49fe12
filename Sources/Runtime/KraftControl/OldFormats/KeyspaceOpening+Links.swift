/// Refuses a program without a partition key if its stored state has linked keys.
///
/// Its commands would work until the cluster's format rises, and be refused from then on, when the earlier
/// program can't come back. So the node keeps its folder in its format until it has seen all that its groups
/// have committed.
extension KeyspaceOpening {
    /// How long a node keeps its format for groups that don't answer.
    private static let linkCheckTime: Duration = .seconds(600)

    /// Call it before the keyspace's groups are opened. Returns whether `checkLinks` must follow.
    func holdFormat(for traits: MachineTraits) async -> Bool {
        let name: String = origin.table.name
        guard await adapter.inspect({ $0.format < .wholeCalls }) == true else { return false }
        let isHeld: Bool =
            traits.partitionKey.isDeclared ? false : await kraft.holdsGroups(of: origin.table)
        try? await adapter.change { engine, _ in
            if isHeld { engine.holdFormat(for: name) } else { engine.releaseFormat(for: name) }
        }
        return isHeld
    }

    /// Closes the keyspace and throws `configuration` if one of its groups here has linked keys. Groups
    /// without a majority are checked in the background, and close the keyspace then.
    func checkLinks(of keyspace: Registration) async throws(KraftError) {
        let silent: [GroupName] = try await checkLinks(in: keyspace.heldGroups, of: keyspace.table)
        guard !silent.isEmpty else { return }
        Environment.spawn {
            var silent: [GroupName] = silent
            let end: ContinuousClock.Instant = Environment.now + Self.linkCheckTime
            while !silent.isEmpty, kraft.adapters != nil, !keyspace.table.isClosed,
                Environment.now < end
            {
                try? await Environment.sleep(for: .milliseconds(500))
                do throws(KraftError) {
                    silent = try await checkLinks(in: silent, of: keyspace.table)
                } catch {
                    return kraft.logger.error(
                        "the keyspace is closed",
                        metadata: [
                            "keyspace": "\(keyspace.table.name)", "reason": "\(error.message)",
                        ])
                }
            }
            await releaseFormat()
        }
    }

    /// Returns the groups that haven't answered. Without any, the format may rise.
    private func checkLinks(in groups: [GroupName], of table: KeyspaceTable)
        async throws(KraftError) -> [GroupName]
    {
        let found: [(group: GroupName, keys: [String]?, isSilent: Bool)] = await groups.mapAtOnce {
            group in
            let hasAnswered: Bool =
                (try? await kraft.catchUp(with: group, timeout: kraft.configuration.requestTimeout))
                != nil
            let keys: [String]? = try? await adapter.withMachine(of: group) {
                $0.audited?.linkedKeys
            }
            return (group, keys, !hasAnswered && kraft.opened(group) != nil)
        }
        guard let (group, keys, _) = found.first(where: { $0.keys != nil }), let keys else {
            let silent: [GroupName] = found.filter(\.isSilent).map(\.group)
            if silent.isEmpty { await releaseFormat() }
            return silent
        }
        let error = KraftError(
            .configuration,
            "calls of the keyspace \(table.name) have used \(keys.isEmpty ? "several keys" : keys.joined(separator: " and ")) "
                + "together, but this program declares no partition key, so such calls would be refused. Add "
                + "`static let partitionKey = PartitionKey.wholeKeyspace` to the machine, or a finer partition key, "
                + "or start the earlier program: see docs/guides/choosing-keys.md#declaring-a-partition-key-later",
            group: group)
        throw await close(table, with: error)
    }

    private func releaseFormat() async {
        try? await adapter.change { [name = origin.table.name] engine, _ in
            engine.releaseFormat(for: name)
        }
    }
}
