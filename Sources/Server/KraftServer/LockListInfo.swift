import KraftBodies
import KraftMultiRaft

/// The answer to `GET /v1/locks`: a page of the held locks under a prefix.
package struct LockListInfo: JSONBody {
    package struct Item: JSONBody {
        package var name: String
        package var owner: String
        package var token: UInt64
        package var ttlMs: UInt64
    }

    package var locks: [Item]
    /// The `start` of the next page.
    package var next: String?
    /// Stands for the names and tokens on all pages.
    package var version: String
}

extension LockService {
    static func listRoute(_ locks: Locks) -> HTTPRoute {
        let permission: Permission = .read.keys(of: LockTable.keyspace) { request in
            let prefix: String = request.parameters["prefix"] ?? ""
            return [AccessRequest.Keys(KeyInterval(prefix: Array(prefix.utf8)))]
        }
        return HTTPRoute(
            "GET", "/v1/locks", needs: permission,
            parameters: ["prefix", "start", "limit", "version", "wait_ms"]
        ) { .body(try await list($0, locks)) }
    }

    private static func list(_ request: ServerRequest, _ locks: Locks) async throws -> LockListInfo
    {
        let prefix: String = request.parameters["prefix"] ?? ""
        let limit: UInt64 = try request.parameters.unsigned("limit") ?? UInt64(LockPage.limit)
        guard (1...UInt64(LockPage.limit)).contains(limit) else {
            throw HTTPFault.badRequest("limit: must be from 1 to \(LockPage.limit)")
        }
        guard let version = UInt64(request.parameters["version"] ?? "0", radix: 16) else {
            throw HTTPFault.badRequest("version: must be that of an earlier answer")
        }
        let timeout: Duration = request.timeout
        try await request.longPoll(for: wait(request.parameters.unsigned("wait_ms"))) {
            try await locks.waitForList(
                prefix: prefix, otherThan: version, until: .now + $0, timeout: timeout)
        }
        let page: LockPage = try await locks.page(
            prefix: prefix, start: request.parameters["start"] ?? "", limit: Int(limit),
            timeout: timeout)
        // The token may have been revoked during the wait.
        guard request.identity?.isValid != false else { throw KraftError.invalidToken }
        let items: [LockListInfo.Item] = page.items.map {
            LockListInfo.Item(
                name: $0.name, owner: $0.status.claimant.owner, token: $0.status.token,
                ttlMs: $0.status.remainingMilliseconds)
        }
        return LockListInfo(locks: items, next: page.next, version: String(page.version, radix: 16))
    }
}
