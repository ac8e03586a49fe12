/// What a keyspace was created with, in a cluster without a directory. Each node that opens the
/// keyspace stores it, and from then on checks its program's arguments against it.
///
/// With a directory, and until a first opening has ended, a node stores only a declared partition key.
package struct KeyspaceDescription: Codable, BinaryCodable, Equatable {
    /// The first router, as `KeyspaceRouting.encoded(first:)` gives it.
    private var routing: [UInt8]
    /// The first voters of the first groups, ascending. Empty if they aren't known.
    package var voters: [NodeID]
    /// See `KeyspaceTable.setAside`; nil for none.
    private var setAside: [String]?
    /// The `code` of the partition key; nil if none is declared.
    private var declaration: UInt64?

    package init(_ table: KeyspaceTable, voters: [NodeID]) {
        routing = table.division?.encoded(first: table.first) ?? []
        self.voters = voters.sorted()
        setAside = table.setAside.isEmpty ? nil : table.setAside.map(\.string)
        declaration = table.partitionKey.isDeclared ? table.partitionKey.code : nil
    }

    /// A description with nothing but a partition key. Nil if none is declared.
    package init?(only partitionKey: PartitionKey) {
        guard partitionKey.isDeclared else { return nil }
        routing = []
        voters = []
        declaration = partitionKey.code
    }

    package var partitionKey: PartitionKey {
        declaration.flatMap(PartitionKey.init(code:)) ?? .undeclared
    }

    /// Nil if the description has nothing but a partition key.
    package var whole: KeyspaceDescription? { routing.isEmpty && declaration != nil ? nil : self }

    /// The table to use for a program that asks for `given`. That is `given` itself if it fits.
    ///
    /// - Throws: `conflict` if the program has another partition key, or maps keys to positions in another way.
    package func table(insteadOf given: KeyspaceTable) throws(KraftError) -> KeyspaceTable {
        try given.check(partitionKey)
        let table: KeyspaceTable = try routed(insteadOf: given)
        table.setAside = setAside?.compactMap { GroupName($0) } ?? []
        return table
    }

    private func routed(insteadOf given: KeyspaceTable) throws(KraftError) -> KeyspaceTable {
        guard routing != KeyspaceDescription(given, voters: []).routing else { return given }
        let (name, function): (String, KeyFunction?) = (given.name, given.first.keyFunction)
        guard let stored = try KeyspaceRouting(encoded: routing, of: name, function: function)
        else {
            throw KraftError(.conflict, "the keyspace \(name) has a router of a later release")
        }
        // A custom router of the other kind doesn't fit the program's function.
        guard let table = try? given.beginning(with: stored),
            table.first.placement == given.first.placement || table.isHashed && given.isHashed
        else {
            throw KraftError(
                .conflict,
                "the keyspace \(name) was created with another kind of router: to change it, "
                    + "restore a backup into another keyspace")
        }
        return table.beganLike(given) ? given : table
    }
}

extension KeyspaceTable {
    /// Whether keys are spread by their plain hashes. A program can't depend on the details of that.
    fileprivate var isHashed: Bool { first.placement != .key && first.keyFunction == nil }

    /// A short text that differs between tables with other first routers.
    package var layout: String {
        RunningChecksum.of(division?.encoded(first: first) ?? []).hexDigits
    }

    /// Whether a program that passes this table's router means the keyspace that began with `stored`.
    /// Releases have differed in the details of hashing.
    package func means(_ stored: KeyspaceTable) -> Bool {
        self === stored
            || isHashed && stored.isHashed && firstGroups.count == stored.firstGroups.count
    }

    /// Whether groups with these keys are what this table's first router describes.
    package func beginsWith(_ parts: [KeyPart]) -> Bool {
        Set(parts.filter { !$0.isEmpty }) == Set(first.parts.map(\.part))
    }
}

/// What a node tells another node that is about to open a keyspace for the first time.
package struct KeyspaceReport: Codable, Sendable {
    package var description: KeyspaceDescription?
    /// The id of the keyspace's first group, if the node has that group's first incarnation.
    package var firstGroupID: UInt64?
    /// The `code` of the partition key that the node has stored for its groups of the keyspace, if that is declared.
    package var declaration: UInt64?
    /// Whether the node has groups of the keyspace, and has stored nothing about it.
    package var isUndescribed: Bool?
    /// The `code` of what the node's program declares, if it has opened the keyspace or is opening it.
    package var programDeclaration: UInt64?

    package init(description: KeyspaceDescription?, firstGroupID: GroupID?) {
        (self.description, self.firstGroupID) = (description, firstGroupID?.rawValue)
    }

    /// The partition key that the keyspace was created with; nil if the node doesn't know it.
    ///
    /// - Parameter isPlaced: Whether there is a directory. A description may then outlast its keyspace.
    package func partitionKey(isPlaced: Bool) -> PartitionKey? {
        declaration.flatMap(PartitionKey.init(code:))
            ?? (isPlaced && firstGroupID == nil ? nil : description?.partitionKey)
    }
}

extension KeyspaceTable {
    /// Throws `conflict` if the keyspace has yet to be created, and another node's program declares another partition
    /// key. Each group would otherwise get that of its first leader, and no program could open all groups.
    ///
    /// A node reports its declaration before it asks the others. So of two nodes, at least one hears of the other.
    package func checkRivals(among reports: [KeyspaceReport]) throws(KraftError) {
        guard reports.allSatisfy({ $0.description == nil && $0.isUndescribed != true }),
            let rival = reports.compactMap(\.programDeclaration).first(where: {
                $0 != partitionKey.code && $0 != declaration.code
            })
        else { return }
        throw KraftError(
            .conflict,
            "another node is creating the keyspace \(name) with the partition key "
                + "\(PartitionKey(code: rival) ?? .undeclared), and this program declares "
                + "\(partitionKey): run one program on all nodes")
    }
}

extension KeyspaceDescription {
    /// What a node takes for true when it opens a keyspace for the first time: the description of
    /// a node that has opened it before, or else its program's.
    package func deferring(to reports: [KeyspaceReport], firstGroup: GroupName)
        -> KeyspaceDescription
    {
        let holders: [KeyspaceReport] = reports.filter { $0.firstGroupID != nil }
        var result: KeyspaceDescription =
            (holders + reports).compactMap(\.description).first ?? self
        if result.voters.isEmpty { result.voters = voters }
        // With other voters, this node would found a second group of the same name.
        let id: UInt64? = Engine.firstID(of: firstGroup, voters: result.voters)?.rawValue
        if holders.contains(where: { $0.firstGroupID != id }) { result.voters = [] }
        return result
    }
}
