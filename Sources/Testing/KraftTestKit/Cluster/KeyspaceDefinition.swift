import KraftControl

/// A keyspace that the program of each simulated node opens at each start.
package struct KeyspaceDefinition: Sendable {
    let name: String
    /// Makes the routing table with which a process or a client begins.
    let makeTable: @Sendable (_ owner: any AnyObject & Sendable) -> KeyspaceTable
    let open: @Sendable (SimulatedProcess, KeyspaceTable) async throws(KraftError) -> Void
    /// The type of the state machine.
    package let machine: Any.Type
    /// Says what a group's state machine has done that a split or a restart can't keep.
    private(set) var findMistake: @Sendable (MachineBox) -> String? = { _ in nil }

    /// Defines a keyspace whose machine is wrapped to support transactions.
    ///
    /// - Throws: `badRequest` for an illegal name or impossible borders.
    package init<Machine: KeyedStateMachine & Sendable>(
        _ name: String, _ division: KeyspaceRouting, settings: KeyspaceSettings = .init(),
        _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) {
        let division: KeyspaceRouting = try division.declared(by: Machine.self)
        let table = try KeyspaceTable(name, routing: division, function: .of(Machine.self))
        (self.name, machine) = (name, Machine.self)
        makeTable = {
            KeyspaceTable(
                name, first: table.first, division: division, lockedReply: table.lockedReply,
                owner: $0)
        }
        open = { process, table throws(KraftError) in
            _ = try await process.open(table, settings: settings, make) {
                KeyedKeyspace<Machine>($0, adapterIndex: $1, attachment: $2)
            }
        }
        findMistake = { box in
            let held = (box as? TypedMachineBox<TransactionalMachine<Machine>>)?.frozen
            guard let held, let machine = Machine.traits.records?.recast(held.machine) else {
                return nil
            }
            if let fault = machine.decodingFault {
                return "the simulator refuses the program: \(fault)"
            }
            return machine.changedProperty(comparedTo: make).map {
                "commands have changed `\($0)` of \(Machine.self), which a snapshot doesn't store; "
                    + "keep all state in `records`"
            }
        }
    }

    /// Defines a keyspace whose machine keeps its own locks, and whose groups the program opens
    /// itself, like the key-value store of `kraft-node`.
    ///
    /// - Parameter prefix: What the names of its groups begin with.
    package init<Machine: LockingStateMachine>(
        adopting name: String, first: Router, prefix: String,
        _ make: @escaping @Sendable () -> Machine
    ) {
        (self.name, machine) = (name, Machine.self)
        makeTable = {
            KeyspaceTable(name, first: first, lockedReply: Machine.lockedReply, owner: $0)
        }
        open = { process, table throws(KraftError) in
            process.loop.machines.add(
                MachineProvider { $0.string.hasPrefix(prefix) ? make() : nil })
            let held: [GroupName] = process.groups.map(\.name).filter {
                $0.string.hasPrefix(prefix)
            }
            let voters: [NodeID] = await process.founders()
            let missing: [GroupName] = await process.creatable(
                among: voters.isEmpty ? [] : table.firstGroups.filter { !held.contains($0) })
            for case let error? in await (held + missing).mapAtOnce({
                await process.openMember($0, held.contains($0) ? [] : voters, GroupOptions(), make)
            }) { throw error }
            _ = try await process.adopt(table, of: Machine.self)
        }
    }

    package init<Machine: LockingStateMachine>(
        adopting name: String, _ division: KeyspaceRouting,
        _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) {
        self.init(adopting: name, first: try division.router(of: name), prefix: "\(name).", make)
    }

    /// The keyspace's initial routing.
    var first: Router { makeTable(TableOwner()).first }
}

/// An identity that marks routing tables as belonging to one client.
final class TableOwner: Sendable {}
