import KraftLoop
import Logging

/// Schedules the workers that update the caches of one event loop's replicas. A cache is data that
/// a replica derives from its state and doesn't replicate, such as a search index: see
/// `CachingStateMachine`.
///
/// A timer checks each replica at every tick. A job starts if the replica has applied entries since
/// its last job, or if the pause that the machine asked for is over. A replica has at most one job
/// at a time. The timer runs only while some replica has a cache.
///
/// `@unchecked Sendable`: loop-confined; workers only pass the keeper back to the loop.
final class CacheKeeper: @unchecked Sendable {
    private static let tickMilliseconds: UInt64 = 50

    private struct Entry {
        /// The applied index of the state that the last job was given.
        var index: LogIndex?
        /// When the machine wants to be called again, even if its state hasn't changed.
        var due = Instant.zero
        var isRunning = false
    }

    private unowned let driver: NodeDriver
    private let files: CacheFiles
    private var entries: [GroupName: Entry] = [:]
    private var timer: LoopTimer?

    init(_ driver: NodeDriver, dataDirectory: String) {
        self.driver = driver
        files = CacheFiles(
            folder: Folder(Folder(dataDirectory).path(of: "caches")), logger: driver.logger)
    }

    /// Registers a replica of a `CachingStateMachine` when it is opened.
    func add(_ name: GroupName, _ traits: MachineTraits) {
        guard traits.tendsCache else { return }
        if entries[name] == nil { entries[name] = Entry() }
        guard timer == nil else { return }
        timer = LoopTimer(driver.loop, everyMilliseconds: CacheKeeper.tickMilliseconds) {
            [unowned self] in
            for name in entries.keys { updateIfDue(name) }
            if entries.isEmpty { timer.take()?.stop() }
        }
        // When the timer starts, also delete the cache files of groups that are no longer here.
        let held = Set(driver.engine.slots.map { driver.engine.name(of: $0).string })
        _ = Workers.caches.run { [files] in files.removeAll(but: held) }
    }

    private func updateIfDue(_ name: GroupName) {
        guard driver.isServing, let entry = entries[name], !entry.isRunning else { return }
        guard let slot = driver.engine.slot(of: name) else {
            entries[name] = nil
            _ = Workers.caches.run { [files] in try? files.folder.remove(name.string) }
            return
        }
        let index = driver.appliedIndex(of: slot)
        guard index != entry.index || entry.due <= driver.now, slot.rawValue < driver.groups.count,
            let box = driver.groups[slot.rawValue]?.box, box.readiness == .ready,
            let machine = box.caching
        else { return }
        entries[name] = Entry(index: index, isRunning: true)
        _ = Workers.caches.run { [self, file = files.file(of: name), loop = driver.loop] in
            let pause = machine.tendCache(file: file)
            loop.execute { [self] in
                entries[name]?.isRunning = false
                entries[name]?.due = pause.map { driver.now + Nanoseconds($0) } ?? .never
                if pause == .zero { updateIfDue(name) }
            }
        }
    }
}

/// Stores one cache file for each group: the content, followed by its XXH3 checksum. All calls
/// block.
private struct CacheFiles: Sendable {
    let folder: Folder
    let logger: Logger

    func file(of group: GroupName) -> CacheFile {
        CacheFile {
            guard var bytes = try? BackupFolder(folder.path).read(group.string, limit: .max) else {
                return nil
            }
            let end = Array(bytes.suffix(8))
            bytes.removeLast(end.count)
            if end == CacheFiles.bytes(of: RunningChecksum.of(bytes)) { return bytes }
            logger.warning(
                "a cache is damaged, and is built again", metadata: ["group": "\(group)"])
            return nil
        } write: { content in
            do throws(KraftError) { try save(content, as: group.string) } catch {
                logger.warning(
                    "a cache can't be saved",
                    metadata: ["group": "\(group)", "reason": "\(error.message)"])
            }
        }
    }

    private func save(_ content: CacheFile.Content, as name: String) throws(KraftError) {
        try? folder.make(isPrivate: true)
        try? folder.remove(name + BackupFolder.unfinishedSuffix)
        // Leave no partial file behind: the log needs the disk space more than a cache does.
        defer { try? folder.remove(name + BackupFolder.unfinishedSuffix) }
        let files = BackupFolder(folder.path)
        var sum = RunningChecksum()
        var (draft, failure): (_, KraftError?) = (try files.begin(name), nil)
        content { bytes in
            sum.add(bytes)
            for start in stride(from: 0, to: bytes.count, by: 64 << 10) where failure == nil {
                do throws(KraftError) {
                    try draft.append(Array(bytes[start...].prefix(64 << 10)))
                } catch { failure = error }
            }
        }
        if let failure { throw failure }
        try draft.append(CacheFiles.bytes(of: sum.value))
        try draft.finish()
    }

    func removeAll(but kept: Set<String>) {
        for name in (try? folder.names()) ?? [] where !kept.contains(name) {
            try? folder.remove(name)
        }
    }

    private static func bytes(of checksum: UInt64) -> [UInt8] {
        withUnsafeBytes(of: checksum.littleEndian) { Array($0) }
    }
}
