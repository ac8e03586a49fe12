import Synchronization

/// What a peer remembers of a group whose only first voter is the node that asks.
struct SoleVoterMemory: Codable, Sendable {
    enum Replica: Codable {
        /// The group has other voters, so its data doesn't depend on the node that asks.
        case shared
        /// The peer is a learner of a group in which only the node that asks votes.
        case learner
    }

    /// Nil if the peer has no replica of the group.
    var replica: Replica?
    /// The id of the data folder in which the node that asks has had the group.
    var store: UInt64?
}

/// What a node that has lost a data folder does about a group whose only first voter it is.
enum SoleVoterVerdict: Equatable {
    /// The group begins empty, and serves.
    case begin
    /// The group lives on other nodes, so a replica here must wait to be replaced.
    case awaitRepair
    case refuse(cause: String, remedy: String)

    static let acceptance: String =
        "Start the node on its former folder. If that is gone, open the group or keyspace with "
        + "GroupOptions.acceptsLoss, and restore a backup"

    /// - Parameter store: The id of this node's data folder.
    /// - Parameter isListed: Whether the directory lists the group.
    /// - Parameter wasRemoved: Whether the group was removed from this folder.
    init(
        _ memories: [(node: NodeID, memory: SoleVoterMemory)], store: UInt64, isListed: Bool,
        wasRemoved: Bool, acceptsLoss: Bool
    ) {
        let peer: NodeID? = memories.first { ($0.memory.store ?? store) != store }?.node
        let witness: String? = isListed ? "the directory" : peer.map { "node \($0)" }
        if memories.contains(where: { $0.memory.replica == .shared }) {
            self = .awaitRepair
        } else if let learner = memories.first(where: { $0.memory.replica == .learner })?.node {
            // An empty group would have the same id, and write other entries at the learner's indexes.
            self = .refuse(
                cause: "node \(learner) still has a learner's copy",
                remedy: "Start the node on its former folder. If that is gone, recover the group "
                    + "on node \(learner), or call removeGroup there")
        } else if let witness, !wasRemoved, !acceptsLoss {
            self = .refuse(
                cause: "\(witness) remembers that the group existed",
                remedy: SoleVoterVerdict.acceptance)
        } else {
            self = .begin
        }
    }
}

/// What a process knows about the groups whose only first voter it is.
final class SoleVoterGroups: Sendable {
    struct Loss: Sendable {
        let group: GroupName
        let cause: String
        let remedy: String

        /// What follows the node's name in a sentence.
        var text: String {
            "has lost a data folder, and is the only voter of \(group); \(cause)"
        }
    }

    private struct Notes {
        /// The groups and keyspaces that the peers have been told of, or are being told of.
        var names: Set<GroupName> = []
        /// Those that no peer has taken yet, each with the id of its data folder.
        var untold: [(name: GroupName, store: UInt64)] = []
        /// Whether a task repeats the attempts.
        var isRetrying: Bool = false
    }

    private let notes = Mutex(Notes())
    private let refusals = Mutex<[Loss]>([])

    /// Returns false if the peers have been told of this name, or are being told.
    func add(_ name: GroupName) -> Bool { notes.withLock { $0.names.insert(name).inserted } }

    /// Returns whether the name was added before.
    @discardableResult
    func forget(_ name: GroupName) -> Bool {
        notes.withLock { notes in
            notes.untold.removeAll { $0.name == name }
            return notes.names.remove(name) != nil
        }
    }

    /// Keeps a note for later. Returns true if the caller must start the task that calls `nextUntold`.
    func postpone(_ name: GroupName, store: UInt64) -> Bool {
        notes.withLock { notes in
            notes.untold.append((name, store))
            defer { notes.isRetrying = true }
            return !notes.isRetrying
        }
    }

    /// The task ends when this returns nil.
    func nextUntold() -> (name: GroupName, store: UInt64)? {
        notes.withLock { notes in
            notes.isRetrying = !notes.untold.isEmpty
            return notes.untold.last
        }
    }

    func noteTold(_ name: GroupName) {
        notes.withLock { notes in
            if let index = notes.untold.lastIndex(where: { $0.name == name }) {
                notes.untold.remove(at: index)
            }
        }
    }

    /// The latest openings that were refused, as many as health lists.
    var losses: [Loss] { refusals.withLock { $0 } }

    /// - Parameter loss: Nil if the group wasn't refused.
    func note(_ loss: Loss?, of group: GroupName) {
        refusals.withLock { all in
            all.removeAll { $0.group == group }
            if let loss { all = all.suffix(ClusterHealth.reasonLimit - 1) + [loss] }
        }
    }
}
