import Synchronization

/// A request to a node's `BackupService`: one step of a backup or restore. `ClusterBackup` and
/// `ClusterRestore` send these through `BackupNodes`.
///
/// A *mark* is a leader's summary of a group's state, by which a later step can tell whether the
/// group has changed. A *cut* is the state of all groups at one moment, and has a random id.
package enum BackupRequest: Codable, BinaryCodable, Sendable {
    /// Returns the marks of the groups that the node leads. It first waits for their bulk transactions,
    /// and for those that another keyspace decides.
    case look(withDigests: Bool)
    /// Holds back proposals to those groups for this long. Returns their marks once they have
    /// applied all accepted proposals, and no other keyspace has the decision on one of their locks.
    case pause(milliseconds: UInt64)
    /// Keeps the groups' states in memory, and ends the pause. Fails if a group has changed since
    /// its mark.
    case freeze(cut: UInt64, marks: [UInt8])
    /// The next chunk of a frozen group. It must begin at `offset`.
    case read(cut: UInt64, group: String, offset: Int)
    /// Frees the frozen groups, and ends the pause.
    case end(cut: UInt64)

    // The steps of a restore. They go to a group's leader: see `RestoreOrder`.
    case close(group: String, backup: UInt64, attempt: UInt64)
    case load(group: String, piece: [UInt8])
    case open(group: String, backup: UInt64)
    case cancel(group: String)

    /// The names of all groups that the node has a replica of.
    case list
    /// For a group's leader: an encoded `Reassignment.Change`.
    case reassign(change: [UInt8])
    /// Asks a server for its `KeyspaceEvidence`.
    case evidence
}

extension BackupService {
    /// Describes a request for the audit log. Nil for requests that only continue a backup or
    /// restore.
    package static func summary(of request: [UInt8]) -> String? {
        switch ByteReader.value(BackupRequest.self, of: request, as: .command) {
        case .freeze?: "takes a backup"
        case .close(let group, _, _)?: "begins to restore \(group.prefix(128))"
        case .open(let group, _)?: "has restored \(group.prefix(128))"
        case .cancel(let group)?: "cancels the restore of \(group.prefix(128))"
        case .reassign?: "reassigns keys"
        case .list?, .evidence?, .look?, .pause?, .read?, .end?, .load?, nil: nil
        }
    }
}

/// Carries requests to the `BackupService` of each node of a cluster.
package protocol BackupNodes: Sendable {
    /// The nodes that may lead groups.
    func all() async -> [NodeID]
    /// Returns what `BackupService.answer` returns there.
    func send(
        _ request: [UInt8], to node: NodeID, timeout: Duration
    ) async throws(KraftError) -> KeyspaceAnswer
}

/// A group and the node that leads it.
package struct LedGroup: Sendable {
    package var mark: BackupMark
    package var leader: NodeID
}

extension BackupNodes {
    /// The longest wait for a node's marks.
    private static var marksTimeout: Duration { .seconds(5) }

    @discardableResult
    func ask(
        _ node: NodeID, _ request: BackupRequest, timeout: Duration
    ) async throws(KraftError) -> [UInt8] {
        switch try await send(request.encoded, to: node, timeout: timeout) {
        case .done(let bytes): return bytes
        case .failed(let code, let message, _):
            throw KraftError(.init(rawValue: code), "node \(node): \(message)")
        }
    }

    /// Sends a request that returns marks to all these nodes, and returns each group with its
    /// leader, sorted by name. Throws `unavailable` unless the groups own each key exactly once.
    ///
    /// - Parameter only: If set, returns these groups in this order, whichever keys they own.
    func groups(
        _ request: BackupRequest, of nodes: [NodeID], only: [String]? = nil, timeout: Duration
    ) async throws(KraftError) -> [LedGroup] {
        let limit = min(timeout, Self.marksTimeout)
        let answers = await nodes.mapAtOnce { node in
            await outcome { () async throws(KraftError) in
                try [BackupMark](encoded: try await self.ask(node, request, timeout: limit))
            }
        }
        var found: [String: LedGroup] = [:]
        var failureNote = ""
        for (node, answer) in zip(nodes, answers) {
            if case .failure(let error) = answer { failureNote = " (\(error.message))" }
            // A deposed leader may not know it yet, so the highest term wins.
            for mark in (try? answer.get()) ?? []
            where mark.term > found[mark.name.string]?.mark.term ?? .zero {
                found[mark.name.string] = LedGroup(mark: mark, leader: node)
            }
        }
        let groups = (only ?? found.keys.sorted()).compactMap { found[$0] }
        if let missing = only?.first(where: { found[$0] == nil }) {
            throw KraftError(.unavailable, "\(missing) has no leader that answers" + failureNote)
        }
        if only == nil, let gap = Cut(groups.map(\.mark)).gap {
            throw KraftError(.unavailable, "among those with a leader, \(gap)" + failureNote)
        }
        return groups
    }
}

extension BinaryCodable {
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    /// Throws `badRequest` unless these are exactly the bytes of a value.
    package init(encoded bytes: [UInt8]) throws(KraftError) {
        guard let value = ByteReader.value(Self.self, of: bytes, as: .command) else {
            throw KraftError(.badRequest, "body: not a message about a backup")
        }
        self = value
    }
}

extension KraftError {
    /// Whether a step of a backup or restore may succeed if it is tried again. Steps are idempotent.
    /// Each attempt looks for the groups and their leaders anew, so it also helps if those have moved.
    package var allowsBackupRetry: Bool {
        isSafeToRetryIfIdempotent || code == .notFound || code == .staleRoute
    }
}

/// Like `Result(catching:)`, for an `async` closure.
package func outcome<Value>(
    of body: () async throws(KraftError) -> Value
) async -> Result<Value, KraftError> {
    do throws(KraftError) { return .success(try await body()) } catch { return .failure(error) }
}

extension Array where Element: Sendable {
    /// Like `mapAtOnce`, but starts no further element after an error.
    package func map<Value: Sendable>(
        atOnce limit: Int, _ body: @escaping @Sendable (Element) async throws(KraftError) -> Value
    ) async throws(KraftError) -> [Value] {
        let failure = Mutex<KraftError?>(nil)
        let values = await mapAtOnce(limit: limit) { element -> Value? in
            guard failure.withLock({ $0 == nil }) else { return nil }
            do throws(KraftError) {
                return try await body(element)
            } catch {
                failure.withLock { $0 = $0 ?? error }
                return nil
            }
        }
        if let error = failure.withLock({ $0 }) { throw error }
        return values.compactMap { $0 }
    }
}
