import KraftBase
import KraftKeyValue
import RaftCore

/// Drives a computation, which is a Redis script, `RENAME` or `COPY`, with optimistic concurrency
/// control. It copies the keys, runs the commands on the copies, and commits the writes. It starts
/// over if the commands need a key that wasn't copied, or if a key has changed before the commit.
/// After `optimisticLimit` such conflicts, it keeps writers off with a `KeyHold` before it copies keys.
///
/// `RedisServerStream` executes each step as one `RedisRun`, a batch of calls to Raft groups. It
/// calls `begin` to fill the run, and `finish` when the run's calls have ended.
final class RedisComputing {
    private enum Stage {
        /// These keys must be copied next. No call is in flight, and nothing has taken effect.
        case lacking([[UInt8]])
        /// The hold on these keys is being acquired.
        case holding([[UInt8]])
        /// Like `lacking`, after `holding`.
        case held([[UInt8]])
        /// The keys being copied, and the index of each key's call.
        case copying([[UInt8]], [Int])
        /// The keys of this listing must be found next. The walk is nil before its first step.
        case unlisted(RedisListing, RedisWalk?)
        /// The claim of `RedisListing.claimedKey`, or the hold on it, is being acquired.
        case claiming(RedisListing)
        /// A step of the walk is in flight.
        case listing(RedisListing, RedisWalk)
        /// All known keys have copies, so the commands can run.
        case ready
        /// The commands are running on another thread.
        case running
        case computed(RedisComputation.Outcome)
        case committing(answer: [UInt8])
        case over
    }

    private static let parts: [StoreReads.Part] = [
        .hasNamedTime, .fingerprint, .expiry, .timeLeft, .value,
    ]
    private static let optimisticLimit: Int = 2

    private(set) var computation: RedisComputation
    private var stage: Stage
    /// The keys that have copies, in the order in which they were copied.
    private var keys: [[UInt8]] = []
    /// The size of the copied values and of the listed keys.
    private(set) var copiedBytes = 0
    /// The key on which a conflict is likeliest: the first one that the computation names, then the
    /// key of its first conflict.
    private(set) var key: [UInt8]?
    /// Nil while the cluster's format has no holds.
    var hold: KeyHold?
    private var conflictCount: Int = 0
    /// This attempt's token for each of its listings, and the claimed keys that it holds.
    private var claims: [LogIndex] = []
    private var heldClaimedKeys: [[UInt8]] = []
    private var activeHold: KeyHold? { conflictCount < Self.optimisticLimit ? nil : hold }

    init(_ computation: RedisComputation) {
        self.computation = computation
        let named = computation.namedKeys
        (stage, key) = (.lacking(named), named.first)
    }

    var isOver: Bool { if case .over = stage { true } else { false } }
    var isHolding: Bool {
        switch stage {
        case .holding, .claiming: true
        default: false
        }
    }
    var isListing: Bool { if case .unlisted(_, .some) = stage { true } else { false } }
    var isComputed: Bool { if case .computed = stage { true } else { false } }
    var isRunning: Bool { if case .running = stage { true } else { false } }
    /// No call is under way, so giving up leaves nothing in doubt.
    var canGiveUp: Bool {
        switch stage {
        case .lacking, .held, .unlisted, .ready, .running: true
        // With nothing to commit, the answer is ready and must not be replaced by an error.
        case .computed(let outcome): outcome.transaction.partCount > 1
        case .holding, .claiming, .copying, .listing, .committing, .over: false
        }
    }

    /// Adds the next step to the run, which must be empty. The step has no calls if the commands
    /// are to be executed now, or if the computation is over.
    func begin(
        _ run: inout RedisRun, authorizer: (any RedisAuthorizer)?,
        route: (UnsafeRawBufferPointer) -> Int?, groups: () -> RedisGroups?
    ) {
        do throws(RedisProblem) {
            switch stage {
            case .lacking(let lacking) where !lacking.isEmpty, .held(let lacking):
                let lacking = Transaction.distinct(lacking.compactMap { KeyBytes($0) }).map(\.bytes)
                guard keys.count + lacking.count <= Transaction.bulkKeyLimit else {
                    throw RedisProblem(
                        "ERR too_large a script may use \(Transaction.bulkKeyLimit) keys")
                }
                try RedisComputing.check(lacking, isWrite: false, authorizer)
                let reader = RedisReader([[]] + lacking)
                _ = try RedisRun.group(.mget, reader, route).get()
                if case .lacking = stage, let activeHold {
                    stage = .holding(lacking)
                    return acquire(activeHold, on: lacking, &run, route)
                }
                stage = .copying(
                    lacking, run.add(keysOf: reader, reading: RedisComputing.parts, route: route))
            case .unlisted(let listing, _)
            where hold != nil && claims.count == computation.listings.count:
                stage = .claiming(listing)
                addClaim(of: listing.claimedKey, to: &run, route)
            case .unlisted(let listing, let walk):
                guard let groups = groups() else { throw .unknownGroups }
                try addStep(of: listing, walk, groups, authorizer, to: &run)
            case .lacking, .ready: stage = .running
            case .computed(let outcome):
                var transaction: Transaction = outcome.transaction
                // A read of a single key is atomic already, so there is nothing to commit.
                guard transaction.partCount > 1 || activeHold != nil else {
                    return end(&run) { $0.bytes += outcome.answer }
                }
                try RedisComputing.check(
                    transaction.steps.map(\.key.bytes), isWrite: true, authorizer)
                run.hasWrites = !transaction.steps.isEmpty
                if run.hasWrites { try requireClaims(in: &transaction) }
                if let activeHold { release(activeHold, in: &transaction) }
                run.begin(.transaction, nil)
                run.addCall(of: 0) { $0.transaction = transaction }
                stage = .committing(answer: outcome.answer)
            case .holding, .claiming, .copying, .listing, .running, .committing, .over:
                preconditionFailure("a step is under way")
            }
        } catch {
            end(&run) { $0.error(error.text) }
        }
    }

    /// Adds a call for each group of these keys. Keys that don't fit into its entry stay without a hold.
    private func acquire(
        _ hold: KeyHold, on keys: [[UInt8]], _ run: inout RedisRun,
        _ route: (UnsafeRawBufferPointer) -> Int?
    ) {
        run.begin(.writes, nil)
        for key in keys {
            let call: Int = run.callIndex(of: key.withUnsafeBytes(route) ?? 0)
            guard run.calls[call].sizeBytes < RedisRun.entryLimitBytes else { continue }
            hold.add(.acquire, of: key, to: &run.calls[call].edits)
        }
    }

    private func addClaim(
        of key: [UInt8], to run: inout RedisRun, _ route: (UnsafeRawBufferPointer) -> Int?
    ) {
        if let activeHold, heldClaimedKeys.last != key {
            return acquire(activeHold, on: [key], &run, route)
        }
        run.begin(.writes, nil)
        key.withUnsafeBytes { key in
            run.addCall(of: route(key) ?? 0) { $0.edits.add(claiming: key) }
        }
    }

    private func requireClaims(in transaction: inout Transaction) throws(RedisProblem) {
        for (found, token) in zip(computation.listings, claims) {
            guard let key = KeyBytes(found.listing.claimedKey), !transaction.contains(key) else {
                throw RedisProblem(RedisListing.reservedKey)
            }
            transaction.require(key, claim: token)
            var edits = EditWriter()
            key.bytes.withUnsafeBytes { edits.add(.delete, key: $0) }
            transaction.add(edits, on: key)
        }
    }

    /// Makes the commit release all keys, including those that the last attempt hasn't used.
    private func release(_ hold: KeyHold, in transaction: inout Transaction) {
        transaction.allowsBulk = true
        for key in (keys + heldClaimedKeys).compactMap({ KeyBytes($0) }) {
            var edits = EditWriter()
            hold.add(.release, of: key.bytes, to: &edits)
            transaction.add(edits, on: key)
        }
    }

    /// Adds the next step of a listing's walk to the run. After the last step, the commands can run.
    private func addStep(
        of listing: RedisListing, _ begun: RedisWalk?, _ groups: RedisGroups,
        _ authorizer: (any RedisAuthorizer)?, to run: inout RedisRun
    ) throws(RedisProblem) {
        guard computation.listings.count < RedisListing.countLimit else {
            throw RedisProblem(
                "ERR too_large a script may list keys with \(RedisListing.countLimit) patterns")
        }
        let walk: RedisWalk = if let begun { begun } else { try listing.walk(groups) }
        walk.isFiltered = authorizer?.hidesKeys == true
        walk.checkRouting(groups)
        guard walk.isOver else {
            run.add(walk)
            stage = .listing(listing, walk)
            return
        }
        computation.listings.append((listing, try walk.storedKeys()))
        stage = .running
    }

    private static func check(
        _ keys: [[UInt8]], isWrite: Bool, _ authorizer: (any RedisAuthorizer)?
    )
        throws(RedisProblem)
    {
        for key in keys {
            if let refusal = authorizer?.refusal(ofKey: key, isWrite: isWrite) {
                throw RedisProblem(refusal)
            }
        }
    }

    /// Ends the computation, and leaves only its answer in the run.
    func end(_ run: inout RedisRun, _ answer: (inout RedisWriter) -> Void) {
        run.removeAll()
        run.add(text: answer)
        stage = .over
    }

    func ran(_ outcome: RedisComputation.Outcome) {
        if let listing = outcome.missingListing {
            stage = .unlisted(listing, nil)
        } else {
            stage = outcome.missing.isEmpty ? .computed(outcome) : .lacking(outcome.missing)
        }
    }

    /// Call this before `finish` if the commit was refused.
    func note(conflictOn changed: [UInt8]) {
        if conflictCount == 0 { key = changed }
    }

    /// Handles the replies to the step's calls, and empties the run unless the computation is over.
    func finish(_ run: inout RedisRun, authorizer: (any RedisAuthorizer)?) {
        if case .holding(let held) = stage {
            // An error doesn't matter here, because the commit is safe without the hold.
            stage = .held(held)
            return run.removeAll()
        }
        if run.hasMoved {
            switch stage {
            case .copying(let copied, _): stage = .lacking(copied)
            case .claiming(let listing): stage = .unlisted(listing, nil)
            case .listing(let listing, let walk): stage = .unlisted(listing, walk)
            default: preconditionFailure("a commit follows its keys by itself")
            }
            return run.removeAll()
        }
        if let error = run.calls.lazy.compactMap(\.error).first {
            return end(&run) { $0.error(error) }
        }
        switch stage {
        case .copying(let copied, let callIndexes):
            for (key, index) in zip(copied, callIndexes) {
                var isWhole = true
                let isDecoded = run.calls[index].takeReplies {
                    reader throws(ByteReader.Malformed) in
                    isWhole = try readCopy(of: key, from: &reader)
                }
                guard isDecoded else {
                    return end(&run) { $0.error(RedisProblem.malformedReply.text) }
                }
                guard isWhole else {
                    return end(&run) { $0.error(RedisProblem.tooLongValues.text) }
                }
            }
            keys += copied
            stage = .ready
        case .claiming(let listing):
            let isAcquired: Bool = run.calls[0].takeReplies { reader throws(ByteReader.Malformed) in
                switch try EditReply(from: &reader) {
                case .done: heldClaimedKeys.append(listing.claimedKey)
                case .number(let token): claims.append(LogIndex(UInt64(bitPattern: token)))
                default: throw ByteReader.Malformed()
                }
            }
            guard isAcquired else { return end(&run) { $0.error(RedisListing.reservedKey) } }
            stage = .unlisted(listing, nil)
        case .listing(let listing, let walk):
            let earlierBytes: Int = walk.heldBytes
            run.finish(walk) { authorizer?.shows($0) ?? true }
            copiedBytes += walk.heldBytes - earlierBytes
            guard walk.foundCount <= RedisListing.keyLimit else {
                return end(&run) { $0.error(RedisListing.tooManyKeys) }
            }
            guard copiedBytes <= computation.limitBytes else {
                return end(&run) { $0.error("ERR too_large the listed keys are too long together") }
            }
            stage = .unlisted(listing, walk)
        case .committing(let answer):
            guard run.calls[0].isRefused else { return end(&run) { $0.bytes += answer } }
            stage = .lacking(keys)
            conflictCount += 1
            claims = []
            heldClaimedKeys = []
            (keys, copiedBytes) = ([], 0)
            computation.copies.removeAll()
            computation.listings.removeAll()
        default: return
        }
        run.removeAll()
    }

    /// Decodes the replies to `parts` into a copy of the key. Returns false if the values are too
    /// long together.
    private func readCopy(
        of key: [UInt8], from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> Bool {
        let isCarried: Bool = try EditReply(from: &reader) != .done
        guard case .number(let fingerprint) = try EditReply(from: &reader) else { throw .init() }
        var copy = RedisComputation.Copy(fingerprint: LogIndex(UInt64(bitPattern: fingerprint)))
        let (expiry, rest) = (try EditReply(from: &reader), try EditReply(from: &reader))
        if case .number(let expiry) = expiry, case .number(let rest) = rest {
            guard expiry > 0, (0...expiry).contains(rest) else { throw .init() }
            let flag: UInt64 = isCarried ? KeyValueStore.carriedFlag : 0
            copy.expiry = GroupTime(milliseconds: UInt64(expiry) | flag)
            // Set the computation's clock before the key's expiry. The key hadn't expired when it
            // was read, so it must not expire while the commands run.
            let now = GroupTime(milliseconds: UInt64(expiry - max(1, rest)))
            let isFirst = keys.isEmpty && computation.copies.isEmpty
            computation.time = isFirst ? now : min(computation.time, now)
        }
        let reply = try EditReply(from: &reader)
        if case .value(let value) = reply { copy.value = Array(value) }
        computation.copies[key] = copy
        copiedBytes += copy.value?.count ?? 0
        return reply != .omitted && copiedBytes <= computation.limitBytes
    }
}
