/// Which data folder is let in under the id of a node that was admitted again.
///
/// Nothing is said about other nodes: see `PeerIdentity`.
struct AdmittedFolder: Hashable {
    /// The folder's id. While the next folder is awaited, that of the last one; 0 if unknown.
    private(set) var store: UInt64
    /// Whichever folder the node comes with next is let in.
    private(set) var isAwaited: Bool
    /// There was another folder before. This one can't know what that one has promised, so the node
    /// must not speak for replicas from before.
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

    /// The node has come with this folder. From now on, no other is let in.
    func met(_ store: UInt64) -> AdmittedFolder {
        AdmittedFolder(store: store, isSuccessor: isSuccessor || isAnother(store))
    }

    /// What is known if the node had another folder before, whoever remembers that.
    func following(_ older: AdmittedFolder) -> AdmittedFolder {
        var folder = self
        folder.isSuccessor = isSuccessor || older.isSuccessor || isAnother(older.store)
        return folder
    }

    /// Two nodes may have met different folders at the same time. Then one of them is chosen, the
    /// same on all nodes, and it counts as a successor of the other.
    func merged(with other: AdmittedFolder) -> AdmittedFolder {
        guard isNamed, other.isNamed else { return isNamed ? self : other }
        let isFirst = isAwaited == other.isAwaited ? store >= other.store : !isAwaited
        return isFirst ? following(other) : other.following(self)
    }

    private func isAnother(_ store: UInt64) -> Bool {
        self.store != 0 && store != 0 && self.store != store
    }
}
