import Synchronization

/// Keeps the states of a node's groups in memory while a backup downloads them. `BackupService`
/// owns it.
///
/// A *frozen* group is a copy-on-write view of a group's state. A *cut* is the set of frozen groups
/// of one backup, under an id that the backup chose. A cut is freed when its backup ends, or after
/// `idleLimit` if the backup has died.
final class FrozenCuts: Sendable {
    /// The most cuts at a time. Each cut retains the old version of all data that is written while
    /// it exists.
    private static let countLimit = 4
    /// A cut that nobody reads for so long is freed.
    private static let idleLimit = Duration.seconds(60)

    private struct Kept {
        /// Each group with the offset of its next chunk. A group is removed while a chunk is being
        /// read, and after its last chunk.
        var groups: [GroupName: (group: FrozenGroup, offset: Int)] = [:]
        /// How many groups the cut has, and how many of them have been read to their end.
        var counts = (all: 0, read: 0)
        var lastUse = Environment.now
        var expiry: Task<Void, Never>?
    }

    private let cuts = Mutex([UInt64: Kept]())

    func add(_ groups: [(GroupName, FrozenGroup)], as cut: UInt64) throws(KraftError) {
        let isAdded = cuts.withLock { cuts in
            guard cuts.count < FrozenCuts.countLimit, cuts[cut] == nil else { return false }
            var kept = Kept()
            for (name, group) in groups { kept.groups[name] = (group, 0) }
            kept.counts.all = groups.count
            kept.expiry = Environment.spawn { [weak self] in
                while let end = self?.expire(cut) {
                    guard (try? await Environment.sleep(until: end)) != nil else { return }
                }
            }
            cuts[cut] = kept
            return true
        }
        guard isAdded else {
            throw KraftError(.overloaded, "\(FrozenCuts.countLimit) backups are under way")
        }
    }

    /// Frees the cut if it has been idle for too long. Returns when to check again, or nil if the
    /// cut is gone.
    private func expire(_ cut: UInt64) -> ContinuousClock.Instant? {
        guard let lastUse = cuts.withLock({ $0[cut]?.lastUse }) else { return nil }
        if lastUse + FrozenCuts.idleLimit > Environment.now {
            return lastUse + FrozenCuts.idleLimit
        }
        remove(cut)
        return nil
    }

    /// Frees a cut. Returns its number of groups if all were read completely, and otherwise 0.
    @discardableResult
    func remove(_ cut: UInt64) -> Int {
        guard let kept = cuts.withLock({ $0.removeValue(forKey: cut) }) else { return 0 }
        kept.expiry?.cancel()
        return kept.counts.read == kept.counts.all ? kept.counts.all : 0
    }

    /// Returns a group's next chunk, which must begin at `offset`. Each chunk can be read once. A
    /// short chunk is the last one.
    func read(_ name: GroupName, of cut: UInt64, at offset: Int) async throws(KraftError) -> [UInt8]
    {
        let found = cuts.withLock { cuts -> FrozenGroup? in
            guard cuts[cut]?.groups[name]?.offset == offset else { return nil }
            return cuts[cut]?.groups.removeValue(forKey: name)?.group
        }
        guard let found else {
            throw KraftError(.unavailable, "the state of \(name) is no longer kept", group: name)
        }
        let (rest, chunk) = try await BackupQueue.run {
            Result { () throws(KraftError) -> (FrozenGroup, [UInt8]) in
                var rest = found
                let chunk = try rest.next()
                return (rest, chunk)
            }
        }.get()
        cuts.withLock { cuts in
            cuts[cut]?.lastUse = Environment.now
            guard chunk.count == FrozenGroup.chunkSizeBytes else {
                cuts[cut]?.counts.read += 1
                return
            }
            cuts[cut]?.groups[name] = (rest, offset + chunk.count)
        }
        return chunk
    }
}
