/// Which data folder the cluster accepts under the id of a node that has been admitted again.
///
/// Each data folder has a random id, its *store*. A node that returns with another folder has
/// forgotten its votes and acknowledgements, so all nodes must agree on the folder that counts.
/// This value is part of the node's `RosterEntry`, which spreads by gossip. For a node that was
/// admitted only once it is `unnamed`, and each peer relies on its own `PeerIdentity` instead.
struct AdmittedFolder: Hashable {
    /// The folder's id; 0 if unknown. While the next folder is awaited, the id of the previous one.
    private(set) var store: UInt64
    /// Whichever folder the node comes with next is let in.
    private(set) var isAwaited: Bool
    /// The node had another folder before. The present folder can't know what the earlier one has
    /// promised, so the node must not act for its earlier replicas.
    private(set) var isSuccessor: Bool

    init(store: UInt64 = 0, isAwaited: Bool = false, isSuccessor: Bool = false) {
        self.store = store
        self.isAwaited = isAwaited
        self.isSuccessor = isSuccessor
    }

    static let unnamed = AdmittedFolder()
    var isNamed: Bool { self != .unnamed }

    func admits(_ store: UInt64) -> Bool { isAwaited || self.store == store }

    /// The node is admitted again, and nobody knows with which folder it will come.
    var awaitingNext: AdmittedFolder {
        // If the last folder isn't known, the next one may be another.
        AdmittedFolder(store: store, isAwaited: true, isSuccessor: isSuccessor || store == 0)
    }

    var asSuccessor: AdmittedFolder {
        AdmittedFolder(store: store, isAwaited: isAwaited, isSuccessor: true)
    }

    /// The node has come with this folder. From now on, no other is let in.
    func met(_ store: UInt64) -> AdmittedFolder {
        AdmittedFolder(store: store, isSuccessor: isSuccessor || isAnother(store))
    }

    /// This value, marked as a successor if `older` names another folder or is a successor itself.
    func following(_ older: AdmittedFolder) -> AdmittedFolder {
        var folder = self
        folder.isSuccessor = isSuccessor || older.isSuccessor || isAnother(older.store)
        return folder
    }

    /// Combines two values of the same generation. Two peers may have met different folders at the
    /// same time. Then every node chooses the same one, which counts as a successor of the other.
    func merged(with other: AdmittedFolder) -> AdmittedFolder {
        guard isNamed, other.isNamed else { return isNamed ? self : other }
        let isFirst = isAwaited == other.isAwaited ? store >= other.store : !isAwaited
        return isFirst ? following(other) : other.following(self)
    }

    private func isAnother(_ store: UInt64) -> Bool {
        self.store != 0 && store != 0 && self.store != store
    }
}
