/// A lock in a list of locks.
public struct ListedLock: Hashable, Sendable {
    /// The lock's whole name.
    public let name: String
    /// Who has the lock.
    public let holder: LockHolder
}

extension Locks {
    /// The most locks that one call returns.
    private static let listLimit: Int = 65_536
    /// The longest wait of one long poll. A replica that is cut off hides a change for this long.
    private static let listPoll: Duration = .seconds(3)

    /// Returns the held locks whose names begin with `prefix`, in the byte order of their names.
    /// A lock that is held during the whole call appears exactly once.
    ///
    /// - Parameter prefix: The beginning of the names. It may be empty.
    /// - Parameter timeout: The time for each 1,000 locks.
    /// - Throws: `tooLarge` if there are more than 65,536 such locks.
    public func list(prefix: String, timeout: Duration? = nil) async throws(KraftError)
        -> [ListedLock]
    {
        var (found, next): ([ListedLock], String?) = ([], "")
        while let start = next {
            let page: LockPage = try await page(
                prefix: prefix, start: start, limit: LockPage.limit, timeout: timeout)
            found += page.items.compactMap { item in
                LockHolder(item.status).map { ListedLock(name: item.name, holder: $0) }
            }
            guard found.count <= Locks.listLimit else {
                throw KraftError(
                    .tooLarge, "prefix: has more than \(Locks.listLimit) locks; use a longer one")
            }
            next = page.next
        }
        return found
    }

    /// Waits until the locks under `prefix` or their holders differ from `known`, and returns them.
    /// Call it in a loop to follow the list. A renewal is no change. The call also waits while the
    /// cluster is out of reach.
    ///
    /// - Parameter prefix: The beginning of the names. It may be empty.
    /// - Parameter known: The last result, or an empty list.
    public func list(prefix: String, after known: [ListedLock]) async throws(KraftError)
        -> [ListedLock]
    {
        let version: UInt64 = Locks.version(of: known)
        return try await Backoff(upTo: .milliseconds(500)).retry(until: nil) {
            () async throws(KraftError) -> Backoff.Outcome<[ListedLock]> in
            do throws(KraftError) {
                try await waitForList(prefix: prefix, otherThan: version, until: nil, timeout: nil)
                let found: [ListedLock] = try await list(prefix: prefix)
                return Locks.version(of: found) == version ? .proceed : .done(found)
            } catch {
                guard await mayRetry(after: error) else { throw error }
                return .retry(after: error)
            }
        }
    }

    package func page(prefix: String, start: String, limit: Int, timeout: Duration?)
        async throws(KraftError) -> LockPage
    {
        let request = LockPage.Request(start: start, limit: limit)
        return LockPage(merging: try await pages(prefix, request, timeout), limit: limit)
    }

    /// Returns once the list's `LockPage.version` is another than this one, or at `end`.
    package func waitForList(
        prefix: String, otherThan version: UInt64, until end: ContinuousClock.Instant?,
        timeout: Duration?
    ) async throws(KraftError) {
        var backoff = Backoff()
        while end?.timeLeft != .zero {
            let keyspace: Keyspace<LockTable> = try await keyspace(timeout)
            let groups: [Claim] = keyspace.groups
            let pages: [LockPage] = try await pages(prefix, LockPage.Request(), timeout)
            let whole = LockPage(merging: pages, limit: 0)
            guard whole.version == version else { return }
            // Locks beside the prefix may share its mark, and end each long poll at once.
            let pause: Duration = backoff.next()
            do { try await Environment.sleep(for: pause) } catch { throw .cancelled() }
            guard keyspace.groups == groups else { continue }
            // An expiry changes no state, so nothing would end the long polls then.
            let limits: [Duration?] = [
                whole.soonestMilliseconds.map { max(.milliseconds($0) - pause, .zero) },
                end?.timeLeft,
            ]
            let span: Duration = limits.compactMap(\.self).reduce(Locks.listPoll, min)
            await withTaskGroup(of: Void.self) { polls in
                for (group, page) in zip(groups, pages) {
                    let query = LockQuery(
                        name: prefix, wait: .whileMark(page.mark),
                        waitMilliseconds: span.wholeMilliseconds + 1, list: LockPage.Request())
                    polls.addTask {
                        // The next round finds out what has happened, and reports a lasting error.
                        _ = try? await keyspace.readEachGroup(
                            query, in: group.part, timeout: span + .seconds(1))
                    }
                }
                await polls.next()
                polls.cancelAll()
            }
        }
    }

    /// Whether a call that has failed in this way can succeed later.
    func mayRetry(after error: KraftError) async -> Bool {
        guard error.isSafeToRetryIfIdempotent else { return false }
        return await isReachable
    }

    /// The answer of each group, in the order of the keyspace's `groups`.
    private func pages(_ prefix: String, _ request: LockPage.Request, _ timeout: Duration?)
        async throws(KraftError) -> [LockPage]
    {
        for (field, text) in [("prefix", prefix), ("start", request.start)]
        where text.utf8.count > LockCommand.nameLimitBytes {
            throw KraftError(
                .badRequest, "\(field): must have at most \(LockCommand.nameLimitBytes) bytes")
        }
        let keyspace: Keyspace<LockTable> = try await keyspace(timeout)
        let answers: [LockStatus?] = try await keyspace.readEachGroup(
            LockQuery(name: prefix, list: request), timeout: timeout)
        let pages: [LockPage] = answers.compactMap { $0?.page }
        guard pages.count == answers.count else {
            throw KraftError(.unavailable, "a node's answer has no list of locks")
        }
        return pages
    }

    private static func version(of locks: [ListedLock]) -> UInt64 {
        locks.reduce(0) { $0 &+ PrefixMarks.hash(Array($1.name.utf8), $1.holder.token) }
    }
}
