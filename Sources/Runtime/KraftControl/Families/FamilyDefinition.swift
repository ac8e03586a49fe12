import KraftDirectory

/// What a program has declared for a `KeyspaceFamily`, without the type of its state machine.
struct FamilyDefinition: Sendable {
    typealias Open =
        @Sendable (any ClusterHost, GroupName, OpeningRequest.Kind) async throws(KraftError) ->
        LoopKeyspace

    let prefix: String
    /// The name by which the node tells the directory that it has this family.
    let announcement: GroupName
    let settings: KeyspaceSettings
    let options: GroupOptions
    let typeName: String
    let hostedType: HostedKeyspace.Type
    let makeTable: @Sendable (GroupName) throws(KraftError) -> KeyspaceTable
    let open: Open

    /// - Throws: `badRequest` for an illegal or reserved prefix.
    init<Machine: KeyedStateMachine & Sendable>(
        prefix: String, _ routing: KeyspaceRouting, settings: KeyspaceSettings,
        options: GroupOptions, _ make: @escaping @Sendable () -> Machine
    ) throws(KraftError) {
        do throws(Refusal) { announcement = try GroupName(announcingFamily: prefix) } catch {
            throw KraftError(error)
        }
        self.prefix = prefix
        self.settings = settings
        self.options = options
        typeName = "\(Machine.self)"
        hostedType = KeyedKeyspace<Machine>.self
        makeTable = { name throws(KraftError) in
            try KeyspaceTable(
                name.string, routing: routing.declared(by: Machine.self),
                function: .of(Machine.self))
        }
        open = { kraft, name, kind async throws(KraftError) in
            let request = OpeningRequest(kind: kind, settings: settings, options: options)
            return try await kraft.open(name.string, routing, request, make).onLoop
        }
    }

    func contains(_ keyspace: String) -> Bool { announcement.announcesFamily(of: keyspace) }

    /// - Throws: `badRequest` for an illegal id.
    func name(of id: String) throws(KraftError) -> GroupName {
        let limit: Int = DirectoryLimits.keyspaceNameBytes - prefix.utf8.count
        guard (1...limit).contains(id.utf8.count), !id.utf8.contains(UInt8(ascii: ".")),
            let name = GroupName(prefix + id)
        else {
            throw KraftError(
                .badRequest,
                "the id \(String(id.prefix(limit + 1)).debugDescription) is illegal: "
                    + "after \(prefix) it needs 1 to \(limit) of A-Z a-z 0-9 _ : -")
        }
        return name
    }

    /// The keyspace as a directory is asked to list it.
    func wanted(_ name: GroupName) throws(KraftError) -> NewKeyspace {
        let table: KeyspaceTable = try makeTable(name)
        return NewKeyspace(name, first: table.first, settings: settings)
            .declaring(table.partitionKey)
    }

    /// Throws `conflict` if a keyspace of the family has another state machine.
    func check(_ hosted: HostedKeyspace) throws(KraftError) {
        guard type(of: hosted) != hostedType else { return }
        throw KraftError(
            .conflict,
            "the keyspace \(hosted.table.name) has another type than \(typeName), which the family "
                + "\(prefix) declares for it: use another name or another prefix")
    }
}
