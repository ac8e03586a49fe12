import Dispatch
import Foundation
import KraftLoop

/// The folders of the machines on disk, `state/<group>`, and the queues of all machines off the loop.
/// Loop-confined.
final class StateFolders {
    static let folderName = "state"

    /// One for all replicas that a name has over time, so that each is closed before the next is opened.
    final class Lane: Sendable {
        let folder: Folder
        private let queue: DispatchQueue
        private let jobs: DispatchGroup

        fileprivate init(_ folder: Folder, jobs: DispatchGroup) {
            (self.folder, self.jobs) = (folder, jobs)
            queue = DispatchQueue(label: "kraft.machine")
        }

        func run(_ job: @escaping @Sendable () -> Void) {
            queue.async(group: jobs) { [self] in withExtendedLifetime(self, job) }
        }

        func removeFolder() throws {
            guard FileManager.default.fileExists(atPath: folder.path) else { return }
            try FileManager.default.removeItem(atPath: folder.path)
        }
    }

    private struct WeakLane {
        weak var lane: Lane?
    }

    /// All that the workers have yet to do.
    let jobs = DispatchGroup()
    private let root: Folder
    private var lanes: [GroupName: WeakLane] = [:]
    /// Groups whose folders may be of no use.
    var leftovers: [GroupName]

    init(dataFolder: Folder) {
        root = Folder(dataFolder.path(of: StateFolders.folderName))
        leftovers = ((try? root.names()) ?? []).compactMap {
            GroupName(String($0.prefix { $0 != "+" }))
        }
    }

    func lane(of name: GroupName) -> Lane {
        if let lane = lanes[name]?.lane { return lane }
        let lane = Lane(folder(of: name), jobs: jobs)
        lanes[name] = WeakLane(lane: lane)
        return lane
    }

    /// Some file systems don't tell capitals from small letters.
    private func folder(of name: GroupName) -> Folder {
        guard name.string != name.string.lowercased() else {
            return Folder(root.path(of: name.string))
        }
        var hash = StableHash()
        hash.combine(name.string)
        return Folder(root.path(of: name.string + "+" + String(hash.value, radix: 16)))
    }

    /// What can't be removed now is tried again at the next start.
    func remove(_ name: GroupName) {
        if lanes[name]?.lane == nil, !FileManager.default.fileExists(atPath: folder(of: name).path)
        {
            lanes[name] = nil
            return
        }
        let lane = lane(of: name)
        lane.run { try? lane.removeFolder() }
        lanes = lanes.filter { $0.value.lane != nil }
    }
}
