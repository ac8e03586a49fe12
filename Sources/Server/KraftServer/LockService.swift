import KraftBodies
import KraftMultiRaft

/// Serves the cluster's locks under `/v1/locks`. They are the locks of `withLock`.
///
/// Over HTTP the client renews a lock itself, and the owner's name alone identifies it.
public struct LockService: KraftService {
    /// The longest `wait_ms`.
    package static let waitLimitMilliseconds: UInt64 = 600_000

    /// Creates the service.
    public init() {}

    public var keyspaces: [String] { [LockTable.keyspace] }

    public func start(on server: KraftServer) async throws -> [HTTPRoute] {
        try await server.kraft.openLocks()
        let locks: Locks = server.kraft.locks
        let write: Permission = .write.pathKey(of: LockTable.keyspace)
        return [
            HTTPRoute(
                "POST", "/v1/locks/{name}/acquire", needs: write,
                options: .boundsItsAnswer
            ) {
                try await LockService.acquire($0, locks)
            },
            LockService.renewRoute(RenewalBatcher(locks), needs: write),
            HTTPRoute("POST", "/v1/locks/{name}/release", needs: write, options: .boundsItsAnswer) {
                request in
                let (name, body): (String, LockToken) = (
                    try request.text(at: 0), try LockToken(request: request.body)
                )
                try await locks.release(name, token: body.token, timeout: request.timeout)
                return .body(body)
            },
            HTTPRoute(
                "GET", "/v1/locks/{name}", needs: .read.pathKey(of: LockTable.keyspace),
                parameters: ["token", "wait_ms"]
            ) {
                try await LockService.holder($0, locks)
            },
            LockService.listRoute(locks),
        ]
    }

    /// Converts `wait_ms`. Throws `bad_request` if it is too long.
    package static func wait(_ milliseconds: UInt64?) throws(HTTPFault) -> Duration {
        guard milliseconds ?? 0 <= waitLimitMilliseconds else {
            throw .badRequest("wait_ms: must be from 0 to \(waitLimitMilliseconds)")
        }
        return .milliseconds(milliseconds ?? 0)
    }

    private static func acquire(_ request: ServerRequest, _ locks: Locks) async throws -> HTTPAnswer
    {
        let body: AcquireRequest = try AcquireRequest(request: request.body)
        let range: ClosedRange<UInt64> = LockCommand.ttlRange
        guard range.contains(body.ttlMs) else {
            throw HTTPFault.badRequest(
                "ttl_ms: must be from \(range.lowerBound) to \(range.upperBound)")
        }
        let (name, timeout): (String, Duration) = (try request.text(at: 0), request.timeout)
        return try await request.longPoll(for: wait(body.waitMs)) { wait in
            let wanted: Locks.Request = Locks.Request(
                name, LockClaimant(owner: body.owner, nonce: 0), ttl: .milliseconds(body.ttlMs),
                wait: wait, timeout: timeout)
            if body.stayQueued == true {
                return .body(LockToken(try await locks.acquireOrStayQueued(wanted).token))
            }
            return .body(LockToken(try await locks.acquire(wanted, renews: false).token))
        }
    }

    private static func holder(_ request: ServerRequest, _ locks: Locks) async throws -> HTTPAnswer
    {
        let (name, timeout): (String, Duration) = (try request.text(at: 0), request.timeout)
        let token: UInt64 = try request.parameters.unsigned("token") ?? 0
        let span: Duration = try wait(request.parameters.unsigned("wait_ms"))
        let holder: LockHolder? = try await request.longPoll(for: span) {
            try await locks.holder(of: name, otherThan: token, until: .now + $0, timeout: timeout)
        }
        guard let holder else { throw HTTPFault.notFound("the lock is free") }
        let ttl: UInt64 = holder.remaining.wholeMilliseconds
        return .body(LockInfo(owner: holder.owner, token: holder.token, ttlMs: ttl))
    }
}

extension LockService: BackupParticipant {
    package var contentName: String { "locks" }

    package func read(from backup: inout BackupReader) throws(KraftError) -> (any ServiceRestore)? {
        try backup.read(
            LockTable.keyspace, LockTable.division, counting: "locks",
            by: { $0.stateSize?.keyCount ?? 0 }, { LockTable() }
        ).map(LockRestore.init)
    }
}

/// Restores the last fencing token of a backup. All locks are free afterwards.
private struct LockRestore: ServiceRestore {
    var contents: BackupReader.Contents<LockTable>

    /// The outcome of a transaction that has required a lock may be recorded in the lock's group.
    mutating func shareDecisions<Other>(with other: inout BackupContents<Other>) {
        contents.adoptDecisions(of: other)
        other.adoptDecisions(of: contents)
    }

    func steps(into cluster: BackupCluster, isDryRun: Bool) async throws -> [BackupCluster.Step] {
        do {
            return [
                try await cluster.step(
                    restoring: contents, into: LockTable.keyspace, owner: "all locks",
                    isDryRun: isDryRun)
            ]
        } catch let error as KraftError where error.code == .conflict {
            // The cluster's own locks are in use, and their tokens follow its clock.
            return []
        }
    }
}
