import KraftRouting
import RaftCore

/// Reads the files of a backup (one for each group) and redistributes their keys among the groups
/// that they are restored into. Those groups may have other key ranges.
///
/// Operations that were in flight during the backup are resolved first:
/// - Keys that were moving between two groups are taken from the sender's "parcel", its packed copy
///   of them, unless the receiver already had them.
/// - A transaction takes effect if its primary (the group that decides it) had committed it, and is
///   undone otherwise.
///
/// If the backup is one cut, which means that all groups had these states at the same moment, the
/// groups would have reached the same result after a power failure.
package struct BackupContents<Machine: SplittableStateMachine & TransactionalState & Sendable>:
    Sendable
{
    /// Opens a file by its name. The result returns the next bytes, and none at the end.
    package typealias Open = @Sendable (String) throws -> () throws -> [UInt8]

    /// What is remembered about a file, so that only one file at a time needs to be in memory.
    private struct Summary: Sendable {
        var file: String
        var name: SnapshotName
        /// Nil if it isn't known which keys the group owned.
        var descriptor: Descriptor?
        /// The keys that must be taken from its parcel.
        var parcel: KeyPart?
        var byteCount: UInt64
        var time: GroupTime
        /// Whether `descriptor` tells only which share of the keys the file has.
        var mayHaveAnyKey: Bool = false

        var owned: KeyPart? { mayHaveAnyKey ? nil : descriptor?.owned }

        func mayHave(_ part: KeyPart) -> Bool {
            guard let owned, owned.placement == part.placement else {
                return true
            }
            return !(parcel.map { owned.union($0) } ?? owned).isDisjoint(with: part)
        }
    }

    private let open: Open
    private let make: @Sendable () -> Machine
    private var files: [Summary] = []
    private var committed: Set<TransactionID> = []  // ordered: only for look-ups
    private var lastVersion: UInt64 = 0
    /// Whether two states have a key in common. Needed for files that don't say which keys they
    /// have.
    package var overlap: @Sendable (Machine, Machine) -> Bool = { _, _ in false }
    package var sliceSizeBytes = 1 << 20
    /// The true time, if it is known. A file's clock may be ahead of it.
    package var now: GroupTime?

    /// Identifies the backup.
    package private(set) var id: UInt64 = 0
    /// Why the files don't have each key exactly once; nil if they do.
    package private(set) var gap: String?
    /// How many transactions had locked keys.
    package private(set) var openTransactionCount = 0

    /// Whether all groups had these states at the same moment.
    package var isOneCut: Bool {
        gap == nil && files.allSatisfy { $0.name.nonce == files[0].name.nonce }
    }

    /// Whether some keys are in no group's state machine, but only in a parcel.
    package var hasKeysOnTheirWay: Bool { files.contains { $0.parcel != nil } }

    /// Reads and checks all files, one at a time. Throws `storage`.
    ///
    /// - `firstPart`: what a group owned whose file doesn't say so; nil if that isn't known.
    /// - `make`: makes an empty state machine.
    package init(
        files names: [String], firstPart: (GroupName) -> KeyPart?,
        make: @escaping @Sendable () -> Machine, open: @escaping Open
    ) throws(KraftError) {
        (self.open, self.make) = (open, make)
        var locking: [[TransactionID]] = []
        var parcelLocking: [[TransactionID]] = []
        var identity = ByteWriter()
        var assumed: [Int] = []
        var hasPartitionKey: Bool = Machine.traits.partitionKey.isDeclared
        for name in names.sorted() {
            let (file, byteCount) = try read(name)
            let parcel = try self.parcel(of: file, name)
            committed.formUnion(file.machine.committedTransactions)
            committed.formUnion(parcel?.committedTransactions ?? [])
            locking.append(file.machine.lockingTransactions)
            parcelLocking.append(parcel?.lockingTransactions ?? [])
            lastVersion = max(lastVersion, file.state.lastVersion(at: file.name.position))
            let first = firstPart(file.state.name).map { Descriptor(owned: $0, epoch: .first) }
            if file.state.keyRange == nil { assumed.append(files.count) }
            hasPartitionKey = hasPartitionKey || file.state.rules.partitionKey.isDeclared
            files.append(
                Summary(
                    file: name, name: file.name,
                    descriptor: file.state.keyRange?.descriptor ?? first,
                    byteCount: byteCount, time: file.state.time))
            identity.writeString(file.name.fileName)
        }
        id = RunningChecksum.of(identity.bytes)
        if hasPartitionKey { rehash(assumed) }
        let cut = Cut(
            groups: files.compactMap { file in file.descriptor.map { (file.name.group, $0) } })
        gap = cut.gap
        for index in files.indices {
            guard let outgoing = files[index].descriptor?.outgoing, cut.isInParcel(outgoing) else {
                continue
            }
            files[index].parcel = outgoing.part
            locking.append(parcelLocking[index])
        }
        openTransactionCount = Set(locking.joined()).count  // ordered: only counted
    }

    /// Corrects the keys that were assumed for these files. They come from the keyspace that is restored, whose
    /// partition key may give other hashes than the backup has.
    private mutating func rehash(_ assumed: [Int]) {
        let told: KeyPart.Placement? = files.indices.first { !assumed.contains($0) }
            .flatMap { files[$0].descriptor?.owned.placement }
        for index in assumed {
            guard let owned = files[index].descriptor?.owned, owned.placement != .key else {
                continue
            }
            files[index].mayHaveAnyKey = true
            if let told, told != .key, let part = KeyPart(told, borders: owned.borders) {
                files[index].descriptor = Descriptor(owned: part, epoch: .first)
            }
        }
    }

    /// Adds the commit decisions from the backup of another keyspace, for transactions that span
    /// both. Does nothing unless both belong to the same cut.
    package mutating func adoptDecisions<Other>(of other: BackupContents<Other>) {
        guard files.first?.name.nonce == other.files.first?.name.nonce else { return }
        committed.formUnion(other.committed)
    }

    private func read(_ name: String) throws(KraftError) -> (BackupFile<Machine>, UInt64) {
        do {
            let next = try open(name)
            var byteCount: UInt64 = 0
            let file = try BackupFile(into: make()) {
                let bytes = try next()
                byteCount += UInt64(bytes.count)
                return bytes
            }
            // Compact records take more memory than their file.
            return (file, max(byteCount, UInt64(clamping: file.machine.stateSize?.byteCount ?? 0)))
        } catch {
            let reason = (error as? KraftError)?.message ?? "\(error)"
            throw KraftError(.storage, "\(name): can't be read: \(reason)")
        }
    }

    private func parcel(
        of file: BackupFile<Machine>, _ name: String
    ) throws(KraftError) -> Machine? {
        guard let keyRange = file.state.keyRange, keyRange.descriptor.outgoing != nil else {
            return nil
        }
        var machine = make()
        guard let content = Parcel(keyRange.parcel)?.content, machine.unpack(content) else {
            throw KraftError(.storage, "\(name): the keys that it was giving away can't be read")
        }
        return machine
    }

    // MARK: Dividing

    /// For each file, the indexes of the parts that it may have keys of. The parts must be
    /// disjoint.
    private func recipients(among parts: [KeyPart]) -> [[Int]] {
        var indexes: [KeyPart: Int] = [:]  // ordered: only for look-ups
        for (index, part) in parts.enumerated() { indexes[part] = index }
        return files.map { file -> [Int] in
            // Usually a file is for one group, and needn't be compared with all others.
            if file.parcel == nil, let owned = file.owned, let index = indexes[owned] {
                return [index]
            }
            return parts.indices.filter { file.mayHave(parts[$0]) }
        }
    }

    /// Estimates how many bytes of the backup go to each of these key ranges.
    package func byteCounts(for parts: [KeyPart]) -> [UInt64] {
        var counts = parts.map { _ in UInt64(0) }
        for (file, recipients) in zip(files, self.recipients(among: parts)) {
            for index in recipients { counts[index] += file.byteCount / UInt64(recipients.count) }
        }
        return counts
    }

    /// The data for each of the groups that own these key ranges. Keys keep their versions and
    /// expiry times. A group gets the sessions of all files that may have its keys, as in a merge.
    ///
    /// Throws `storage` if a file can't be read, or has keys that are in another one, too.
    package func loads(for parts: [KeyPart]) throws(KraftError) -> [RestoreLoad<Machine>] {
        var machines: [Machine?] = parts.map { _ in nil }
        var times = parts.map { _ in GroupTime.zero }
        var sessions: [SessionTable?] = parts.map { _ in nil }
        let sources = zip(files, self.recipients(among: parts))
        for (summary, recipients) in sources {
            for index in recipients { times[index] = max(times[index], summary.time) }
        }
        for (summary, recipients) in sources where !recipients.isEmpty {
            var file = try resolved(summary)
            for index in recipients {
                let fits = summary.parcel == nil && summary.owned == parts[index]
                if let table = file.state.sessions {
                    sessions[index]?.unite(with: table, at: .zero)
                    if sessions[index] == nil { sessions[index] = table }
                }
                let found = fits ? file.machine : file.machine.split(off: parts[index])
                try add(
                    postponed(found, from: summary.time, to: times[index]), to: &machines[index],
                    from: summary.file)
            }
        }
        return parts.indices.map { index in
            load(
                of: machines[index].take() ?? emptyMachine(), time: times[index],
                sessions: sessions[index])
        }
    }

    /// Prepares one group's data. Skips versions and ids up to the present, because the old cluster
    /// may have run on after the backup, and its clients remember what it issued.
    private func load(
        of machine: consuming Machine, time: GroupTime, sessions: SessionTable?
    ) -> RestoreLoad<Machine> {
        var version = lastVersion
        if let now = now.map({ max($0, time) }) {
            machine.skipAnyIdentifiers(upTo: now)
            version = max(version, now.firstUnusedVersion)
        }
        return RestoreLoad(
            machine, time: time, version: version, sessions: sessions,
            sliceSizeBytes: sliceSizeBytes)
    }

    /// A dry run: does all steps of a restore that need no cluster, one file at a time. Throws
    /// `storage` and `tooLarge`.
    ///
    /// - `count`: how many items a state has.
    package func verify(
        count: (Machine) -> Int
    ) throws(KraftError) -> (itemCount: Int, largestSliceBytes: Int) {
        var (itemCount, largest) = (0, 0)
        let contested = contestedKeys
        var seen: Machine?
        for summary in files {
            var file = try resolved(summary)
            itemCount += count(file.machine)
            var load = load(of: file.machine, time: summary.time, sessions: file.state.sessions)
            largest = max(largest, load.measureSlices())
            if !contested.isEmpty {
                try add(file.machine.split(off: contested), to: &seen, from: summary.file)
            }
        }
        try RestorePiece.checkSlice(of: largest)
        return (itemCount, largest)
    }

    /// The keys that more than one file may have. None in a backup that is one cut.
    private var contestedKeys: KeyPart {
        guard files.count > 1 else { return KeyPart(noneOf: .key) }
        let placement = files[0].descriptor?.owned.placement ?? .key
        var (covered, contested) = (KeyPart(noneOf: placement), KeyPart(noneOf: placement))
        for file in files {
            guard let owned = file.descriptor?.owned, owned.placement == placement else {
                return KeyPart(allOf: .key)
            }
            let part = file.parcel.map { owned.union($0) } ?? owned
            contested = contested.union(part.subtracting(part.subtracting(covered)))
            covered = covered.union(part)
        }
        // The backup's key function may be another than that of these machines.
        return placement.isFunction && !contested.isEmpty ? KeyPart(allOf: .key) : contested
    }

    /// Shifts a state's expiry times to a later clock. A restored group continues with the latest
    /// clock of its files. If that clock is ahead of the true time, the keys of the other files
    /// would otherwise lose some of their remaining time.
    private func postponed(_ machine: Machine, from own: GroupTime, to latest: GroupTime) -> Machine
    {
        guard let start = now.map({ max($0, own) }), start < latest else { return machine }
        var later: Machine = machine
        _ = later.catchUp(by: .milliseconds(latest.milliseconds - start.milliseconds))
        return later
    }

    private func emptyMachine() -> Machine {
        var machine = make()
        return machine.split(off: KeyPart(noneOf: .key))
    }

    /// Reads a file again, adds the keys of its parcel if they count, and ends its transactions.
    private func resolved(_ summary: Summary) throws(KraftError) -> BackupFile<Machine> {
        var (file, _) = try read(summary.file)
        guard file.name == summary.name else {
            throw KraftError(.storage, "\(summary.file): was replaced during the restore")
        }
        if summary.parcel != nil, let parcel = try parcel(of: file, summary.file) {
            file.machine.absorb(parcel)
        }
        file.machine.endTransactions { committed.contains($0) }
        return file
    }

    private func add(
        _ found: Machine, to machine: inout Machine?, from file: String
    ) throws(KraftError) {
        guard machine != nil else {
            machine = found
            return
        }
        guard machine.map({ overlap($0, found) }) != true else {
            throw KraftError(
                .storage,
                "\(file): has keys that are in another file, too. They moved while the backup was "
                    + "made")
        }
        machine?.absorb(found)
    }
}
