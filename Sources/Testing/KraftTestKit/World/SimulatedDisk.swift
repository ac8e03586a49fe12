import KraftEngine

/// One node's disk: what is in the page cache, what is durable, and what isn't synced yet.
///
/// A write is in the cache once the operating system has taken it, and durable once its sync has
/// ended. A killed process loses nothing from the cache. A power cut may lose any part of the
/// unsynced data, sector by sector. After a failed sync, the cache may still show the bytes to
/// every reader although no later sync writes them, because the kernel considers them clean.
///
/// The disk holds the log's segment files and the snapshot files. A starting engine reads it
/// directly, as its `LogDirectory`. After that, `Simulation+Disk.swift` executes the engine's
/// operations on it, and adds their delays. "Decay" is damage to data that was already durable.
final class SimulatedDisk: LogDirectory {
    static let sectorSize = 512

    struct Write {
        var offset: Int
        var bytes: [UInt8]
        var range: Range<Int> { offset..<offset + bytes.count }
    }

    struct Segment {
        var number: UInt64
        /// What a process reads.
        var cached: [UInt8]
        /// What certainly survives a power cut.
        var durable: [UInt8]
        /// All bytes from here on are zero, in the cache and on the disk.
        var usedEnd: Int
        /// Writes that are in the cache but not durable yet, in order.
        var unsynced: [Write] = []
        /// The cache holds bytes that no sync will ever make durable.
        var isStale = false
        /// Whether its directory entry survives a power cut.
        var isEntryDurable = true
        var isHeaderSound = true
    }

    /// How a log can be damaged while nobody writes to it.
    enum Decay: CaseIterable {
        case flippedBit, zeroedSectors, cutSegment, blankSegment, lostSegment
    }

    /// A snapshot's file. Its bytes are synced before the file gets its name.
    struct Snapshot {
        var name: SnapshotName
        var bytes: [UInt8]
        /// Whether its directory entry survives a power cut.
        var isEntryDurable = false
        /// Whether a bit was flipped on purpose.
        var isRotten = false
    }

    /// The size of the disk, and how much of it is taken by foreign data.
    var sizeBytes = Int.max
    var foreignBytes = 0
    var freeBytes: Int {
        let own =
            segments.reduce(0) { $0 + $1.cached.count }
            + (snapshots + unfinished).reduce(0) { $0 + $1.bytes.count }
        return max(0, sizeBytes - foreignBytes - own)
    }

    private(set) var snapshots: [Snapshot] = []
    /// Files that have no name yet. A starting node removes them.
    private(set) var unfinished: [Snapshot] = []

    /// Ascending by number.
    @exclusivity(unchecked) private(set) var segments: [Segment] = []
    /// Segments that were removed since the folder was last synced. A power cut may bring them
    /// back.
    private var ghosts: [Segment] = []
    /// The first segment that is still needed. Earlier ones may still exist, because a power cut
    /// can bring them back.
    @exclusivity(unchecked) private(set) var firstNeeded: UInt64 = 1
    /// How many more operations a starting node can perform before the power fails.
    private var operationsUntilCrash: Int?
    private(set) var didCrash = false
    var coverage = Coverage()
    private var random: SeededRandom
    /// Parses the durable log incrementally, for the invariant checks. See `follow`.
    private var follower = LogFollower()
    /// A segment in which `follower` has found a sound header and nothing else, and which hasn't
    /// changed since.
    @exclusivity(unchecked) private var blankSegment: UInt64?
    /// The log was damaged, and no node has started on it since. `follow` can't parse it until
    /// then.
    @exclusivity(unchecked) private(set) var isDecayed = false
    /// Where the log continued after it had decayed. What precedes that isn't read again.
    @exclusivity(unchecked) private var mark: LogMark?
    var hasDecayed: Bool { mark != nil }
    /// Where the last synced write begins.
    @exclusivity(unchecked) private var lastSync: (segment: UInt64, offset: Int) = (0, 0)

    private(set) var wasRolledBack = false
    private var folderMarks = FolderMarks()

    init(random: SeededRandom) { self.random = random }

    /// A copy of the disk as it is now, whose future may differ.
    func copy(random: SeededRandom) -> SimulatedDisk {
        let copy = SimulatedDisk(random: random)
        (copy.sizeBytes, copy.foreignBytes) = (sizeBytes, foreignBytes)
        copy.copyFiles(of: self)
        (copy.isDecayed, copy.mark) = (isDecayed, mark)
        return copy
    }

    /// Replaces everything on the disk with an older copy.
    func rollBack(to copy: SimulatedDisk) {
        copyFiles(of: copy)
        (isDecayed, wasRolledBack) = (true, true)
    }

    func erase() { (segments, ghosts, snapshots, unfinished) = ([], [], [], []) }

    private func copyFiles(of other: SimulatedDisk) {
        (snapshots, unfinished) = (other.snapshots, other.unfinished)
        (segments, ghosts) = (other.segments, other.ghosts)
        (firstNeeded, lastSync, folderMarks) = (
            other.firstNeeded, other.lastSync, other.folderMarks
        )
    }

    private func position(of number: UInt64) -> Int? {
        guard let last = segments.last, number <= last.number else { return nil }
        // Numbers have no gaps except where a crash removed segments.
        let guess = segments.count - 1 - Int(last.number - number)
        if segments.indices.contains(guess), segments[guess].number == number { return guess }
        return segments.firstIndex { $0.number == number }
    }

    func size(of number: UInt64) -> Int? { position(of: number).map { segments[$0].cached.count } }

    /// Whether no segment is marked with a later format.
    var hasOldestFormat: Bool {
        (segments + ghosts).allSatisfy { segment in
            let format = try? FormatVersion.oldest(among: [Array(segment.cached.prefix(4_096))])
            return format == .oldest
        }
    }

    // MARK: While the node runs

    /// Puts a write into the page cache. Returns false if it doesn't fit into the segment.
    func cache(_ write: Write, segment number: UInt64) -> Bool {
        guard let position = position(of: number), write.offset >= 0,
            write.range.upperBound <= segments[position].cached.count
        else { return false }
        SimulatedDisk.copy(write.bytes[...], to: &segments[position].cached, at: write.offset)
        segments[position].unsynced.append(write)
        segments[position].usedEnd = max(segments[position].usedEnd, write.range.upperBound)
        if blankSegment == number { blankSegment = nil }
        return true
    }

    private static func copy(_ bytes: ArraySlice<UInt8>, to target: inout [UInt8], at offset: Int) {
        target.withUnsafeMutableBytes { target in
            bytes.withUnsafeBytes { bytes in
                guard let source = bytes.baseAddress else { return }
                (target.baseAddress! + offset).copyMemory(from: source, byteCount: bytes.count)
            }
        }
    }

    /// A data sync of the segment has succeeded.
    func sync(segment number: UInt64) {
        guard let position = position(of: number) else { return }
        if let first = segments[position].unsynced.lazy.map({ $0.offset }).min() {
            lastSync = (number, first)
        }
        for write in segments[position].unsynced {
            SimulatedDisk.copy(write.bytes[...], to: &segments[position].durable, at: write.offset)
        }
        segments[position].unsynced.removeAll(keepingCapacity: true)
    }

    /// A sync has failed. An unknown part of its data is durable.
    ///
    /// - `bytesStay`: the cache still shows the bytes as if they had been written.
    func failSync(segment number: UInt64, bytesStay: Bool) {
        guard let position = position(of: number) else { return }
        let cached = segments[position].cached
        losePower(segment: position)
        guard bytesStay else { return }
        coverage.count(.failedSyncsKeptReadable)
        segments[position].cached = cached
        segments[position].isStale = true
    }

    func read(segment number: UInt64, offset: Int, count: Int) -> [UInt8]? {
        slice(segment: number, offset: offset, count: count).map(Array.init)
    }

    /// Like `read`, without a copy.
    func slice(segment number: UInt64, offset: Int, count: Int) -> ArraySlice<UInt8>? {
        guard let position = position(of: number), offset >= 0 else { return nil }
        let bytes = segments[position].cached
        guard offset <= bytes.count else { return nil }
        return bytes[offset..<min(bytes.count, offset + count)]
    }

    /// Adds a complete segment file. Returns false if one with this number exists.
    func add(_ segment: SegmentPreparation, isEntryDurable: Bool) -> Bool {
        guard position(of: segment.number) == nil else { return false }
        blankSegment = nil
        if let old = segment.recycles {
            remove(old)
            // The recycled file was overwritten with zeros, up to an unknown point.
            if let index = ghosts.firstIndex(where: { $0.number == old }) {
                let size = ghosts[index].durable.count
                let end = random.below(size + 1)
                ghosts[index].durable.replaceSubrange(
                    0..<end, with: repeatElement(0, count: end))
                ghosts[index].cached = ghosts[index].durable
            }
        }
        var bytes = [UInt8](repeating: 0, count: max(segment.sizeBytes, segment.header.count))
        SimulatedDisk.copy(segment.header[...], to: &bytes, at: 0)
        let index = segments.firstIndex { $0.number > segment.number } ?? segments.count
        segments.insert(
            Segment(
                number: segment.number, cached: bytes, durable: bytes,
                usedEnd: segment.header.count,
                isEntryDurable: isEntryDurable),
            at: index)
        return true
    }

    /// Removes a segment. Neither this segment nor any earlier one is needed any more.
    func remove(_ number: UInt64) {
        firstNeeded = max(firstNeeded, number + 1)
        guard let position = position(of: number) else { return }
        let segment = segments.remove(at: position)
        if segment.isEntryDurable { ghosts.append(segment) }
    }

    /// The folder was synced, so the segment's name survives a power cut.
    func syncEntry(segment number: UInt64) {
        ghosts = []
        guard let position = position(of: number) else { return }
        segments[position].isEntryDurable = true
    }

    // MARK: Snapshots

    /// Writes the next bytes of a snapshot that has no name yet. Returns false if they don't follow
    /// the bytes before.
    func write(_ bytes: [UInt8], of name: SnapshotName, at offset: Int) -> Bool {
        if offset == 0 {
            unfinished.removeAll { $0.name == name }
            unfinished.append(Snapshot(name: name, bytes: []))
        }
        guard let index = unfinished.firstIndex(where: { $0.name == name }),
            unfinished[index].bytes.count == offset
        else { return false }
        unfinished[index].bytes += bytes
        return true
    }

    /// Gives an unfinished, synced snapshot its name.
    func nameSnapshot(_ name: SnapshotName) {
        guard let index = unfinished.firstIndex(where: { $0.name == name }) else { return }
        snapshots.removeAll { $0.name == name }
        snapshots.append(unfinished.remove(at: index))
    }

    /// The folder of the snapshots was synced.
    func syncSnapshotEntries() {
        for index in snapshots.indices { snapshots[index].isEntryDurable = true }
    }

    func snapshot(_ name: SnapshotName) -> Snapshot? { snapshots.first { $0.name == name } }

    func removeSnapshot(_ name: SnapshotName) {
        snapshots.removeAll { $0.name == name }
        unfinished.removeAll { $0.name == name }
    }

    /// Flips a bit of a snapshot. Returns whether the snapshot exists.
    func rot(_ name: SnapshotName, bit: Int) -> Bool {
        guard let index = snapshots.firstIndex(where: { $0.name == name }),
            !snapshots[index].bytes.isEmpty
        else { return false }
        let bit = bit % (snapshots[index].bytes.count * 8)
        snapshots[index].bytes[bit / 8] ^= 1 << UInt8(bit % 8)
        snapshots[index].isRotten = true
        return true
    }

    func snapshotNames() throws(KraftError) -> [SnapshotName] {
        try operate()
        unfinished.removeAll()
        return snapshots.map(\.name)
    }

    /// Snapshots whose names weren't made durable by a sync of the folder may be lost.
    private func loseSnapshotNames(_ cut: PowerCut) {
        unfinished.removeAll()
        snapshots.removeAll { snapshot in
            let isLost = !snapshot.isEntryDurable && losesName(cut)
            if isLost { coverage.count(.snapshotNamesLost) }
            return isLost
        }
        syncSnapshotEntries()
    }

    // MARK: Following the log

    /// Passes on the records that have become durable since the last call.
    func follow(_ onRecord: (LogFollower.Record) -> Void) throws(KraftError) {
        for position in segments.indices {
            let number: UInt64 = segments[position].number
            guard number >= max(follower.segment, firstNeeded), segments[position].isEntryDurable
            else { continue }
            if number == blankSegment { continue }
            var failure: KraftError?
            segments[position].durable.withUnsafeBytes { bytes in
                do throws(KraftError) {
                    _ = try follower.read(number, bytes, onRecord: onRecord)
                } catch {
                    failure = error
                }
            }
            if let failure { throw failure }
            if segments[position].usedEnd <= Block.alignment, segments[position].unsynced.isEmpty {
                blankSegment = number
            }
        }
    }

    /// Makes the next `follow` start at the first record again.
    ///
    /// Returns true if it starts where the log continued after damage, and not at the log's
    /// beginning.
    func followAgain() -> Bool {
        blankSegment = nil
        if let mark, mark.segment >= firstNeeded {
            follower = LogFollower(after: mark)
            return true
        }
        mark = nil
        let first = segments.first { $0.number >= firstNeeded }
        follower = LogFollower(firstSegment: first?.number ?? 1)
        return false
    }

    // MARK: Decay

    /// Whether everything that was written is durable.
    var isSettled: Bool { segments.allSatisfy { $0.unsynced.isEmpty && !$0.isStale } }

    /// Damages the log while nobody writes to it, but only in ways that can be told from a write
    /// torn by a power cut: the last write is never zeroed. Returns whether there was anything to
    /// damage.
    func decay(_ kind: Decay) -> Bool {
        // A segment's header takes its first 8 sectors (4 KiB), and the records follow.
        let used = segments.indices.filter { index in
            segments[index].number >= firstNeeded && usedSectors(index).contains { $0 >= 8 }
        }
        guard let last = used.last else { return false }
        let index = used[random.below(used.count)]
        // Each segment's header holds the folder's identity. At least one of them stays intact.
        let isAlone = !segments.indices.contains {
            $0 != index && segments[$0].number >= firstNeeded && segments[$0].isHeaderSound
        }
        let first = isAlone ? 8 : 0
        segments[index].usedEnd = .max
        switch kind {
        case .flippedBit:
            let sectors = usedSectors(index).filter { $0 >= first }
            guard let sector = random.element(sectors) else { return false }
            if sector < 8 { segments[index].isHeaderSound = false }
            let bit = random.below(SimulatedDisk.sectorSize * 8)
            segments[index].durable[sector * SimulatedDisk.sectorSize + bit / 8] ^=
                1 << UInt8(bit % 8)
            segments[index].cached = segments[index].durable
        case .zeroedSectors:
            var sectors = usedSectors(index).filter { $0 >= first }
            if index == last {
                guard lastSync.segment == segments[index].number else { return false }
                sectors.removeAll { ($0 + 8) * SimulatedDisk.sectorSize > lastSync.offset }
            }
            guard let sector = random.element(sectors) else { return false }
            if sector < 8 { segments[index].isHeaderSound = false }
            let start = sector * SimulatedDisk.sectorSize
            let count = SimulatedDisk.sectorSize * (1 + random.below(8))
            let end = min(start + count, segments[index].durable.count)
            segments[index].durable.replaceSubrange(
                start..<end, with: repeatElement(0, count: end - start))
            segments[index].cached = segments[index].durable
        case .cutSegment:
            let sectors = segments[index].durable.count / SimulatedDisk.sectorSize
            let count = first + random.below(sectors - first)
            if count < 8 { segments[index].isHeaderSound = false }
            segments[index].durable.removeSubrange((count * SimulatedDisk.sectorSize)...)
            segments[index].cached = segments[index].durable
        case .blankSegment:
            guard !isAlone else { return false }
            segments[index].isHeaderSound = false
            segments[index].durable = [UInt8](repeating: 0, count: segments[index].durable.count)
            segments[index].cached = segments[index].durable
        case .lostSegment:
            guard !isAlone, index != last else { return false }
            segments.remove(at: index)
        }
        isDecayed = true
        return true
    }

    /// Flips a bit in the first occurrence of these bytes in the log. Returns whether they occur.
    func decay(within bytes: [UInt8]) -> Bool {
        for index in segments.indices {
            guard let found = segments[index].durable.firstRange(of: bytes) else { continue }
            segments[index].durable[found.lowerBound + random.below(bytes.count)] ^= 1
            segments[index].usedEnd = .max
            segments[index].cached = segments[index].durable
            isDecayed = true
            return true
        }
        return false
    }

    private func usedSectors(_ index: Int) -> [Int] {
        let bytes = segments[index].durable
        return (0..<bytes.count / SimulatedDisk.sectorSize).filter { sector in
            let start = sector * SimulatedDisk.sectorSize
            return bytes[start..<start + SimulatedDisk.sectorSize].contains { $0 != 0 }
        }
    }

    /// A node has started on the damaged log and continues it at `mark`.
    func continueLog(at mark: LogMark) {
        isDecayed = false
        self.mark = mark
        blankSegment = nil
        follower = LogFollower(after: mark)
    }

    // MARK: Crashes

    /// What happens to the data that isn't durable.
    enum PowerCut: CaseIterable {
        /// Chosen at random.
        case any
        case lost, kept
        /// `torn` loses the end of the unsynced data, and `hole` some sectors in the middle.
        /// `mixed` loses a random number of the newest writes to each sector.
        case torn, hole, mixed
    }

    private func losesName(_ cut: PowerCut) -> Bool {
        switch cut {
        case .lost: true
        case .kept: false
        default: random.chance(500)
        }
    }

    /// The power fails. Any part of what isn't durable may be lost.
    func losePower(_ cut: PowerCut = .any) {
        loseSnapshotNames(cut)
        segments.removeAll { segment in
            let isLost = !segment.isEntryDurable && losesName(cut)
            if isLost { coverage.count(.preparationsLost) }
            return isLost
        }
        for position in segments.indices {
            segments[position].isEntryDurable = true
            losePower(segment: position, cut)
        }
        for ghost in ghosts where losesName(cut) {
            let index = segments.firstIndex { $0.number > ghost.number } ?? segments.count
            segments.insert(ghost, at: index)
        }
        ghosts = []
    }

    private func losePower(segment position: Int, _ cut: PowerCut = .any) {
        if segments[position].isStale {
            segments[position].isStale = false
            coverage.count(.staleCachesLost)
            segments[position].cached = segments[position].durable
        }
        let writes = segments[position].unsynced
        segments[position].unsynced.removeAll()
        guard !writes.isEmpty else { return }
        let sectors = SimulatedDisk.sectors(of: writes)
        // Skip the first case, which is `any` itself.
        switch cut == .any ? PowerCut.allCases[1 + random.below(5)] : cut {
        case .lost:
            coverage.count(.writesLostAtPowerCut)
        case .kept:
            coverage.count(.writesKeptAtPowerCut)
            keep(sectors, of: writes, segment: position) { $0 }
        case .torn:
            coverage.count(.writesTornAtPowerCut)
            let end = sectors.lowerBound + random.below(sectors.count + 1)
            keep(sectors.lowerBound..<end, of: writes, segment: position) { $0 }
        case .hole:
            // Sectors reach the disk in any order, so later ones may be there without earlier ones.
            coverage.count(.holesAtPowerCut)
            let start = sectors.lowerBound + random.below(min(sectors.count, 9))
            let end = min(sectors.upperBound, start + 1 + random.below(9))
            keep(sectors.lowerBound..<start, of: writes, segment: position) { $0 }
            keep(end..<sectors.upperBound, of: writes, segment: position) { $0 }
        case .any, .mixed:
            coverage.count(.writesTornAtPowerCut)
            keep(sectors, of: writes, segment: position) { [self] in random.below($0 + 1) }
        }
        segments[position].cached = segments[position].durable
    }

    /// For each of these sectors, makes the oldest writes to it durable. `count` gets the number of
    /// writes and returns how many to keep.
    private func keep(
        _ sectors: Range<Int>, of writes: [Write], segment position: Int, count: (Int) -> Int
    ) {
        for sector in sectors {
            let bounds =
                sector * SimulatedDisk.sectorSize..<(sector + 1) * SimulatedDisk.sectorSize
            let here = writes.filter { $0.range.overlaps(bounds) }
            guard !here.isEmpty else { continue }
            for write in here.prefix(count(here.count)) {
                let part = write.range.clamped(to: bounds)
                let bytes = write.bytes[
                    part.lowerBound - write.offset..<part.upperBound - write.offset]
                SimulatedDisk.copy(
                    bytes, to: &segments[position].durable, at: part.lowerBound)
            }
        }
    }

    private static func sectors(of writes: [Write]) -> Range<Int> {
        let first = writes.reduce(Int.max) { min($0, $1.range.lowerBound) } / sectorSize
        let last = (writes.reduce(0) { max($0, $1.range.upperBound) } + sectorSize - 1) / sectorSize
        return first..<max(first, last)
    }

    // MARK: LogDirectory, while a node starts

    /// Counts one operation of a starting node. Throws if the planned power cut is due.
    private func operate() throws(KraftError) {
        guard let left = operationsUntilCrash else { return }
        guard left > 0 else {
            didCrash = true
            throw KraftError(.storage, "simulated power cut")
        }
        operationsUntilCrash = left - 1
    }

    /// Plans a power cut after this many operations of a starting node; nil for none.
    func begin(operationsUntilCrash: Int?) {
        self.operationsUntilCrash = operationsUntilCrash
        didCrash = false
    }

    func segmentNumbers() throws(KraftError) -> [UInt64] {
        try operate()
        return segments.map(\.number)
    }

    func load(segment number: UInt64) throws(KraftError) -> Block {
        try operate()
        guard let position = position(of: number) else {
            throw KraftError(.storage, "no segment \(number)")
        }
        let bytes = segments[position].cached
        let block = Block(capacity: bytes.count)
        block.load { memory in
            // Writing zeros is faster than copying them.
            let used: Int = min(bytes.count, segments[position].usedEnd)
            bytes[..<used].withUnsafeBytes { memory.copyMemory(from: $0) }
            UnsafeMutableRawBufferPointer(rebasing: memory[used...])
                .initializeMemory(as: UInt8.self, repeating: 0)
            return bytes.count
        }
        return block
    }

    func prepare(_ segment: SegmentPreparation) throws(KraftError) {
        do throws(KraftError) {
            try operate()
        } catch {
            if random.chance(500) { _ = add(segment, isEntryDurable: false) }
            throw error
        }
        guard freeBytes >= segment.sizeBytes + segment.spareBytes else {
            throw KraftError(.storage, "no space left for segment \(segment.number)")
        }
        guard add(segment, isEntryDurable: true) else {
            throw KraftError(.storage, "segment \(segment.number) exists")
        }
    }

    func rewrite(
        segment number: UInt64, offset: Int, _ bytes: UnsafeRawBufferPointer
    ) throws(KraftError) {
        try operate()
        guard cache(Write(offset: offset, bytes: Array(bytes)), segment: number) else {
            throw KraftError(.storage, "no room in segment \(number)")
        }
    }

    func marks() throws(KraftError) -> FolderMarks? { folderMarks }

    func mark(store: UInt64) throws(KraftError) {
        folderMarks = FolderMarks(folder: store, snapshots: store)
    }

    func sync() throws(KraftError) {
        try operate()
        ghosts = []
        for position in segments.indices {
            sync(segment: segments[position].number)
            segments[position].isEntryDurable = true
        }
        syncSnapshotEntries()
    }
}
