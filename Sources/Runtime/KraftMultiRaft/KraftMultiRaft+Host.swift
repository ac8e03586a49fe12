import Dispatch
import KraftLoop
import Logging

/// Gives opening, placement and health (`KraftControl`) their files, ports and state machines.
extension KraftMultiRaft: ClusterHost {
    /// The calls that inspect the whole cluster, or change its nodes, replicas and groups.
    public var cluster: KraftCluster { KraftCluster(self) }

    /// The logger of the configuration.
    public var logger: Logger { configuration.logger }

    /// Where programs outside the cluster reach this node's keyspaces, as `host:port`. Nil without
    /// `KraftConfiguration.clientListen`, and until a keyspace is opened.
    public var clientAddress: String? { clientPort.withLock { $0?.address } }

    package var adapters: NodeAdapters? { running?.adapters }
    package var roundTime: Nanoseconds { Nanoseconds(hub.roundTime.load(ordering: .relaxed)) }

    package func startedAdapters(for group: GroupName?) async throws(KraftError) -> NodeAdapters {
        try await started(group).adapters
    }

    package var security: SecurityFindings {
        var found = SecurityFindings()
        let term: CertificateTerm? = configuration.tls?.source.term
        found.certificateEndUnixSeconds = term?.end
        found.certificateWarning = term?.warning(
            atUnixSeconds: Int(EventLoop.wallClockMilliseconds / 1_000))
        found.exposures = configuration.exposures + control.serverExposures.withLock { $0 }
        found.tlsFault = configuration.tls?.source.fault
        found.tokenFaults = configuration.gate?.tokens?.faults ?? []
        return found
    }

    package func measure(_ bulletin: inout NodeBulletin) {
        let folder = Folder(configuration.dataDirectory)
        bulletin.memoryBytes = ProcessMemory.residentBytes
        bulletin.diskFreeBytes = folder.freeSizeBytes
        bulletin.diskSizeBytes = folder.fileSystemSizeBytes
    }

    package func open(
        _ name: GroupName, voters: [NodeID], options: GroupOptions, box: MachineBox,
        on adapter: AdapterControl
    ) async throws(KraftError) -> OpenedGroup {
        let runtime: NodeRuntime = try await started(name).runtimes[adapter.host.adapterIndex]
        return try await runtime.result(of: OpeningCall(group: name)) { driver, call in
            driver.openGroup(name, voters: voters, options: options, box: box, call: call)
        }
    }

    package func check(
        _ type: any RelationalStateMachine.Type, named name: String, on adapter: AdapterControl,
        for isSelected: @escaping @Sendable (GroupName) -> Bool
    ) async throws(KraftError) -> SchemaFindings {
        let runtime: NodeRuntime = try await started().runtimes[adapter.host.adapterIndex]
        let folders: [String]? = await runtime.run { driver in
            driver.engine.names(after: name).filter(isSelected)
                .map { driver.states.lane(of: $0).folder.path }
        }
        let result: Result<SchemaFindings, any Error> = await withUnsafeContinuation {
            continuation in
            DispatchQueue.global().async {
                continuation.resume(returning: Result { try type.check(folders: folders ?? []) })
            }
        }
        return try result.mapError { KraftError(.configuration, "\($0)") }.get()
    }

    package func description(of keyspace: GroupName) async -> KeyspaceDescription? {
        await descriptions?.read(keyspace)
    }

    package func hasDescriptionFile(of keyspace: GroupName) async -> Bool {
        await descriptions?.exists(keyspace) ?? false
    }

    package func store(_ description: KeyspaceDescription?, of keyspace: GroupName) async {
        await descriptions?.write(description, of: keyspace)
    }

    package func arguments(of keyspace: GroupName) async -> ArgumentHistory? {
        await argumentFiles?.read(keyspace)
    }

    package func setArguments(_ arguments: ArgumentHistory?, of keyspace: GroupName) async {
        await argumentFiles?.write(arguments, of: keyspace)
    }

    package func note(ofSoleVoter voter: NodeID, of name: GroupName) async -> UInt64? {
        await notes(ofSoleVoter: voter)?.read(name)
    }

    package func setNote(_ store: UInt64?, ofSoleVoter voter: NodeID, of name: GroupName) async {
        await notes(ofSoleVoter: voter)?.write(store, of: name)
    }

    package func answer(backup step: [UInt8], of keyspace: HostedKeyspace, timeout: Duration) async
        -> KeyspaceAnswer
    {
        await keyspace.backups.answer(step, on: self, timeout: timeout)
    }

    package func note(_ step: ControlStep) {
        if case .didPerform(.log(let reason)) = step { hub.recent.add(.plan, reason) }
    }

    package func openClientPort() async throws(KraftError) {
        guard let address = configuration.clientListen.flatMap({ NetworkAddress($0) }) else {
            return
        }
        try await onDriver { [self] driver in
            Result { () throws(KraftError) in try openClientPort(at: address, on: driver) }
        }?.get()
    }

    private func openClientPort(at address: NetworkAddress, on driver: NodeDriver)
        throws(KraftError)
    {
        guard clientAddress == nil, driver.acceptsRequests else { return }
        // The name may have had no address when the node started.
        if let local = try? address.local() {
            try configuration.checkProtection(of: "client", at: local)
        }
        do throws(LoopError) {
            let port = try ClientPort(driver, configuration, listen: address) {
                [weak keyspaces, unowned driver, gate = configuration.gate] request, identity, then
                in
                guard let keyspaces else { return then(NodeAnswer(.cannotServe)) }
                do throws(KraftError) {
                    try keyspaces.admit(request, from: identity, gate)
                } catch { return then(NodeAnswer(error)) }
                guard request.isPoll else {
                    return keyspaces.answer(request, on: driver, then: then)
                }
                // The token may be revoked while the poll waits.
                keyspaces.answer(request, on: driver) { answer in
                    then(identity?.isValid == false ? NodeAnswer(.invalidToken) : answer)
                }
            }
            clientPort.withLock { $0 = port }
        } catch {
            throw KraftError(.configuration, "clientListen: \(error)")
        }
    }
}

extension KraftConfiguration {
    var control: ControlConfiguration {
        var control = ControlConfiguration(node: node, clusterID: clusterID) {
            EventLoop.wallClockMilliseconds
        }
        control.placement =
            placement == .manual ? .manual : placement == .automatic ? .automatic : .asOthers
        (control.logger, control.requestTimeout) = (logger, requestTimeout)
        control.electionTimeout = Duration(timing.electionTimeout)
        (control.datacenter, control.founders) = (datacenter, founding?.members ?? nodes)
        (control.joins, control.hasSeeds) = (!join.isEmpty, !seeds.isEmpty)
        control.foundingCopies = foundingCopies
        (control.awaitsInitialization, control.hasGate) = (awaitsInitialization, gate != nil)
        (control.slowRequestThreshold, control.traceShare) = (slowRequestThreshold, traceShare)
        return control
    }
}
