import KraftDirectory

/// What a program asks for when it opens a keyspace, apart from the routing and the state machine.
/// It lets all overloads of `keyspace` share one path.
struct OpeningRequest: Sendable {
    enum Kind: Sendable {
        /// A keyspace that is created when it is opened. `voters` is nil unless the program names
        /// the first voters.
        case ordinary(voters: [NodeID]?)
        /// The keyspace that Kraft keeps its tokens in. It may use the reserved name.
        case own
        /// A keyspace that is created at its first use.
        case onDemand(Dormancy)
        /// A keyspace of a `KeyspaceFamily` that the node opens by itself. The opening neither creates it nor
        /// waits for the directory.
        case member
    }

    var kind: Kind
    var settings: KeyspaceSettings = KeyspaceSettings()
    var options: GroupOptions = GroupOptions()

    /// The first voters, if the program has named them.
    var voters: [NodeID]? {
        guard case .ordinary(let voters) = kind else { return nil }
        return voters
    }

    /// Nil unless the keyspace is created on demand.
    var dormancy: Dormancy? {
        guard case .onDemand(let dormancy) = kind else { return nil }
        return dormancy
    }

    var isMember: Bool { if case .member = kind { true } else { false } }

    /// Whether something other than the opening creates the keyspace.
    var isOnDemand: Bool { dormancy != nil || isMember }

    /// Refuses a request that a node with this configuration can never serve.
    func check(name: String, with configuration: ControlConfiguration) throws(KraftError) {
        if let fault = settings.fault { throw KraftError(.badRequest, fault) }
        if configuration.placement == .manual, settings.asksForRoles {
            throw KraftError(
                .notImplemented, "read replicas and witnesses by a setting need automatic placement"
            )
        }
        if case .own = kind { return }
        // A folder may have a program's keyspace of this name, so the name stays free on nodes that
        // need no tokens: those without placement and without a gate.
        if name == Keyspaces.ownName, configuration.placement != .manual || configuration.hasGate {
            throw KraftError(.badRequest, "the name \(name) is reserved")
        }
    }
}
