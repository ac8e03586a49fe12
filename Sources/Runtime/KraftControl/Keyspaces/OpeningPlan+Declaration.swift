/// All that the verdict on a program's partition key depends on.
///
/// The directory's table has what a keyspace was created with. But there may be no directory, and it may be silent or
/// rebuilt. So each node also stores a declaration before it opens a group, and groups without one are those of an
/// undeclared keyspace.
struct DeclarationFacts: Sendable {
    /// What the opening would create the keyspace with.
    var declared: PartitionKey
    var isPlaced: Bool
    var holdsGroups: Bool
    /// What the directory lists; nil if it lists nothing, or something that this node knows to be outdated.
    var listed: PartitionKey?
    /// Whether that record comes from a lost directory.
    var isInherited: Bool = false
    /// What this node has stored. Nil if the directory is sure, so that no node's description counts.
    var own: KeyspaceReport?
    /// Whether other nodes may know a declaration that neither `origin` nor the directory has shown.
    var mayHaveMissedDeclaration: Bool = false
    /// What the other nodes have told; empty unless `asksPeers`.
    var others: [KeyspaceReport] = []
    /// How many other nodes the cluster has.
    var peerCount: Int = 0

    fileprivate var stored: PartitionKey? { own?.partitionKey(isPlaced: isPlaced) }

    var asksPeers: Bool {
        own != nil && stored != declared
            && (declared.isDeclared || stored != nil || mayHaveMissedDeclaration)
    }
}

extension OpeningPlan {
    /// What the facts say about the partition key that a keyspace was created with. This part of the plan
    /// is made first, because it decides which table the opening uses.
    enum Declaration: Equatable, Sendable {
        /// The keyspace exists, or is to be created, with this one. The node stores it unless it must keep what it has.
        case created(with: PartitionKey, isStored: Bool)
        /// The keyspace seems to have none, and only nodes that don't answer could know of one.
        case unconfirmed

        init(_ facts: DeclarationFacts) {
            if let listed = facts.listed {
                // The record of a lost directory may be outdated, and must not replace what this node knows.
                self = .created(with: listed, isStored: !facts.isInherited || !facts.holdsGroups)
                return
            }
            let reports: [KeyspaceReport] = (facts.own.map { [$0] } ?? []) + facts.others
            // A node may have stored only a declaration, just before another program created the keyspace.
            let ranked: [KeyspaceReport] = reports.filter { $0.description != nil } + reports
            if let known = ranked.compactMap({ $0.partitionKey(isPlaced: facts.isPlaced) }).first {
                self = .created(with: known, isStored: true)
                return
            }
            // A damaged description proves nothing. The groups halt if their logs have another declaration.
            let isDamaged: Bool = facts.holdsGroups && facts.own?.isUndescribed == false
            guard facts.declared.isDeclared, !isDamaged,
                reports.contains(where: { $0.isUndescribed == true })
            else {
                self = .created(with: facts.declared, isStored: !facts.holdsGroups)
                return
            }
            // A leader may have given these groups to a node that has never opened the keyspace.
            self =
                facts.others.count >= facts.peerCount
                ? .created(with: .undeclared, isStored: true) : .unconfirmed
        }
    }
}
