/// Opens groups on this node, and controls who leads them.
extension KraftClusterNode {
    /// Opens or creates a group.
    ///
    /// - Parameter voters: Nil means all nodes of the adapter.
    /// - Parameter isChecked: Whether the caller has checked the machine, and the group's folder.
    package func openReplica<Machine: StateMachine & Sendable>(
        _ name: GroupName, _ voters: [NodeID]?, _ options: GroupOptions, isChecked: Bool = false,
        _ make: @Sendable () -> Machine
    ) async throws(KraftError) -> OpenedGroup {
        let adapter: AdapterControl = try await adapter(named: options.adapter)
        try await untilGroupsMayBeCreated(name)
        if !isChecked { try Machine.checkMigrations(of: make) }
        let box: MachineBox = MachineBox.wrapping(make())
        if !isChecked, self.opened(name) == nil {
            let fault: String? = try await creationFault(
                of: Machine.self, named: name.string, on: adapter
            ) { $0 == name }
            if let fault, (voters ?? adapter.nodes).contains(node) {
                try await refuseCreation(ofGroup: name, for: fault, on: adapter)
            }
        }
        // Without voters, the caller only opens a replica that is here.
        let mayBeAlone: Bool = voters == [] || voters ?? adapter.nodes == [node]
        if voters == [node] || mayBeAlone && options.acceptsLoss {
            try await checkSoleVoter(of: name, isCreating: voters != [], options, on: adapter)
        }
        let opened: OpenedGroup = try await host.open(
            name, voters: voters ?? adapter.nodes, options: options, box: box, on: adapter)
        guard type(of: opened.box) == type(of: box) else { throw .otherMachine(name) }
        if mayBeAlone { await announceSoleVoter(of: name, on: adapter) }
        return opened
    }

    func opened(_ name: GroupName) -> OpenedGroup? {
        (try? host.adapters?.adapter(of: name))?.host.opened(name)
    }

    /// The groups among `names` that this node may still bootstrap. A group that was removed, or
    /// recovered under another id, must not be bootstrapped again.
    package func creatable(among names: [GroupName]) async -> [GroupName] {
        await inspect { engine in names.filter { !engine.hasEnded($0) } } ?? []
    }

    /// Waits until this node has applied all that the group has acknowledged so far.
    package func catchUp(with group: GroupName, timeout: Duration) async throws(KraftError) {
        try await adapter(of: group).barrier(group, timeout: timeout)
    }

    /// Transfers a group's leadership to another voter. Returns when this node sees that voter
    /// lead.
    ///
    /// - Throws: `unavailable` if that doesn't happen in time.
    public func transferLeadership(
        of name: String, to node: NodeID, timeout: Duration? = nil
    ) async throws(KraftError) {
        let name = try GroupName(checking: name)
        let (adapter, timeout) = (
            try await adapter(of: name), timeout ?? configuration.requestTimeout
        )
        try await adapter.request(about: name) { token throws(KraftError) in
            try adapter.submit(token, to: name, timeout: timeout) {
                $0.transfer($1.slot, to: node, token: token, deadline: $1.deadline, now: $1.now)
            }
        }
    }

    /// Makes this node give up leadership of a group without choosing a successor. Does nothing if
    /// it doesn't lead the group.
    public func stepDown(_ name: String) async throws(KraftError) {
        let name = try GroupName(checking: name)
        try await adapter(of: name).change(name) { $0.stepDown($1, now: $2) }
    }

    /// Forces an election in a group. If this node leads the group, it steps down and lets others
    /// campaign first. Otherwise it campaigns even if there is a leader.
    ///
    /// - Throws: `conflict` if this node can't lead the group.
    public func forceElection(_ name: String) async throws(KraftError) {
        let name = try GroupName(checking: name)
        try await adapter(of: name).change(name) { engine, slot, now throws(KraftError) in
            guard engine.forceElection(slot, now: now) else {
                throw KraftError(.conflict, "this node can't lead the group", group: name)
            }
        }
    }
}

extension KraftError {
    package static func otherMachine(_ name: GroupName) -> KraftError {
        KraftError(.conflict, "the state machine of \(name) is of another type", group: name)
    }
}
