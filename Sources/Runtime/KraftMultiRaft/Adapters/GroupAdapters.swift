import Synchronization

/// Records which adapter of this node each group is on. An adapter is an event loop with its own
/// engine and log. A node with only one adapter has no such object.
///
/// The engines don't know each other, so two of them could have a group of the same name. This
/// table gives each name at most one owner, and `KraftMultiRaft` sends requests to that owner. A
/// replica of that name on another adapter is a stray: it votes and stores entries, but isn't
/// opened. Each adapter claims and releases names on its own loop, as its engine adds and removes
/// groups.
final class GroupAdapters: Sendable {
    private struct Names {
        /// The adapter that owns each name.
        var owners: [GroupName: Int] = [:]
        /// The adapters that hold a replica of a name without owning it. If the name has no owner,
        /// several adapters hold it, and `createGroup` has yet to decide which one owns it.
        var strays: [GroupName: [Int]] = [:]

        /// Whether this adapter owns the name now. If not, its replica is a stray.
        mutating func hold(_ name: GroupName, _ index: Int) -> Bool {
            if owners[name] == nil, strays[name] == nil { owners[name] = index }
            guard owners[name] != index else { return true }
            addStray(name, index)
            return false
        }

        mutating func addStray(_ name: GroupName, _ index: Int) {
            if strays[name]?.contains(index) != true { strays[name, default: []].append(index) }
        }
    }

    /// The adapters' names, by index; nil is the shared adapter.
    private let adapters: [String?]
    private let names = Mutex(Names())
    /// Whether each adapter has users' data, as last reported. An adapter that is still starting is
    /// `undecided`.
    private let presences: Mutex<[DataPresence?]>

    var count: Int { adapters.count }

    init(_ adapters: [String?]) {
        self.adapters = adapters
        presences = Mutex([DataPresence?](repeating: .undecided, count: adapters.count))
    }

    /// Records whether an adapter has users' data. Returns the highest `DataPresence` of the other
    /// adapters.
    func exchange(_ dataPresence: DataPresence?, at adapter: Int) -> DataPresence? {
        let all = presences.withLock { presences -> [DataPresence?] in
            presences[adapter] = dataPresence
            return presences
        }
        return all.indices.filter { $0 != adapter }.compactMap { all[$0] }.max()
    }

    /// The adapter that owns a name; nil if none does. Throws `conflict` if several hold it and
    /// none owns it.
    func find(_ name: GroupName) throws(KraftError) -> Int? {
        let (owner, strays) = names.withLock { ($0.owners[name], $0.strays[name]) }
        guard owner == nil, let strays else { return owner }
        throw conflict(name, on: strays, ": createGroup says which of them it is")
    }

    /// Claims a name for `createGroup`, or keeps it. Throws `conflict` if it is on another adapter.
    func claim(_ name: GroupName, at index: Int) throws(KraftError) {
        let others = names.withLock { names -> [Int] in
            if let owner = names.owners[name] { return owner == index ? [] : [owner] }
            if var strays = names.strays[name] {
                guard let own = strays.firstIndex(of: index) else { return strays }
                strays.remove(at: own)
                names.strays[name] = strays
            }
            names.owners[name] = index
            return []
        }
        guard others.isEmpty else { throw conflict(name, on: others) }
    }

    /// Claims a name that an engine already has. Returns false if this adapter's replica is a
    /// stray.
    func holds(_ name: GroupName, at index: Int) -> Bool {
        names.withLock { $0.hold(name, index) }
    }

    /// Like `holds`, for a name from the disk. If another adapter has it too, neither takes
    /// precedence: nobody owns it until `createGroup` decides.
    func recovered(_ name: GroupName, at index: Int) -> Bool {
        names.withLock { names in
            guard !names.hold(name, index) else { return true }
            if let owner = names.owners.removeValue(forKey: name) { names.addStray(name, owner) }
            return false
        }
    }

    /// Releases a name. If exactly one other adapter holds a replica of it, that one now owns it.
    func release(_ name: GroupName, from index: Int) {
        names.withLock { names in
            if names.owners[name] == index { names.owners[name] = nil }
            guard var strays = names.strays[name] else { return }
            strays.removeAll { $0 == index }
            if names.owners[name] == nil, strays.count == 1 {
                names.owners[name] = strays.removeLast()
            }
            names.strays[name] = strays.isEmpty ? nil : strays
        }
    }

    private func conflict(
        _ name: GroupName, on indexes: [Int], _ advice: String = ""
    ) -> KraftError {
        let words = indexes.sorted().map { index in
            adapters[index].map { "adapter \($0)" } ?? "the shared adapter"
        }
        return KraftError(
            .conflict, "group \(name) is on \(words.joined(separator: " and ")) here\(advice)",
            group: name)
    }
}

extension NodeDriver {
    func claim(_ name: GroupName) throws(KraftError) {
        try groupAdapters?.claim(name, at: adapterIndex)
    }

    /// Claims the name of a replica that the engine has created by itself, at a leader's request or
    /// in a split. Returns false if the name is in use on another adapter. Then the replica must
    /// not be opened.
    func tryClaim(_ name: GroupName) -> Bool {
        guard let groupAdapters, !groupAdapters.holds(name, at: adapterIndex) else { return true }
        reportStray(name)
        return false
    }

    /// Claims the names of the groups that were recovered from disk.
    func claimRecovered() {
        guard let groupAdapters else { return }
        for slot in engine.slots {
            let name = engine.status(of: slot).name
            if !groupAdapters.recovered(name, at: adapterIndex) { reportStray(name) }
        }
    }

    /// Shares with the other adapters whether this adapter has users' data. When nodes were
    /// bootstrapped differently, the data of the whole node decides the conflict.
    func exchangeDataPresence() {
        guard let groupAdapters else { return }
        let others = groupAdapters.exchange(engine.dataPresenceOfGroups, at: adapterIndex)
        engine.setDataPresenceOfOtherLoops(others)
    }

    private func reportStray(_ name: GroupName) {
        logger.error(
            "another adapter also has a group of this name", metadata: ["group": "\(name)"])
    }

    /// Releases a name if this adapter's engine has no such group.
    func releaseIfGone(_ name: GroupName) {
        if let groupAdapters, engine.slot(of: name) == nil {
            groupAdapters.release(name, from: adapterIndex)
        }
    }
}
