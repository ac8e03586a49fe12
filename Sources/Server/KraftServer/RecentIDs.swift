import Synchronization

/// The last ids that were added since the node started.
final class RecentIDs<ID: Sendable>: Sendable {
    /// If there are more, the oldest are forgotten.
    private let limit: Int
    private let recent = Mutex<[ID]>([])

    init(limit: Int) { self.limit = limit }

    var ids: [ID] { recent.withLock { $0 } }

    func add(_ id: ID) {
        recent.withLock { ids in
            ids.append(id)
            if ids.count > limit { ids.removeFirst() }
        }
    }
}
