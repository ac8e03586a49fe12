// The linearizability checker searches each key separately. But the keys of one Raft group share a
// log, and a key's version is the log index of its last write. This file gives each key's model the
// indexes that other keys have used, which rules out orders that would otherwise seem possible.

extension KeyValueModel {
    /// Returns each key's model. Answers about the other keys of a group tell which log indexes no
    /// write of this key can have. If several groups answered for a key, its versions come from
    /// several logs and need not rise.
    public func models(for history: History<KeyValueModel>) -> (_ object: String) -> KeyValueModel {
        guard versionsRise, !keysMove else { return { _ in self } }
        var groups: [String: Set<String>] = [:]
        for entry in history.entries {
            if let group = entry.server.group { groups[entry.object, default: []].insert(group) }
        }
        var named: [String: NamedIndexes] = [:]
        for entry in history.entries {
            guard let group = groups[entry.object]?.first, groups[entry.object]?.count == 1,
                let version = entry.answer?.version, version > 0
            else { continue }
            named[group, default: NamedIndexes()].add(version, by: entry.object)
        }
        let taken = named.mapValues { TakenIndexes(named: $0.indexes) }
        return { object in
            var model = self
            guard let group = groups[object]?.first else { return model }
            guard groups[object]?.count == 1 else {
                model.versionsRise = false
                return model
            }
            if let taken = taken[group] {
                model.taken = taken.without(named[group]?.own[object]?.sorted() ?? [])
            }
            return model
        }
    }
}

/// The log indexes that answers mention, and the keys that these answers are about.
private struct NamedIndexes {
    private var keys: [UInt64: String] = [:]
    /// For each key, the indexes that only answers about this key mention.
    private(set) var own: [String: Set<UInt64>] = [:]

    var indexes: [UInt64] { keys.keys.sorted() }

    mutating func add(_ index: UInt64, by key: String) {
        guard let first = keys[index] else {
            keys[index] = key
            own[key, default: []].insert(index)
            return
        }
        if first != key { own[first]?.remove(index) }
    }
}
