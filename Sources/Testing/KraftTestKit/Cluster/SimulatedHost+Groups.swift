import KraftControl
import KraftDirectory

/// Opens and removes the replicas of a simulated process, as `NodeDriver` does in a real node.
extension SimulatedHost: AdapterHost {
    var nodeMetrics: NodeMetrics { inspect { $0.nodeMetrics } }
    var memoryStatus: MemoryStatus? { nil }
    var dialFailures: [DialFailure] { [] }
    var fenceReason: String? { nil }
    var stuckWorkers: [StuckWorker] { [] }

    func change<Value>(_ body: (inout Engine, Instant) throws(KraftError) -> Value)
        throws(KraftError) -> Value
    {
        let result: Result<Value, KraftError>? = changeIfRunning { engine, now in
            do throws(KraftError) { return .success(try body(&engine, now)) } catch {
                return .failure(error)
            }
        }
        return try (result ?? .failure(.notRunning())).get()
    }

    func opened(_ group: GroupName) -> OpenedGroup? {
        guard let slot = inspect({ $0.slot(of: group) }), let box = openReplica(at: slot)?.box
        else { return nil }
        return OpenedGroup(name: group, id: inspect { $0.id(of: slot) }, slot: slot, box: box)
    }

    func stateSize(of slot: GroupSlot) -> StateSize? {
        openReplica(at: slot).flatMap { $0.box.readiness == .ready ? $0.box.measure() : nil }
    }

    /// The simulated driver keeps no errors, so a spare machine reads the snapshot again.
    func snapshotRefusal(of slot: GroupSlot) -> SnapshotRefusal? {
        guard let file = inspect({ $0.unrestoredSnapshot(of: slot) }).flatMap(node.disk.snapshot)
        else { return nil }
        var (scan, packed) = (SnapshotScan(), ByteWriter())
        try? file.bytes.withUnsafeBytes { bytes in
            try scan.receive(bytes) {
                if case .piece(let piece) = $0 { packed.writeBlob(Array(piece)) }
            }
        }
        return machines.firstBox(for: inspect { $0.name(of: slot) })?.refusal(
            ofPacked: packed.bytes)
    }

    func recall(only slots: [GroupSlot]?) -> (
        problems: ProblemWatch, history: [NodeBulletin.Sample], events: [NodeBulletin.Event]
    ) {
        let now: Instant = now
        inspect { problems.look(at: $0, only: slots, now: now) }
        return (problems, [], [])
    }

    /// Begins to open or create a group, unless it has a replica already.
    @discardableResult
    func open(_ name: GroupName, _ voters: [NodeID], _ options: GroupOptions, _ box: MachineBox)
        throws(KraftError) -> Replica<AnyMachine>
    {
        guard acceptsRequests else { throw .notRunning(name) }
        let group: Int = simulation.allow(name)
        if let replica = node.replica(of: group), inspect({ $0.slot(of: name) }) == replica.slot {
            return replica
        }
        let replica: Replica<AnyMachine> = try simulation.open(
            group, voters: voters, AnyMachine(box), on: node)
        if simulation.wishes[group].voters.isEmpty { simulation.wishes[group].voters = voters }
        changeIfRunning { engine, _ in options.apply(to: replica.slot, in: &engine) }
        markUnswept(replica.slot)
        if box.traits.migrating != nil { migrator?.watch(inspect { $0.id(of: replica.slot) }) }
        return replica
    }

    /// Opens the replica of a group that has added this node, if a provider knows the group.
    func openInvited(_ name: GroupName) {
        guard let box = machines.firstBox(for: name) else { return }
        _ = try? open(name, [], machines.options(for: name), box)
    }

    func remove(_ slot: GroupSlot, isReplaced: Bool, token: RequestToken) throws(KraftError) {
        let (name, id): (GroupName, GroupID) = inspect { ($0.name(of: slot), $0.id(of: slot)) }
        if let replica = node.replica(at: slot) {
            guard replica.isOpen else { throw .noSuchGroup(name) }
            node.forget(replica)
        }
        simulation.note("node \(node.id) removes \(name)")
        simulation.oracles.durability.remove(simulation.oracles.track(of: id))
        changeIfRunning { $0.removeGroup(slot, isReplaced: isReplaced, token: token, now: $1) }
    }
}
