import KraftCalls
import KraftKeyValue

/// The keys that one page of a scan may contain.
package struct ScanRange: Sendable {
    var start: [UInt8]
    /// The first key after the range; nil if the range has no end.
    var end: [UInt8]?
    var limit: Int

    package init(start: [UInt8], end: [UInt8]?, limit: Int) {
        (self.start, self.end, self.limit) = (start, end, limit)
    }
}

/// Runs a `KeyScan` on a keyspace of the key-value store. A task can call these from any thread.
extension LoopKeyspace {
    /// Reads one page of keys from all groups. Starts again if keys move meanwhile.
    package func scan(
        _ range: ScanRange, _ consistency: ReadConsistency, until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> KeyScan {
        try await Backoff().retry(until: deadline) {
            () async throws(KraftError) -> Backoff.Outcome<KeyScan> in
            let router: Router = router
            let owners: [Router.Owner] = router.holders.map { router.owners[$0] }
            do throws(KraftError) {
                return .done(try await scan(range, in: owners, consistency, until: deadline))
            } catch {
                guard error.code == .staleRoute else { throw error }
                guard self.router.version == router.version else { return .proceed }
                return .retry(after: error.with(code: .unavailable))
            }
        }
    }

    /// Reads sorted pages from some groups and merges them, until the result is full or the range
    /// ends. Throws `staleRoute` if keys have moved meanwhile.
    package func scan(
        _ range: ScanRange, in owners: [Router.Owner], _ consistency: ReadConsistency,
        until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> KeyScan {
        var scan = KeyScan(
            start: range.start, end: range.end, limit: range.limit, groupCount: owners.count)
        while !scan.isOver {
            guard deadline.timeLeft > .zero else {
                throw KraftError(.unavailable, "the groups' keys were not read in time")
            }
            let requests: [(group: Int, page: KeyPageRequest)] = scan.requests
            let replies: [[UInt8]] = try await read(
                requests.map { group, page in
                    var writer = ByteWriter()
                    writer.write(StoreQuery.page.rawValue)
                    page.encode(into: &writer)
                    let owner: Router.Owner = owners[group]
                    return (Route(group: owner.group, epoch: owner.epoch), writer.bytes)
                }, consistency, timeout: deadline.timeLeft)
            for (request, reply) in zip(requests, replies) {
                do {
                    try reply.withUnsafeBytes { try scan.take($0, from: request.group) }
                } catch {
                    throw KraftError(.unavailable, "the answer of a group can't be read")
                }
            }
            scan.advance()
        }
        return scan
    }
}
