/// Records of a keyspace, in the order of their keys' bytes.
public struct ScannedRecords<Value: Sendable>: Sendable {
    /// There may be fewer than the limit even if further pages follow.
    public internal(set) var records: [(key: ChangedKey, value: Value)] = []
    /// The key from which the next page is read; nil after the last page. It never expires.
    public internal(set) var next: [UInt8]?
}

extension Keyspace {
    /// A page ends once it has about this size.
    private static var pageSizeBytes: Int { 4 << 20 }

    /// Reads one page of the records of a keyspace whose nodes run a `RecordStateMachine`. This form
    /// is for clients that know only the keyspace's schema.
    ///
    /// A key that exists during the whole scan is on exactly one page, even while groups split and
    /// merge. Each value is as fresh as that of a linearizable read, but a page is not one snapshot.
    ///
    /// - Parameter type: The type of the records' values.
    /// - Parameter keys: The keys to read.
    /// - Parameter start: The `next` of the previous page; nil for the first page.
    /// - Parameter limit: The most records in the page, at least 1.
    /// - Parameter timeout: The time for all attempts together. Nil means the configuration's
    ///   `requestTimeout`.
    /// - Throws: `unavailable` if some group doesn't answer in time. `badRequest` for a value of
    ///   another type.
    public func scan<Value: BinaryCodable>(
        of type: Value.Type, in keys: KeySelection = .prefix(""), from start: [UInt8]? = nil,
        limit: Int = 1_000, timeout: Duration? = nil
    ) async throws(KraftError) -> ScannedRecords<Value> {
        guard limit > 0 else { throw KraftError(.badRequest, "limit: must be at least 1") }
        let deadline: ContinuousClock.Instant = deadline(timeout)
        let halfTime: Duration = deadline.timeLeft / 2
        var (page, sizeBytes): (ScannedRecords<Value>, Int) = (ScannedRecords(next: start ?? []), 0)
        repeat {
            let rest: KeyInterval = keys.interval.intersection(
                KeyInterval(start: page.next ?? [], end: nil))
            guard !rest.isEmpty else { return ScannedRecords(records: page.records) }
            let room: Int = limit - page.records.count
            let run: EncodedRun = try await Backoff().retry(until: deadline) {
                () async throws(KraftError) -> Backoff.Outcome<EncodedRun> in
                let version: Epoch = table.version
                do throws(KraftError) {
                    return .done(try await firstRun(of: rest, in: keys, limit: room, deadline))
                } catch {
                    return try await recover(from: error, version, deadline)
                }
            }
            for (key, bytes) in run.records.prefix(room) {
                guard let value = ByteReader.value(Value.self, of: bytes, as: .reply) else {
                    throw KraftError(
                        .badRequest,
                        "the value of '\(key.description.prefix(128))' is no \(Value.self)")
                }
                page.records.append((key, value))
                sizeBytes += key.bytes.count + bytes.count
            }
            page.next = run.records.count > room ? run.records[room].key.bytes : run.next
        } while page.next != nil && page.records.count < limit && sizeBytes < Self.pageSizeBytes
            && deadline.timeLeft > halfTime
        return page
    }

    private typealias EncodedRun = ScannedRecords<[UInt8]>

    /// Reads all records from the start of `rest` up to some key, with one request to each group
    /// that may have them.
    private func firstRun(
        of rest: KeyInterval, in keys: KeySelection, limit: Int, _ deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> EncodedRun {
        let (claims, asked): ([Claim], KeyInterval) = try owners(ofFirstKeysIn: rest)
        let replies: [Result<[UInt8], KraftError>] = await claims.mapAtOnce { [onLoop] claim in
            // Access is checked for the selection, because the rest of a prefix is no prefix. Hashes
            // are uneven, so a group is asked for more than its share.
            let poll = ChangePoll(
                id: 0, request: .scan(claim.part, asked), interval: keys.interval,
                limit: min(limit, min(limit / claims.count, 1 << 20) * 5 / 4 + 8),
                sizeLimitBytes: Self.pageSizeBytes / claims.count)
            let (call, route) = (AwaitedGroupCall(), Route(group: claim.group, epoch: claim.epoch))
            (call.attempt.work, call.attempt.poll, call.keepsRetrying) = (
                .read, PendingPoll(poll), true
            )
            let timeout = Nanoseconds(deadline.timeLeft)
            do throws(KraftError) {
                return .success(
                    try await call.reply(by: onLoop.caller) {
                        onLoop.caller.start(
                            call, to: .route(route), in: onLoop.table, timeout: timeout)
                    })
            } catch {
                return .failure(error)
            }
        }
        var (run, covered): (EncodedRun, KeyInterval) = (EncodedRun(), asked)
        for reply in replies {
            guard
                case .changes(let changes) = ByteReader.value(
                    ChangeReply.self, of: try reply.get(), as: .reply),
                let page = changes.page
            else { throw KraftError(.unavailable, "a node's records can't be read") }
            covered = covered.intersection(KeyInterval(start: [], end: page.next))
            try EncodedChanges.forEachRecord(in: changes.records) { record in
                run.records.append(
                    (ChangedKey(bytes: Array(record.key)), record.value.map { Array($0) } ?? []))
            }
        }
        run.records.removeAll { !$0.key.bytes.withUnsafeBytes(covered.contains) }
        run.records.sort { $0.key.bytes.lexicographicallyPrecedes($1.key.bytes) }
        run.next = covered.end == rest.end ? nil : covered.end
        return run
    }

    /// Groups that together own all of the returned interval, with which `rest` begins.
    private func owners(ofFirstKeysIn rest: KeyInterval) throws(KraftError) -> (
        [Claim], KeyInterval
    ) {
        guard let placement = table.first.placement else {
            throw KraftError(.notImplemented, "a scan needs a router whose groups own intervals")
        }
        let claims: [Claim] = table.claims
        if placement != .key {
            let missing: KeyPart = claims.reduce(KeyPart(allOf: placement)) {
                $0.subtracting($1.part)
            }
            if missing.isEmpty { return (claims, rest) }
        } else if let claim = claims.first(where: { $0.part.contains(rest.start) }) {
            let border: [UInt8]? = claim.part.borders.first {
                rest.start.lexicographicallyPrecedes($0)
            }
            return ([claim], rest.intersection(KeyInterval(start: [], end: border)))
        }
        throw KeyspaceTable.keysInTransit(nil)
    }
}

extension KeyInterval {
    /// The keys that are in both intervals.
    package func intersection(_ other: KeyInterval) -> KeyInterval {
        KeyInterval(
            start: start.lexicographicallyPrecedes(other.start) ? other.start : start,
            end: [end, other.end].compactMap { $0 }.min { $0.lexicographicallyPrecedes($1) })
    }
}
