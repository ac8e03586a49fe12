import Foundation
import KraftTestKit
import Testing

/// Seeds drawn by number; each is a whole cluster with faults, then a calm. `KRAFT_SIM_SEEDS` says
/// how many, where that isn't the default.
@Suite("Swarm", .serialized)
struct SwarmTests {
    /// Three of four are clusters of 5 nodes and 16 groups: 501 of these. Enough that every counter
    /// is reached; shorter searches run fewer.
    private static let fullCount: UInt64 = 668
    private static let shards: UInt64 = 2

    private static var count: UInt64 {
        let asked = ProcessInfo.processInfo.environment["KRAFT_SIM_SEEDS"].flatMap { UInt64($0) }
        return asked ?? SearchSize.choose(short: 8, usual: 40, full: fullCount)
    }

    @Test(
        "Whatever breaks, the invariants hold, the cluster lives again, and all faults are reached")
    func swarm() async {
        SeedReporter.install()
        let count = SwarmTests.count
        let began = clock()
        var total = SwarmSummary()
        await withTaskGroup(of: SwarmSummary.self) { group in
            for shard in 0..<SwarmTests.shards {
                group.addTask { SwarmTests.run(shard: shard, count: count) }
            }
            for await part in group { total += part }
        }
        for line in total.lines { print("  \(line)") }
        let seconds = Double(clock() - began) / Double(CLOCKS_PER_SEC)
        print("summary: simulator    \(total.headline(cpuSeconds: seconds))")
        guard count >= SwarmTests.fullCount else { return }
        #expect(total.standardSeeds >= 500)
        // What rots is no fault of the swarm's.
        let unreached = total.coverage.unreached.filter {
            !([.snapshotsRotten, .fetchesDamaged] + Coverage.ofSplits).contains($0)
        }
        #expect(unreached.isEmpty, "never reached: \(unreached)")
        #expect(total.injected.allSatisfy { $0 > 0 }, "some fault was never injected")
        #expect(total.partsEmptied > 0 && total.foldersRolledBack > 0)
    }

    private static func run(shard: UInt64, count: UInt64) -> SwarmSummary {
        var summary = SwarmSummary()
        for seed in stride(from: 1 + shard, through: count, by: Int(shards)) {
            SeedReporter.begin(seed, shard: Int(shard))
            let report = SwarmRun.run(seed: seed)
            summary.add(report)
            guard let violation = report.violations.first else { continue }
            Issue.record(
                """
                seed \(seed): \(violation)
                \(report.plan)
                reproduce: \(report.reproduction)
                smaller: \(smaller(report.plan))
                """)
        }
        return summary
    }

    /// What a failing plan comes down to, within a bounded number of runs.
    private static func smaller(_ plan: Plan) -> String {
        var minimizer = Minimizer(runLimit: 80) { SwarmRun($0).run().violations.first }
        return minimizer.minimize(plan)?.plan.text ?? plan.text
    }

    @Test("Seeds that once failed", .secondTier)
    func onceFailed() {
        // 11928: a replica left and came back, and the restore of the one before it ended in its machine.
        // 13332, 14116: two candidates split the vote several times in a row.
        // 11652: a log that its groups nearly fill took its disk for full for ever.
        // 1974: a group was removed in the turn in which a read of it could be answered.
        // 39852: replicas of 151 groups were replaced one after the other, each by changes of members.
        // 100540, 100725, 200353: an older copy gets the old program, or forgets the id that it took.
        // 1799034344293: a node's log decays, and forgets that the node had another folder.
        // 1799034344552: a change of members waits behind a backlog, with a window of one entry.
        // 1799039033064: after full disks, the votes of 151 groups wait in a queue of writes.
        // 1799040558848: a sync that is to fail is still under way when the faults end.
        // 1799041398888: a stranger has used the id of a readmitted node, which then loses power.
        // 1799056159188: a replica gets past its trap by a snapshot, and traps at a later command.
        // 1799434868066: a group can't spare the node that has the only data of its witness's entries.
        // 1799434872820: a log decays before its group has begun.
        // 1799442714344: the only voter with data loses a write that its witness may get.
        // 1799495439484: a replica traps, is removed while it is cut off, and opens after the members.
        for seed in [
            UInt64(11_928), 11_652, 13_332, 14_116, 1_974, 39_852, 100_540, 100_725, 200_353,
            1_799_034_344_293, 1_799_034_344_552, 1_799_039_033_064, 1_799_040_558_848,
            1_799_041_398_888, 1_799_056_159_188, 1_799_434_868_066, 1_799_434_872_820,
            1_799_442_714_344, 1_799_495_439_484,
        ] {
            let report = SwarmRun.run(seed: seed)
            #expect(report.violations.isEmpty, "seed \(seed): \(report.violations)")
        }
    }

    @Test("A seed gives the same run with and without logging", .secondTier)
    func log() {
        var lines = 0
        let plan = Plan.drawn(from: 3)
        let loud = SwarmRun(plan, isVerbose: true, log: { _ in lines += 1 }).run()
        #expect(loud.traceHash == SwarmRun(plan).run().traceHash)
        #expect(lines > 100)
    }
}

/// Says which seeds were running when the engine trapped.
enum SeedReporter {
    nonisolated(unsafe) private static var seeds: InlineArray<2, UInt64> = [0, 0]

    static func begin(_ seed: UInt64, shard: Int) { seeds[shard] = seed }

    static func install() {
        for number in [SIGILL, SIGTRAP, SIGABRT, SIGSEGV] {
            signal(number) { number in
                SeedReporter.tell()
                signal(number, SIG_DFL)
                raise(number)
            }
        }
    }

    /// Only what a signal handler may do: no allocation.
    private static func tell() {
        for shard in 0..<2 where seeds[shard] > 0 {
            for byte in "TRAPPED, perhaps: make sim SEED=".utf8 { put(byte) }
            var divisor: UInt64 = 10_000_000_000_000_000_000
            while divisor > seeds[shard] { divisor /= 10 }
            while divisor > 0 {
                put(UInt8(48 + seeds[shard] / divisor % 10))
                divisor /= 10
            }
            put(10)
        }
    }

    private static func put(_ byte: UInt8) {
        _ = withUnsafeBytes(of: byte) { write(2, $0.baseAddress, 1) }
    }
}
