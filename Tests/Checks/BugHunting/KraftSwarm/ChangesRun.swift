import KraftCalls
import KraftCoordination
import KraftTestKit

extension SeedReport {
    package static func ofChanges(seed: UInt64, log: ((String) -> Void)? = nil) -> SeedReport {
        if seed.isMultiple(of: 5) { return ExpiryFeedRun(seed: seed, log: log).run() }
        return seed.isMultiple(of: 2)
            ? ChangesRun<ByHash>(seed: seed, log: log).run()
            : ChangesRun<ByOrder>(seed: seed, log: log).run()
    }
}

/// Runs one seed of readers that follow a keyspace, while its keys are written and its groups split,
/// merge and move. The readers stall, change nodes, and store their cursors as text.
///
/// The first part has all faults, and often a ring so small that readers are reset. The second part has
/// neither, so no reader may be reset. At last a reader's node is cut off, and the reader must notice.
///
/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class ChangesRun<Function: KeyPositioning & Sendable>: @unchecked Sendable {
    private typealias Machine = Cells<Function>

    private let keys = "abcdefgh".flatMap { ["\($0)1", "\($0)2", "\($0)x"] }
    /// How long a reader waits for a batch. It is short, because idle seconds cost much CPU. The mirror
    /// and the reader that is cut off have the default.
    private let readerWait: Duration = .seconds(1)
    private let history = CellHistory()
    private let cluster: SimulatedCluster
    private var keyspaces: [SimulatedKeyspace<Machine>] = []
    private var random: SeededRandom
    private var checks: [FeedCheck] = []
    private var stops: [() -> Void] = []
    private var ringBytes: Int
    private var lastNumber = 0
    private var counts = Counts([
        "events", "resets", "errors of readers", "cursors as text", "splits", "merges",
    ])

    init(seed: UInt64, log: ((String) -> Void)?) {
        random = SeededRandom(seed: seed, stream: 5_400)
        var plan = KraftTestKit.Plan.drawn(from: seed)
        (plan.nodes, plan.duration) = (random.pick(3, 3, 4, 5), min(plan.duration, .seconds(4)))
        plan.options.beginsWithOldestFormat = false
        // A group of three loses its clock if two of its nodes don't know the time.
        if plan.nodes > 4 { plan.faults.removeAll { $0.fault == .wallClockJump } }
        ringBytes = random.pick(2 << 10, 8 << 10, 1 << 20, 1 << 20)
        cluster = SimulatedCluster(plan, log: log)
    }

    private var simulation: Simulation<AnyMachine> { cluster.simulation }

    private func report(_ fault: String) {
        simulation.report((.linearizability, Violation.feeds + fault))
    }

    func run() -> SeedReport {
        cluster.run(counting: counts) { [self] in
            let layout = KeyspaceLayout(
                "cells", Function.keyFunction, nodeCount: cluster.nodes.count, &random)
            cluster.withEachProcess { [unowned self] in $0.journals.limitBytes = ringBytes }
            keyspaces = [
                try await cluster.keyspace("cells", layout.routing, settings: layout.settings) {
                    [history] in Machine(history: history)
                }
            ]
            defer { for stop in stops { stop() } }
            for _ in 0..<4 { startReader() }
            let mirror = ChangeMirror(keyspaces[0].onClient.changes(timeout: .seconds(3)))
            stops.append(Environment.spawn { try? await mirror.follow() }.cancel)
            await cluster.withFaults { await work(for: Duration(cluster.plan.duration)) }
            try await judge(mirror)
            try await workWithoutResets()
            try await judge(mirror)
            try await cutReaderOff()
        }
    }

    private func workWithoutResets() async throws {
        ringBytes = 1 << 20
        cluster.withEachProcess { [unowned self] in $0.journals.limitBytes = ringBytes }
        // Each reader must have its latest position in all groups. That takes one wait for its polls
        // to end, and one more for a batch with their versions.
        await cluster.sleep(for: readerWait * 2 + .seconds(2))
        let before = counts["resets"]
        await work(for: .seconds(1))
        try await judge(nil)
        if counts["resets"] > before { report("a reader is reset although no change is gone") }
    }

    // MARK: Writers and the operator

    private func work(for span: Duration) async {
        let end = cluster.now + span
        await withTaskGroup(of: Void.self) { tasks in
            for index in 0..<5 {
                tasks.addTask { [self] in
                    while cluster.now < end {
                        if index == 0 { await changeGroups() } else { await write() }
                        await cluster.sleep(for: .milliseconds(random.number(in: 2...30)))
                    }
                }
            }
        }
    }

    private var anyKeyspace: Keyspace<Machine> {
        random.chance(300) ? keyspaces[0].onClient : keyspaces[0].onAnyNode
    }

    private func write() async {
        lastNumber += 1
        var counters = keys.filter(Cell.isCounter)
        random.shuffle(&counters)
        guard random.chance(600) else {
            let some = Array(counters.prefix(random.pick(2, 2, 3)))
            let writes = some.map { Machine.Write(key: $0, number: lastNumber, keys: some) }
            _ = try? await anyKeyspace.transaction(writes, timeout: .seconds(2))
            return
        }
        let write = Machine.Write(
            key: random.element(keys) ?? "", number: random.chance(400) ? nil : lastNumber)
        _ = try? await anyKeyspace.propose(write, timeout: .seconds(2))
    }

    private func changeGroups() async {
        let owners =
            cluster.directory?.table.groups.filter { $0.part?.isEmpty == false } ?? []
        guard let group = random.element(owners) else { return }
        let own = keys.filter {
            group.part?.with(Function.keyFunction).contains(Array($0.utf8)) == true
        }
        do throws(KraftError) {
            if random.chance(500),
                let other = random.element(owners.filter { $0.name != group.name })
            {
                try await cluster.merge(group.name.string, into: other.name.string)
                counts.count("merges")
            } else {
                try await cluster.split(group.name.string, at: random.element(own))
                counts.count("splits")
            }
        } catch {
            simulation.note("a plan has failed: \(error)")
        }
    }

    // MARK: Readers

    private func startReader() {
        let selection: KeySelection = random.pick(
            .prefix(""), .prefix(""), .range(from: "b", before: "g2"), .prefix("c"), .key("d1"))
        let wanted = keys.filter { Array($0.utf8).withUnsafeBytes(selection.interval.contains) }
        let (index, limit) = (checks.count, random.pick(1, 5, 1_000, 1_000))
        // A reader that makes a request for each batch, as over HTTP, or one that keeps its polls.
        let (isStateless, stall) = (random.chance(400), random.pick(0, 0, 20, 500))
        checks.append(FeedCheck(keys: wanted))
        stops.append(
            Environment.spawn { [self] in
                var cursor: ChangeCursor? = random.chance(200) ? .now : nil
                while !Task.isCancelled {
                    do throws(KraftError) {
                        let reader = try ChangeReader(
                            anyKeyspace.onLoop, selection.interval, after: cursor, limit: limit,
                            timeout: .seconds(3))
                        defer { reader.close() }
                        var wait: Duration? = isStateless ? readerWait : nil
                        repeat {
                            let changes = try await reader.next(wait: wait)
                            wait = readerWait
                            cursor = ChangeCursor(try check(changes, of: index).description)
                            if random.chance(50) {
                                await cluster.sleep(
                                    for: .milliseconds(random.number(in: 0...stall)))
                            }
                        } while !isStateless && !random.chance(20)
                        counts.count("cursors as text")
                    } catch {
                        guard !Task.isCancelled else { return }
                        counts.count("errors of readers")
                        if error.code != .unavailable { report("a reader has got \(error)") }
                        await cluster.sleep(for: .milliseconds(50))
                    }
                }
            }.cancel)
    }

    private func check(_ changes: EncodedChanges, of reader: Int) throws(KraftError) -> ChangeCursor
    {
        let batch = try ChangeBatch<Cell>(changes) {
            ByteReader.value(Cell.self, of: Array($0), as: .reply)
        }
        let before = checks[reader].resetCount
        if let fault = checks[reader].add(batch.events, history) {
            report("reader \(reader): \(fault)")
        }
        counts.count("events", batch.events.count)
        if before > 0 { counts.count("resets", checks[reader].resetCount - before) }
        for node in cluster.nodes where cluster.process(of: node).journals.usedBytes > ringBytes {
            report("the journals of node \(node) exceed their limit")
        }
        return batch.cursor
    }

    // MARK: The end

    /// Waits until all readers have the keyspace's state.
    private func judge(_ mirror: ChangeMirror<Cell>?) async throws {
        var machines: [AnyMachine] = []
        await cluster.waitForSweepers {
            guard let directory = cluster.directory,
                !directory.plans.contains(where: \.isRunning),
                let found = cluster.machines(of: directory.table.groups.map(\.name))
            else { return nil }
            machines = found
            return found
        }
        var state = Records<Cell>()
        for machine in machines {
            if let cells = machine.value(as: TransactionalMachine<Machine>.self) {
                state.absorb(cells.machine.records)
            }
        }
        func fault() -> String? {
            for (index, check) in checks.enumerated() {
                // A reader that began with "now" has only the keys that have changed since.
                let known =
                    check.resetCount == 0
                    ? check.keys.filter { check.cells[$0] != nil } : check.keys
                if let key = known.first(where: { check.cells[$0] != state[$0] }) {
                    return "reader \(index) never gets the last change of \(key)"
                }
                if check.resetCount > 0, !check.isWhole { return "reader \(index) is never synced" }
            }
            var mirrored = Records<Cell>()
            for (key, cell) in mirror?.values ?? [:] { mirrored[key.bytes] = cell }
            return mirror == nil || mirrored.digest == state.digest
                ? nil : "the mirror has another digest"
        }
        await cluster.wait(atMost: .seconds(60)) { fault().map { Violation.feeds + $0 } }
    }

    /// A replica that is cut off has no changes, but its reader must not take that for idleness.
    private func cutReaderOff() async throws {
        let node = cluster.anyNode
        var feed = keyspaces[0].on(node).changes(after: .now, timeout: .seconds(3))
            .makeAsyncIterator()
        _ = try await feed.next()
        cluster.partition([node])
        let end = cluster.now + .seconds(20)
        while (try? await feed.next()) != nil {
            if cluster.now > end { return report("the feed of a node that is cut off looks idle") }
        }
    }
}
