import KraftDirectory

/// Gathers what a round passes to the node agent.
extension DirectoryRound {

    func observe(_ status: NodeStatus) async -> NodeAgent.Observation {
        var node = NodeAgent.Observation(
            node: status.node, address: kraft.address ?? "",
            datacenter: kraft.configuration.datacenter,
            hasRoom: status.disk == .sound && !status.isFenced,
            peers: status.peers, groups: [])
        kraft.agent.state.withLock { state in
            node.scope = state.nodeAgent.nextScope(at: kraft.agent.now)
            (node.serves, node.closed) = state.placed.takeChanges()
        }
        for adapter in kraft.adapters?.all ?? [] {
            node = await adapter.run { [node] in $0.addGroups(to: node) } ?? node
        }
        let leads: Bool = node.groups.contains { $0.name == .directory && $0.role == .leader }
        node.spareMemoryBytes = status.memory?.spareBytes
        // Rounded down to whole MiB, like the spare memory.
        node.spareDiskBytes = status.diskSpace.map { (Int64($0.spareBytes) >> 20) << 20 }
        for (id, info) in (leads ? status.peers : []).map({ ($0.node, $0.info) }) + [
            (status.node, status.info)
        ] {
            let datacenter = info.part("datacenter")
            node.contacts[id] = .init(
                http: info.part("http"),
                datacenter: datacenter.flatMap { ControlConfiguration.isDatacenter($0) ? $0 : nil })
        }
        kraft.control.writeRates.record(node)
        node.foundingCopies = kraft.configuration.foundingCopies
        if node.scope?.samplesLoad == true { await sampleBusyReplicas(among: node.groups) }
        await nameHotPartitions()
        let candidates = kraft.agent.state.withLock { $0.nodeAgent.splitCandidates(in: node) }
        for name in kraft.control.borders.review(candidates, on: kraft) {
            node.sizes[name]?.hasBorder = false
        }

        if let store = kraft.keyspaces.table(named: GroupName.defaultKeyspace.string) {
            if leads, kraft.agent.table.keyspace(.defaultKeyspace) == nil {
                await kraft.learnClaims()
                // A directory that was rebuilt without a table must list the groups that were split off elsewhere.
                if kraft.agent.table.isRebuilt {
                    await kraft.learnFromOthers(store, timeout: deadline.timeLeft)
                }
            }
            node.serves.append(GroupName.defaultKeyspace)
            node.router = store.router
        }
        return node
    }

    private func sampleBusyReplicas(among groups: [GroupStatus]) async {
        let busy: [(name: GroupName, rate: Double)]? = kraft.agent.state.withLock { state in
            let busy = state.nodeAgent.busyReplicas(among: groups)
            defer { state.samplesKeys = !busy.isEmpty }
            return state.samplesKeys || !busy.isEmpty ? busy : nil
        }
        if let busy { _ = await kraft.adapters?.run { $0.calls.sampleKeys(of: busy) } }
    }

    /// The directory's leader knows which groups have a hot spot, but only their replicas know its partition key.
    private func nameHotPartitions() async {
        let hot: [GroupName] = kraft.control.alerts.groups(with: .hotKey).compactMap {
            GroupName($0)
        }
        var alerts: [GroupAlert] = []
        for adapter in hot.isEmpty ? [] : kraft.adapters?.all ?? [] {
            let found: [GroupAlert]? = await adapter.run { adapter in
                hot.compactMap { name in
                    adapter.host.opened(name)?.box.existingMeter?.hottestPartition.map {
                        GroupAlert(.hotPartition, of: name, "most of its high load", in: $0)
                    }
                }
            }
            alerts += found ?? []
        }
        kraft.control.alerts.replace([.hotPartition], with: alerts, on: kraft)
    }
}

extension AdapterControl {
    /// Adds this adapter's groups that have changed, or that the observation's scope names.
    fileprivate func addGroups(to observation: NodeAgent.Observation) -> NodeAgent.Observation {
        var seen: NodeAgent.Observation = observation
        guard let changed = try? host.change({ engine, _ in engine.takeChangedGroups() }) else {
            return seen
        }
        seen.removed += changed.removed
        var slots: [GroupSlot] =
            changed.slots
            + host.inspect { engine in
                ((seen.scope?.groups ?? []) + changed.removed).compactMap { engine.slot(of: $0) }
            }
        var visited: Set<GroupSlot> = []
        while let slot = slots.popLast() {
            guard visited.insert(slot).inserted else { continue }
            let group: GroupStatus = host.inspect { $0.status(of: slot) }
            seen.groups.append(group)
            if let id = group.handsOver?.to, let receiver = host.inspect({ $0.slot(of: id) }) {
                slots.append(receiver)
            }
            guard let box = host.openReplica(at: slot)?.box else { continue }
            var counts = ServedCounts()
            counts.writes = host.inspect { $0.writesApplied(in: slot) }
            (counts.reads, counts.sampled, counts.hottest) = box.existingMeter?.counts ?? (0, 0, 0)
            seen.counts[group.name] = counts
            let created: PartitionKey = host.inspect { $0.firstPartitionKey(of: slot) }
            if created.isDeclared { seen.partitionKeys[group.name] = created }
            guard group.role == .leader, let size = stateSize(of: slot) else { continue }
            seen.sizes[group.name] = .init(
                keyCount: size.keyCount, byteCount: size.byteCount,
                isOnDisk: size.byteCount > 0 && size.memoryBytes == 0)
        }
        return seen
    }
}
