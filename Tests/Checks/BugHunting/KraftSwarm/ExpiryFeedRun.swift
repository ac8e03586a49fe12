import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit

/// Runs one seed of readers that follow a store, whose keys expire and are evicted while transactions
/// write them. A key's version must never fall, and each reader must end with the store's versions.
final class ExpiryFeedRun: TransactionStage, @unchecked Sendable {
    private static let valueSizeBytes: Int = 128
    /// The values of so many keys fill a node's memory.
    private static let fittingCount: Int = 20

    private struct Reader {
        /// The versions of the keys that have a value.
        var present: [[UInt8]: UInt64] = [:]
        /// The version of each key's last event, also from before a reset.
        var latest: [[UInt8]: UInt64] = [:]
    }

    private let keys: [KeyBytes] = (UInt8(0)..<32).compactMap { KeyBytes([$0 % 8 + 97, $0 / 8]) }
    private var readers: [Reader] = [Reader(), Reader()]
    private var stops: [() -> Void] = []

    init(seed: UInt64, log: ((String) -> Void)?) {
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.options.beginsWithOldestFormat = false
        super.init(
            plan, log: log, borders: Bank.accounts.map(\.bytes), counting: [], evicts: true
        ) { try KeyspaceDefinition(adopting: $0, $1) { KeyValueStore() } }
        // The stage's own counters are listed only if they rise.
        counts = Counts(["keys evicted", "keys expired or evicted in feeds"])
    }

    func run() -> SeedReport {
        run { [self] in
            startEvictors(limitBytes: ExpiryFeedRun.fittingCount * ExpiryFeedRun.valueSizeBytes)
            for index in readers.indices {
                stops.append(Environment.spawn { [self] in await follow(as: index) }.cancel)
            }
            for key in keys.prefix(ExpiryFeedRun.fittingCount) { await write([put(key, .never)]) }
            for _ in 0..<3 { repeatedly(every: 5...60) { [self] in await replaceExpiringKey() } }
        } judge: { [self] _ in
            await cluster.wait(atMost: .seconds(60)) { difference.map { Violation.feeds + $0 } }
            for stop in stops { stop() }
        }
    }

    private func report(_ fault: String) {
        simulation.report((.linearizability, Violation.feeds + fault))
    }

    // MARK: Writers

    private func put(_ key: KeyBytes, _ expiry: KeyValueStore.Expiry) -> KeyValueStore.Command {
        .put(key, value: Array(repeating: 0, count: ExpiryFeedRun.valueSizeBytes), expiry: expiry)
    }

    private func write(_ commands: [KeyValueStore.Command]) async {
        var transaction = Transaction()
        for command in commands { transaction.add(command) }
        _ = await keyspace.perform(transaction, in: nil, timeout: .seconds(1))
    }

    /// Lets a key expire at about the time at which a transaction has locked it.
    private func replaceExpiringKey() async {
        var some: [KeyBytes] = keys
        random.shuffle(&some)
        let soon: KeyValueStore.Expiry = .after(milliseconds: random.pick(2, 4, 8, 16, 32, 64))
        await write([put(some[0], soon)])
        await write([
            put(some[1], soon),
            random.chance(700) ? put(some[0], .never) : .expire(some[0], .never),
        ])
    }

    // MARK: Readers

    private func follow(as index: Int) async {
        let limit: Int = random.pick(5, 1_000)
        var cursor: ChangeCursor?
        while !Task.isCancelled {
            do throws(KraftError) {
                let reader = try ChangeReader(
                    keyspace, KeyInterval(prefix: []), after: cursor, limit: limit,
                    timeout: .seconds(3))
                defer { reader.close() }
                repeat {
                    let changes: EncodedChanges = try await reader.next(wait: .seconds(2))
                    let batch = try ChangeBatch<Int>(changes) { $0.count }
                    for event in batch.events { check(event, of: index) }
                    cursor = batch.cursor
                } while !random.chance(100)
            } catch {
                guard !Task.isCancelled else { return }
                if error.code != .unavailable { report("a reader has got \(error)") }
                await cluster.sleep(for: .milliseconds(50))
            }
        }
    }

    private func check(_ event: ChangeEvent<Int>, of index: Int) {
        switch event {
        case .reset: readers[index].present = [:]
        case .synced: break
        case .put(let key, _, let version):
            readers[index].present[key.bytes] = version
            check(version, of: key.bytes, index)
        case .delete(let key, let version):
            counts.count("keys expired or evicted in feeds")
            readers[index].present[key.bytes] = nil
            check(version, of: key.bytes, index)
        }
    }

    private func check(_ version: UInt64, of key: [UInt8], _ index: Int) {
        if let last = readers[index].latest.updateValue(version, forKey: key), version < last {
            report("reader \(index): the version of \(key) falls from \(last) to \(version)")
        }
    }

    /// Describes a key in which a reader differs from the store as it is now.
    private var difference: String? {
        guard let machines else { return "the groups don't come to rest" }
        let stores: [KeyValueStore] = machines.compactMap { $0.value(as: KeyValueStore.self) }
        for key in keys.map(\.bytes) {
            let stored: UInt64? = key.withUnsafeBytes { bytes in
                stores.map { $0.version(of: bytes).rawValue }.first { $0 > 0 }
            }
            if let index = readers.firstIndex(where: { $0.present[key] != stored }) {
                return "reader \(index) never gets the last change of \(key)"
            }
        }
        return nil
    }
}
