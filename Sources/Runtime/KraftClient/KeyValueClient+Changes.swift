import KraftBodies
import KraftKeyspaces
import Synchronization

#if canImport(FoundationEssentials)
    import FoundationEssentials
#else
    import Foundation
#endif

extension KeyValueClient {
    /// How long a node holds a request while no key changes.
    private static var changesWait: Duration { .seconds(5) }

    /// Follows keys, with their values as bytes. Expiry and eviction show as deletions. See
    /// `ChangeFeed` for what is promised.
    ///
    /// - Parameter keys: The keys to follow.
    /// - Parameter cursor: Where to begin: after an earlier batch, `.now`, or nil for the present
    ///   state.
    /// - Parameter timeout: How long some keys may be out of reach before the feed throws.
    public func changes(
        in keys: KeySelection = .prefix(""), after cursor: ChangeCursor? = nil,
        timeout: Duration = .seconds(30)
    ) -> ChangeFeed<[UInt8]> {
        ChangeFeed(after: cursor) { [self] start in
            let position: FeedPosition = FeedPosition()
            return { () async throws(KraftError) in
                let last: ChangeCursor? = position.cursor.withLock { $0 }
                let batch: ChangeBatch<[UInt8]> = try await self.batch(
                    keys.interval, after: last ?? start,
                    wait: last == nil ? .zero : KeyValueClient.changesWait, timeout: timeout)
                position.cursor.withLock { $0 = batch.cursor }
                return batch
            }
        }
    }

    private func batch(
        _ interval: KeyInterval, after cursor: ChangeCursor?, wait: Duration, timeout: Duration
    ) async throws(KraftError) -> ChangeBatch<[UInt8]> {
        var body: ChangesRequest = ChangesRequest()
        body.start = Data(interval.start).base64EncodedString()
        body.end = interval.end.map { Data($0).base64EncodedString() }
        (body.cursor, body.waitMs) = (cursor?.description, wait.wholeMilliseconds)
        var request: NodeRequest = NodeRequest(
            .post, "/v1/changes", query: "&encoding=base64", body: body.bytes)
        (request.isWrite, request.wait) = (false, wait)
        let answer: ChangesInfo = try await nodes.ask(
            request, as: ChangesInfo.self, deadline: .now + wait + timeout)
        let events: [ChangeEvent<[UInt8]>] = answer.events.compactMap(ChangeEvent.init)
        guard events.count == answer.events.count else {
            throw KraftError(.unavailable, "the answer has an event that can't be read")
        }
        return ChangeBatch(events: events, cursor: ChangeCursor(answer.cursor))
    }
}

/// The cursor of one iteration's last batch.
private final class FeedPosition: Sendable {
    let cursor: Mutex<ChangeCursor?> = Mutex(nil)
}

extension ChangeEvent<[UInt8]> {
    fileprivate init?(_ event: ChangesInfo.Event) {
        let key: ChangedKey? = event.key.flatMap { Data(base64Encoded: $0) }
            .map { ChangedKey(bytes: Array($0)) }
        switch (event.type, key, event.value.flatMap { Data(base64Encoded: $0) }, event.version) {
        case ("reset", _, _, _): self = .reset
        case ("synced", _, _, _): self = .synced
        case ("put", let key?, let value?, let version?):
            self = .put(key, Array(value), version: version)
        case ("delete", let key?, _, let version?): self = .delete(key, version: version)
        default: return nil
        }
    }
}
