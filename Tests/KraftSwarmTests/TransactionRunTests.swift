import KraftSwarm
import KraftTestKit
import Testing

@Suite struct TransactionRunTests {
    private static let count: UInt64 = SearchSize.choose(short: 10, usual: 10, full: 50)

    @Test func `a bank keeps its total while groups change and coordinators are lost`() {
        var counts = Counts()
        for seed in 1...TransactionRunTests.count {
            let report = SeedReport.ofTransactions(seed: seed)
            counts += report.counts
            guard let violation = report.violations.first else { continue }
            Issue.record("seed \(seed): \(violation). Reproduce: kraft-sim --transactions \(seed)")
        }
        func sum(_ word: String) -> Int {
            counts.all.reduce(0) { $0 + ($1.name.contains(word) ? $1.count : 0) }
        }
        print(
            """
            summary: transactions \(TransactionRunTests.count) seeds, \(counts["committed"]) committed, \
            \(sum("lost")) coordinators lost, \(sum("killed")) leaders killed, \(counts["splits"]) splits, \
            \(counts["backups"]) backups
            """)
        #expect(counts["committed"] > 100 && sum("lost") > 0 && counts["splits"] > 0)
        #expect(counts["committed in sessions"] > 0 && counts["sent again"] > 0)
        #expect(counts["backups"] > 0 && counts["pieces restored"] > 0)
    }

    @Test func `queues follow their model, and each job is in one place`() {
        var counts = Counts()
        // Fewer than ten seeds don't reach all the counts below.
        for seed in 1...max(10, TransactionRunTests.count / 2) {
            let report = SeedReport.ofQueues(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --queues \(seed)")
        }
        for name in [
            "enqueued in transactions", "refused to workers", "dead letters", "splits",
            "letters sent back", "leased with their enqueue", "refused by full nodes",
        ] {
            #expect(counts[name] > 0, "\(name)")
        }
    }

    @Test func `a program's calls end, and one order explains their answers`() {
        var counts = Counts()
        // In 57 and 73, a node is away while one of its groups is merged into another. In 1,257, two groups refuse
        // the same `finish` again and again.
        for seed in Array(1...TransactionRunTests.count / 2) + [57, 73, 1_257] {
            let report = SeedReport.ofPrograms(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --programs \(seed)")
        }
        for (name, count) in counts.all { #expect(count > 0, "\(name)") }
    }

    @Test func `all routers, read replicas and witnesses outlive splits, merges and a lost node`() {
        var counts = Counts()
        // In 696 and 918, a witness is asked to track the keys of its group. In 1953, a read
        // replica outlives a group that was merged away. In 1381, cleaners overload their groups.
        for seed in [UInt64](1...SearchSize.halved(16)) + [696, 918, 1381, 1908, 1953] {
            let report = SeedReport.ofRouters(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --routers \(seed)")
        }
        let routers = ["prefixes", "a ring", "a hashed function", "an ordered function"]
        let changes = ["a witness", "a read replica"].map { "changes of keys beside \($0)" }
        for name in routers.map({ "keyspaces by \($0)" }) + changes + ["merges", "stale reads"] {
            #expect(counts[name] > 0, "\(name)")
        }
    }

    private func check(
        _ flag: String, seeds: UInt64, and pinned: [UInt64] = [], _ run: (UInt64) -> SeedReport
    ) {
        var counts = Counts()
        for seed in [UInt64](1...SearchSize.halved(seeds)) + pinned {
            let report = run(seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim \(flag) \(seed)")
        }
        for (name, count) in counts.all { #expect(count > 0, "\(name)") }
    }

    @Test func `a program with edited arguments serves the data, or refuses`() {
        check("--openings", seeds: 30) { .ofOpenings(seed: $0) }
    }

    @Test func `a keyspace that is deleted and opened again loses no acknowledged write`() {
        check("--deletions", seeds: 12) { .ofDeletions(seed: $0) }
    }

    @Test func `tenants sign up and leave through any node`() {
        check("--families", seeds: 6) { .ofFamilies(seed: $0) }
    }

    @Test func `an aged cluster has the tables and the work of a young one`() {
        check("--ageing", seeds: 3) { .ofAgeing(seed: $0) }
    }

    @Test func `a directory that is rebuilt from an old table loses no write`() {
        var counts = Counts()
        // In 14 the lost nodes are only cut off. In 19 no table is left. In 21 a tenant has another router.
        // In 1799434184027 it has other borders. In 1799476665008 it is opened just after its removal.
        for seed: UInt64 in [2, 10, 11, 14, 19, 21, 1_799_434_184_027, 1_799_476_665_008] {
            let report = SeedReport.ofRebuilds(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --rebuilds \(seed)")
        }
        for change in ["creations", "deletions", "splits", "merges"] {
            #expect(counts["missed \(change)"] > 0, "\(change)")
        }
    }

    @Test func `an edited state machine serves the data, or is refused`() {
        check("--versions", seeds: 28) { .ofVersions(seed: $0) }
    }

    @Test func `a node with a halted group takes no snapshots when it stops`() throws {
        let edit = try #require(ProgramEdit.all.first { $0.name.hasSuffix("`Records<Double>`") })
        #expect(VersionRun(edit, .goBack, seed: 1_807, isCalm: false).run().violations.isEmpty)
    }

    @Test func `a stopped replica refuses the earlier program when it starts`() {
        #expect(SeedReport.ofVersions(seed: 1_799_403_910_149).violations.isEmpty)
    }

    @Test func `a replica that fetches a snapshot doesn't keep proposing the end of a split`() {
        #expect(SeedReport.ofStore(seed: 1_799_403_910_097).violations.isEmpty)
    }

    @Test func `readers get each change once and in order, or are told to begin again`() {
        check("--changes", seeds: 20) { .ofChanges(seed: $0) }
    }

    @Test func `a reader that lags behind two merges gets a transaction whole`() {
        #expect(SeedReport.ofChanges(seed: 897).violations.isEmpty)
    }

    @Test func `transfers in SQLite hold while its schema migrates`() {
        // In 10, transfers meet groups at different steps.
        check("--tables", seeds: 14, and: [10]) { .ofTables(seed: $0) }
    }

    @Test func `tokens rise, and a holder that has lost its lock can't write`() {
        check("--locks", seeds: 16) { .ofLocks(seed: $0) }
        // The other nodes miss the first request to open the keyspace.
        #expect(SeedReport.ofLocks(seed: 1_798_742_301_029).violations.isEmpty)
    }

    @Test func `bulk calls are atomic, and eviction makes room`() {
        var counts = Counts()
        // In 1,360 and 1,452, a node leads a group that its routing doesn't list.
        for seed in Array(1...TransactionRunTests.count / 2) + [1_360, 1_452] {
            let report = SeedReport.ofStore(seed: seed)
            counts += report.counts
            #expect(report.violations.isEmpty, "reproduce: kraft-sim --store \(seed)")
        }
        for name in ["bulk writes", "bulk reads", "hits", "keys evicted"] {
            #expect(counts[name] > 0, "\(name)")
        }
    }

    /// Each `Dictionary` and `Set` has its own order, so this finds code that depends on one.
    @Test(arguments: [UInt64(3), 7])
    func `the same seed gives the same run`(seed: UInt64) {
        let kinds: [(UInt64, ((String) -> Void)?) -> SeedReport] = [
            SeedReport.ofTransactions, SeedReport.ofQueues, SeedReport.ofPrograms,
            SeedReport.ofStore, SeedReport.ofRouters,
        ]
        for run in kinds { #expect(run(seed, nil).traceHash == run(seed, nil).traceHash) }
    }
}
