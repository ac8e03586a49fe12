import Dispatch
import Foundation
import KraftLoop
import Synchronization

/// Manages the folders of state machines on disk (`state/<group>`), and the serial queues of all
/// machines that apply off the event loop. Loop-confined.
///
/// Each `MachineWorker` gets a `Lane` from here: a queue together with a folder. The driver deletes
/// the folders of removed groups through the same queues, so a deletion never overlaps with a
/// machine's work.
final class StateFolders {
    static let folderName = "state"

    /// The serial queue and the folder of one group name. Successive replicas with that name share
    /// the lane, so each replica is closed before the next is opened.
    final class Lane: Sendable {
        let folder: Folder
        private let root: Root
        private let queue: DispatchQueue
        private let jobs: DispatchGroup
        /// The job that the queue is running, and when that began.
        let running = Mutex<(job: StuckWorker.Job, since: Instant)?>(nil)

        fileprivate init(_ folder: Folder, in root: Root, jobs: DispatchGroup) {
            (self.folder, self.root, self.jobs) = (folder, root, jobs)
            queue = DispatchQueue(label: "kraft.machine")
        }

        func run(_ job: StuckWorker.Job, _ body: @escaping @Sendable () -> Void) {
            queue.async(group: jobs) { [self] in
                running.withLock { $0 = (job, .loopClock) }
                body()
                running.withLock { $0 = nil }
            }
        }

        /// No further job starts until each `suspend` has had its `resume`.
        func suspend() { queue.suspend() }
        func resume() { queue.resume() }

        func makeFolder() throws {
            try root.claim()
            try folder.make(isPrivate: true)
        }

        /// Records the machine's checkpoint in a file beside its folder. Offline recovery reads
        /// that file, because it can't open the machine. If the write fails, the earlier record
        /// stays, and is still a valid lower bound.
        func notePersisted(_ checkpoint: DiskCheckpoint) {
            guard let (id, position) = checkpoint.origin else { return }
            let numbers = [id.rawValue, position.index.rawValue, position.term.rawValue]
            _ = try? StateFolders.note(beside: folder, in: root.folder).write(
                numbers.map { "\($0)" })
        }

        func removeFolder() throws {
            try root.claim()
            try? root.folder.remove(StateFolders.note(beside: folder, in: root.folder).name)
            guard FileManager.default.fileExists(atPath: folder.path) else { return }
            try FileManager.default.removeItem(atPath: folder.path)
        }
    }

    /// The folder `state`. A marker file in it holds the id of the node's log. Without that marker
    /// the folder may belong to somebody else, so nothing in it is touched.
    fileprivate final class Root: Sendable {
        let folder: Folder
        private let id: [String]
        private let lock = Mutex(())
        /// The marker's name is not a legal group name, so it can't collide with a group's folder.
        var mark: MarkFile { MarkFile(folder: folder, name: "+id") }

        init(dataFolder: Folder, store: UInt64) {
            folder = Folder(dataFolder.path(of: StateFolders.folderName))
            id = [String(store, radix: 16)]
        }

        var isOwn: Bool { (try? mark.read()) == id }

        func claim() throws {
            try lock.withLock { _ in
                guard !isOwn else { return }
                try folder.make(isPrivate: true)
                let isEmpty = try folder.names().allSatisfy {
                    $0 == "lost+found" || $0 == mark.name + Folder.temporarySuffix
                }
                guard isEmpty else {
                    throw KraftError(.storage, "\(folder.path) has files that aren't this node's")
                }
                guard try mark.write(id) else { throw KraftError(.storage, "the disk is full") }
            }
        }
    }

    private struct WeakLane {
        weak var lane: Lane?
    }

    /// Tracks the unfinished jobs of all lanes.
    let jobs = DispatchGroup()
    private let root: Root
    private var lanes: [GroupName: WeakLane] = [:]
    /// Groups whose folders are to be deleted unless the engine still has the group.
    var leftovers: [GroupName] = []
    /// Machines whose workers are suspended until all removals of groups are durable.
    var suspended: [MachineBox] = []

    /// Throws `storage` if the log relies on folders that aren't there: they may be on a volume
    /// that isn't mounted.
    init(dataFolder: Folder, for engine: borrowing Engine) throws(KraftError) {
        root = Root(dataFolder: dataFolder, store: engine.storeID)
        guard root.isOwn else {
            guard engine.hasStubs else { return }
            throw .missingPart("its folder `state` is missing, or is another node's")
        }
        // If the log may have forgotten groups, no folder can safely be called a leftover.
        guard engine.knowsItsGroups else { return }
        // Any folder may be a leftover. A `+` begins a suffix that isn't part of a group's name.
        leftovers = ((try? root.folder.names()) ?? []).compactMap {
            GroupName(String($0.prefix { $0 != "+" }))
        }
    }

    var markPath: String { root.folder.path(of: root.mark.name) }

    func path(of name: GroupName) -> String { Self.folder(of: name, in: root.folder).path }

    func hasFolder(of name: GroupName) -> Bool {
        FileManager.default.fileExists(atPath: path(of: name))
    }

    static func hasFiles(of name: GroupName, in dataFolder: Folder) -> Bool {
        let root = Folder(dataFolder.path(of: folderName))
        return (try? folder(of: name, in: root).names())?.isEmpty == false
    }

    /// The last entry that the folder of a group is known to hold.
    static func position(of name: GroupName, _ id: GroupID, in dataFolder: Folder) -> EntryPosition?
    {
        let root = Folder(dataFolder.path(of: folderName))
        let lines = try? note(beside: folder(of: name, in: root), in: root).read()
        guard let numbers = lines?.compactMap({ UInt64($0) }), numbers.count == 3,
            numbers[0] == id.rawValue, hasFiles(of: name, in: dataFolder)
        else { return nil }
        return EntryPosition(index: LogIndex(numbers[1]), term: Term(numbers[2]))
    }

    /// The file with the persisted position. It is beside the folder, because only the machine
    /// writes into the folder.
    private static func note(beside folder: Folder, in root: Folder) -> MarkFile {
        MarkFile(folder: root, name: folder.path.dropFirst(root.path.count + 1) + "+position")
    }

    func lane(of name: GroupName) -> Lane {
        if let lane = lanes[name]?.lane { return lane }
        let lane = Lane(Self.folder(of: name, in: root.folder), in: root, jobs: jobs)
        lanes[name] = WeakLane(lane: lane)
        return lane
    }

    var hasJobs: Bool { jobs.wait(timeout: .now()) == .timedOut }

    /// Sorted by group. Includes the workers of removed replicas, which hold up their successors.
    func stuckWorkers(at now: Instant) -> [StuckWorker] {
        let stuck: [StuckWorker] = lanes.compactMap { name, entry in
            guard let lane = entry.lane, let (job, since) = lane.running.withLock({ $0 }) else {
                return nil
            }
            return StuckWorker(of: name, running: job, since: since, now: now)
        }
        return stuck.sorted { $0.group < $1.group }
    }

    private static func folder(of name: GroupName, in root: Folder) -> Folder {
        Folder(root.path(of: name.fileName))
    }

    /// Deletes a group's folder on its lane. If that fails, the next start tries again.
    func remove(_ name: GroupName) {
        if lanes[name]?.lane == nil, !hasFolder(of: name) {
            lanes[name] = nil
            return
        }
        let lane = lane(of: name)
        lane.run(.closing) { try? lane.removeFolder() }
        lanes = lanes.filter { $0.value.lane != nil }
    }
}

extension GroupName {
    /// A name with capital letters gets its hash as a suffix, because some file systems ignore
    /// case.
    var fileName: String {
        guard string != string.lowercased() else { return string }
        var hash = StableHash()
        hash.combine(string)
        return string + "+" + String(hash.value, radix: 16)
    }
}
