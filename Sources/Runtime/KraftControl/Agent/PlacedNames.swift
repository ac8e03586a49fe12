import KraftDirectory
import KraftRouting
import RaftCore

/// A keyspace or a group that the program has given to placement.
struct Placed {
    /// What to register in the directory.
    enum Entry {
        case keyspace(NewKeyspace)
        case group(copies: Int)
    }

    /// Whether one founder of each first group may campaign at once. The program's priorities would be ignored.
    var electsAtOnce: Bool = false
    /// Opens one of its groups with these first voters.
    var open: @Sendable (GroupName, [NodeID]) async -> Void = { _, _ in }
}

/// All that the program has given to placement, and what a round has to do about it.
struct PlacedNames {
    /// The most registrations of one round.
    private static let registrationLimit: Int = 128

    private var all: [GroupName: Placed] = [:]
    /// The changes that no round has taken yet. Without a directory no round runs, so a name that is
    /// added and removed again must be in neither set.
    private var added: Set<GroupName> = []
    private var removed: Set<GroupName> = []
    /// An entry goes once the directory lists it, so that a deleted keyspace or group isn't registered again.
    private var unlisted: [GroupName: (entry: Placed.Entry, nextAttempt: Instant)] = [:]

    subscript(name: GroupName) -> Placed? {
        get { all[name] }
        set {
            if newValue != nil {
                if all[name] == nil { added.insert(name) }
            } else if added.remove(name) == nil, all[name] != nil {
                removed.insert(name)
            }
            all[name] = newValue
            unlisted[name] = nil
        }
    }

    mutating func register(_ entry: Placed.Entry, as name: GroupName) {
        if all[name] != nil, unlisted[name] == nil { unlisted[name] = (entry, .zero) }
    }

    /// The names that were added and removed since the last call.
    mutating func takeChanges() -> (added: [GroupName], removed: [GroupName]) {
        defer {
            added = []
            removed = []
        }
        return (added.sorted(), removed.subtracting(added).sorted())
    }

    /// The entries to send to the directory now. Those that have waited longest come first.
    mutating func takeRegistrations(missingIn table: DirectoryTable, at now: Instant) -> [(
        name: GroupName, entry: Placed.Entry
    )] {
        unlisted = unlisted.filter { name, value in
            if case .keyspace = value.entry {
                table.keyspace(name) == nil
            } else {
                table.group(name) == nil
            }
        }
        let due = unlisted.filter { $1.nextAttempt <= now }.sorted {
            ($0.value.nextAttempt, $0.key) < ($1.value.nextAttempt, $1.key)
        }
        .prefix(PlacedNames.registrationLimit)
        for (name, _) in due { unlisted[name]?.nextAttempt = now + NodeAgent.tick }
        return due.map { ($0.key, $0.value.entry) }
    }
}
