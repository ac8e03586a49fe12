import KraftDirectory

/// One page of a list of keyspaces.
public struct KeyspacePage: Hashable, Sendable {
    /// In ascending order.
    public let names: [String]
    /// The name from which the next page is read; nil after the last page. It never expires.
    public let next: String?
}

extension KraftCluster {
    private static let keyspacePageLimit: Int = 10_000

    /// Reads one page of the names of the cluster's keyspaces, also of those that this node hasn't opened.
    /// It has each keyspace that was created before the call, unless its deletion has begun.
    ///
    /// - Parameter prefix: What the names must begin with.
    /// - Parameter start: The `next` of the previous page; nil for the first page.
    /// - Parameter limit: The most names in the page, 1 to 10,000.
    /// - Parameter timeout: How long to wait for the directory.
    /// - Throws: `notImplemented` with manual placement; `unavailable` if the directory doesn't answer.
    public func keyspaceNames(
        prefix: String = "", from start: String? = nil, limit: Int = 1_000, timeout: Duration? = nil
    ) async throws(KraftError) -> KeyspacePage {
        guard (1...KraftCluster.keyspacePageLimit).contains(limit) else {
            throw KraftError(.badRequest, "limit: 1 to \(KraftCluster.keyspacePageLimit)")
        }
        let first: GroupName? = start.flatMap { GroupName($0) }
        guard first != nil || start == nil else {
            throw KraftError(.badRequest, "from: must be the next of the previous page")
        }
        try await kraft.waitUntilStarted()
        guard await hasDirectory() else { throw .noDirectory }
        let end: ContinuousClock.Instant = deadline(timeout)
        guard await Backoff().poll(until: end, { await kraft.agent.catchUp(until: end) }) else {
            throw KraftError(.unavailable, "the directory doesn't answer", group: .directory)
        }
        let table: DirectoryTable = kraft.agent.table
        var names: [String] = []
        for name in table.keyspaceNames(prefix: prefix, from: first)
        where table.offers(keyspace: name) && name.string != Keyspaces.ownName {
            guard names.count < limit else { return KeyspacePage(names: names, next: name.string) }
            names.append(name.string)
        }
        return KeyspacePage(names: names, next: nil)
    }
}
