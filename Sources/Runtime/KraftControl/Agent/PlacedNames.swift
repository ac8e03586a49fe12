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
    private struct Registration {
        let entry: Placed.Entry
        var firstAttempt: Instant?
        var nextAttempt: Instant = .zero
    }

    /// The most registrations of one round. As many again may be for keyspaces that wait.
    private static let registrationLimit: Int = 128
    private static let usualWait: Nanoseconds = .seconds(3)

    private var all: [GroupName: Placed] = [:]
    /// The changes that no round has taken yet. Without a directory no round runs, so a name that is
    /// added and removed again must be in neither set.
    private var added: Set<GroupName> = []
    private var removed: Set<GroupName> = []
    /// An entry goes once the directory lists it, so that a deleted keyspace or group isn't registered again.
    private var unlisted: [GroupName: Registration] = [:]
    /// The keyspaces that wait for other nodes to open them. They aren't in `unlisted`, so they delay no others.
    private var waiting: [GroupName: (registration: Registration, nodes: [NodeID])] = [:]
    /// The names of `waiting` whose turn is still to come, descending.
    private var patrol: [GroupName] = []
    private var nextPatrol: Instant = .zero

    subscript(name: GroupName) -> Placed? {
        get { all[name] }
        set {
            if newValue != nil {
                if all[name] == nil { added.insert(name) }
            } else if added.remove(name) == nil, all[name] != nil {
                removed.insert(name)
            }
            all[name] = newValue
            withdraw(name)
        }
    }

    mutating func register(_ entry: Placed.Entry, as name: GroupName) {
        guard all[name] != nil, unlisted[name] == nil, waiting[name] == nil else { return }
        unlisted[name] = Registration(entry: entry)
    }

    /// Stops asking the directory to list a name.
    mutating func withdraw(_ name: GroupName) {
        unlisted[name] = nil
        waiting[name] = nil
    }

    /// The names that were added and removed since the last call.
    mutating func takeChanges() -> (added: [GroupName], removed: [GroupName]) {
        defer {
            added = []
            removed = []
        }
        return (added.sorted(), removed.subtracting(added).sorted())
    }

    /// The entries to send to the directory now. Those that have waited longest come first. A name that
    /// this node hasn't reported yet is left to the next round.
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
        let due = unlisted.filter { $1.nextAttempt <= now && !added.contains($0) }.sorted {
            ($0.value.nextAttempt, $0.key) < ($1.value.nextAttempt, $1.key)
        }
        .prefix(PlacedNames.registrationLimit)
        for (name, value) in due {
            unlisted[name]?.nextAttempt = now + NodeAgent.tick
            unlisted[name]?.firstAttempt = value.firstAttempt ?? now
        }
        return due.map { ($0.key, $0.value.entry) } + takeWaiting(missingIn: table, at: now)
    }

    // MARK: Keyspaces that wait for other nodes

    /// The next few of `waiting`, once a tick. The last node to open a keyspace asks for it at once, so
    /// these attempts only find out what else has changed, such as the set of living nodes.
    private mutating func takeWaiting(missingIn table: DirectoryTable, at now: Instant) -> [(
        name: GroupName, entry: Placed.Entry
    )] {
        guard now >= nextPatrol else { return [] }
        nextPatrol = now + NodeAgent.tick
        if patrol.isEmpty { patrol = waiting.keys.sorted(by: >) }
        let names = Array(patrol.suffix(PlacedNames.registrationLimit))
        patrol.removeLast(names.count)
        for name in names where table.keyspace(name) != nil { waiting[name] = nil }
        return names.compactMap { name in waiting[name].map { (name, $0.registration.entry) } }
    }

    /// Records which other nodes a keyspace's creation waits for, if any.
    mutating func note(_ nodes: [NodeID], awaitedBy name: GroupName) {
        guard
            let registration = unlisted.removeValue(forKey: name)
                ?? waiting.removeValue(forKey: name)?.registration
        else { return }
        if nodes.isEmpty {
            unlisted[name] = registration
        } else {
            waiting[name] = (registration, nodes)
        }
    }

    func isWaiting(_ keyspace: GroupName) -> Bool { waiting[keyspace] != nil }

    /// The keyspaces that have waited for longer than nodes take to make the same call, ascending.
    func overdue(missingIn table: DirectoryTable, at now: Instant) -> [(
        name: GroupName, awaited: [NodeID]
    )] {
        waiting.filter { name, wait in
            now - (wait.registration.firstAttempt ?? now) >= PlacedNames.usualWait
                && table.keyspace(name) == nil
        }.map { ($0, $1.nodes) }.sorted { $0.name < $1.name }
    }

    static func reason(for keyspace: GroupName, toAwait nodes: [NodeID]) -> String {
        "the keyspace \(keyspace) isn't created yet, because \(nodes.named) "
            + "\(nodes.count == 1 ? "hasn't" : "haven't") opened it"
    }
}
