import KraftCalls
import KraftKeyValue
import KraftKeyValueCalls
import KraftTestKit

extension SeedReport {
    package static func ofStore(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        seed % 4 != 1
            ? EvictionRun(seed: seed, log: log).run() : BulkRun(seed: seed, log: log).run()
    }
}

/// The writes to one register, numbered from 1, and what a read may return after them.
private struct Register {
    private struct Write {
        var begun: Nanoseconds
        /// Nil unless it was acknowledged.
        var ended: Nanoseconds?
        var isRefused = false
    }

    /// The number 0 stands for the empty register.
    private var writes = [Write(begun: .zero, ended: .zero)]

    /// Returns the write's number.
    mutating func begin(at time: Nanoseconds) -> UInt64 {
        writes.append(Write(begun: time))
        return UInt64(writes.count - 1)
    }

    mutating func end(_ number: UInt64, _ outcome: Transaction.Outcome, at time: Nanoseconds) {
        switch outcome {
        case .committed: writes[Int(number)].ended = time
        case .failed(let error) where error.code == .outcomeUnknown: break
        case .failed, .refused: writes[Int(number)].isRefused = true
        }
    }

    /// What is wrong if a read that began at this time returns this write.
    func finding(reading number: UInt64, begun: Nanoseconds) -> Finding? {
        let write = writes[Int(number)]
        if write.isRefused { return (.acknowledgement, "write \(number) failed, and took effect") }
        let isStale = writes.contains { later in
            guard let old = write.ended, let new = later.ended else { return false }
            return old < later.begun && new < begun
        }
        return isStale ? (.linearizability, "a read has returned the stale write \(number)") : nil
    }

    /// A value that begins with a write's number.
    static func value(_ number: UInt64, sizeBytes: Int = 8) -> [UInt8] {
        withUnsafeBytes(of: number.littleEndian) { Array($0) }
            + Array(repeating: 0, count: sizeBytes - 8)
    }

    static func number(in value: [UInt8]) -> UInt64 {
        value.withUnsafeBytes { Bank.bookings(in: $0) }.first ?? 0
    }
}

private func keys(count: Int) -> [KeyBytes] {
    (0..<count).compactMap { KeyBytes([UInt8($0 % 8) + 97, UInt8($0 / 8)]) }
}

/// Writes and reads more keys at once than fit into one command, as `MSET` and `MGET` do. Each write gives all keys the
/// same value, so together they are one register.
private final class BulkRun: TransactionStage, @unchecked Sendable {
    private let all = keys(count: Transaction.partLimit + 80)
    private var register = Register()

    init(seed: UInt64, log: ((String) -> Void)?) {
        var plan = KraftTestKit.Plan.drawn(from: seed)
        // A piece has up to `partLimit` steps.
        (plan.options.limits, plan.options.log) = (
            SimulationOptions().limits, SimulationOptions().log
        )
        // The reads of all keys are one command while one group has them.
        plan.options.limits.commandSizeBytes = 40 << 10
        plan.options.network.portions = .whole
        plan.options.beginsWithOldestFormat = false
        super.init(
            plan, log: log, borders: Bank.accounts.map(\.bytes),
            counting: ["bulk writes", "bulk reads"]
        ) { try KeyspaceDefinition(adopting: $0, $1) { KeyValueStore() } }
    }

    func run() -> SeedReport {
        run { [self] in
            for _ in 0..<2 {
                repeatedly(every: 100...600) { [self] in await act(writes: random.chance(600)) }
            }
        } judge: { [self] machines in
            let stores = machines.compactMap { $0.value(as: KeyValueStore.self) }
            check(
                all.map { key in Register.number(in: stores.flatMap { $0.value(of: key) }) },
                simulation.now)
            await act(writes: false)
        }
    }

    private func act(writes: Bool) async {
        var transaction = Transaction()
        transaction.allowsBulk = true
        let begun = simulation.now
        let number = writes ? register.begin(at: begun) : nil
        for key in all {
            if let number {
                transaction.add(.put(key, value: Register.value(number)))
            } else {
                transaction.read(key)
            }
        }
        let outcome = await keyspace.perform(transaction, in: nil, timeout: .seconds(3))
        if let number { register.end(number, outcome, at: simulation.now) }
        guard case .committed(let replies) = outcome else { return }
        counts.count(number == nil ? "bulk reads" : "bulk writes")
        if number == nil { check(replies.map { Bank.bookings(inReply: $0).first ?? 0 }, begun) }
    }

    private func check(_ numbers: [UInt64], _ begun: Nanoseconds) {
        guard numbers.count == all.count, Set(numbers).count == 1 else {
            return simulation.report(
                (.transactions, "the keys have the writes \(Set(numbers).sorted())"))
        }
        simulation.report(register.finding(reading: numbers[0], begun: begun))
    }
}

/// Writes several times as much as the nodes' memory holds, while each node's `Evictor` works. A key may be missing,
/// but never stale. In the end the data must fit, and eviction must have left most of it.
private final class EvictionRun: TransactionStage, @unchecked Sendable {
    private static let limitBytes = 16 << 10
    private static let valueSizeBytes = 256

    private let all = keys(count: 256)
    private var registers = [Register](repeating: Register(), count: 256)

    init(seed: UInt64, log: ((String) -> Void)?) {
        var plan = KraftTestKit.Plan.drawn(from: seed)
        plan.options.beginsWithOldestFormat = false
        super.init(
            plan, log: log, borders: Bank.accounts.map(\.bytes),
            counting: ["writes to a cache", "hits", "keys evicted"], evicts: true
        ) { try KeyspaceDefinition(adopting: $0, $1) { KeyValueStore() } }
    }

    func run() -> SeedReport {
        run { [self] in
            startEvictors(limitBytes: EvictionRun.limitBytes)
            for _ in 0..<4 {
                repeatedly(every: 2...20) { [self] in await act(random.below(all.count)) }
            }
        } judge: { [self] _ in
            await cluster.wait(atMost: .seconds(30)) {
                level(on: 1).isShort ? "the memory stays \(level(on: 1).percent) % full" : nil
            }
            if counts["keys evicted"] > 0, cluster.plan.faults.isEmpty, level(on: 1).percent == 0 {
                simulation.report(
                    (.acknowledgement, "eviction has freed far more than it needed to"))
            }
        }
    }

    private func level(on node: NodeID) -> MemoryLevel {
        memoryLevel(on: node, limitBytes: EvictionRun.limitBytes)
    }

    private func act(_ index: Int) async {
        let begun = simulation.now
        guard random.chance(700) else {
            guard let found = try? await keyspace.get(all[index]), !found.value.isEmpty else {
                return
            }
            counts.count("hits")
            return simulation.report(
                registers[index].finding(reading: Register.number(in: found.value), begun: begun))
        }
        let number = registers[index].begin(at: begun)
        var write = Transaction()
        write.add(
            .put(all[index], value: Register.value(number, sizeBytes: EvictionRun.valueSizeBytes)))
        let outcome = await keyspace.perform(write, in: nil, timeout: .seconds(1))
        registers[index].end(number, outcome, at: simulation.now)
        if case .committed = outcome { counts.count("writes to a cache") }
    }
}
