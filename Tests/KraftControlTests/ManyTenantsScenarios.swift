import KraftControl
import KraftDirectory
import Testing

@testable import KraftCalls
@testable import KraftTestKit

private struct MigratedTallies: RecordStateMachine {
    static let migrations = [Migration("first")]
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool { true }
    func answer(_ key: String) -> Int { 0 }
}

/// Work that must not grow with the number of tenants.
@Suite struct ManyTenantsScenarios {
    @Test func `a ready node looks only at the unhealthy groups`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.keyspace("t", .hash(groups: 12)) { Tallies() }
            await cluster.sleep(for: .seconds(3))
            var readiness = Readiness()
            func observe() async throws -> Readiness.Observation {
                var node = try #require(await cluster.node(1).briefObservation(including: []))
                node.canForward = true
                return node
            }
            func staysReady() async throws -> Bool {
                readiness.staysReady(try await observe(), at: .zero)
            }
            #expect(try await !staysReady(), "only a look at all groups makes a node ready")
            #expect(readiness.reason(.init(await cluster.node(1).status()), at: .zero) == nil)
            #expect(try await observe().groups.isEmpty)
            #expect(try await staysReady())

            // The groups of a dead leader are listed until they have elected others.
            cluster.crash(3)
            var mostListed: Int = 0
            for _ in 0..<300 {
                await cluster.sleep(for: .milliseconds(20))
                mostListed = max(mostListed, try await observe().groups.count)
                #expect(try await staysReady())
            }
            #expect((1..<12).contains(mostListed))
            #expect(try await observe().groups.isEmpty)

            cluster.crash(2)
            await cluster.sleep(for: .seconds(8))
            #expect(try await observe().groups.count == 12)
            #expect(try await !staysReady())
            cluster.restart(2)
            cluster.restart(3)
        }
    }

    @Test func `a roll-out that waits costs a few surveys, and then ends quickly`() throws {
        try SimulatedCluster.runPlainly(isPlaced: false) { cluster in
            let names: [String] = (1...120).map { "t\($0)" }
            cluster.process(of: 3).migrator.knownStepLimit = 0
            for name in names {
                try await cluster.open(
                    KeyspaceDefinition(name, KeyspaceRouting(.hash(groups: 1))) {
                        MigratedTallies()
                    })
            }
            await cluster.sleep(for: .seconds(8))
            func surveys() -> [Int] { [1, 2].map { cluster.process(of: $0).migrator.surveyCount } }
            let before: [Int] = surveys()
            await cluster.sleep(for: .seconds(2))
            for (old, new) in zip(before, surveys()) {
                #expect(new - old <= 9 * MigrationRounds.idleLookLimit)
            }
            func count(_ state: ClusterPlan.Status.State) async -> Int {
                await cluster.node(1).cluster.plans().count {
                    $0.kind == "schema" && $0.state == state
                }
            }
            #expect(await count(.running) == names.count)
            cluster.process(of: 3).migrator.knownStepLimit = 1
            try await cluster.eventually("all have migrated") { await count(.done) == names.count }
        }
    }

    @Test func `a round ends soon unless it makes progress`() {
        var rounds = MigrationRounds()
        for number in 1...5_000 { rounds.add(GroupID(UInt64(number)), now: .zero) }
        func round(_ need: MigrationRounds.Need, progresses: Bool = false) -> [GroupID] {
            var asked: [GroupID] = []
            rounds.begin(now: .zero + MigrationRounds.urgentTime)
            while rounds.next({
                asked.append($0)
                return need
            }) != nil {
                if progresses { rounds.noteProgress() }
            }
            rounds.end()
            return asked
        }
        #expect(round(.look).count == MigrationRounds.idleLookLimit)
        #expect(round(.finished).count == MigrationRounds.idleVisitLimit)
        #expect(Set((1...10).flatMap { _ in round(.wait) }).count == 5_000)
        #expect(round(.look, progresses: true).count == 5_000)
        #expect(Set((1...10).flatMap { _ in round(.gone) }).count == 5_000)
        #expect(round(.look).isEmpty)
    }

    @Test func `a node asks about a few schemas at a time, and about failed ones first`() throws {
        let group = try GroupName(checking: "g")
        let all = Dictionary(uniqueKeysWithValues: (1...1_000).map { ("t\($0)", group) })
        let failed = MigrationReport.Group(
            name: "t1.1", state: MigrationState(step: 0, hasWaitingRows: false), failure: "bad row",
            rehearsedStep: 0)
        var remote = RemoteFailures()
        var counts: [String: Int] = [:]
        for second in 0..<UInt64(125) {
            let now: Instant = .zero + .seconds(second)
            let due = remote.beginSurveys(among: remote.needsSubjects ? all : nil, now: now)
            #expect(due.count <= 16)
            for (subject, _) in due {
                counts[subject, default: 0] += 1
                var survey = MigrationSurvey(members: [1, 2])
                survey.reports[2] = MigrationReport(
                    steps: [], holders: [], groups: subject == "t1" ? [failed] : [], unfinished: [])
                remote.surveyed(subject, survey, by: 1, now: now)
            }
        }
        #expect(counts.count == all.count && counts["t1"] == 125)
        #expect(remote.groups.map(\.name) == ["t1.1"])
        _ = remote.beginSurveys(among: [:], now: .zero)
        #expect(remote.groups.isEmpty)
    }

    @Test func `an explanation says that a node's report is missing`() throws {
        try SimulatedCluster.runPlainly { cluster in
            _ = try await cluster.keyspace("t", .hash(groups: 3)) { Tallies() }
            await cluster.sleep(for: .seconds(3))
            // Node 2 still hears node 3.
            cluster.simulation.partition(1, 3)
            await cluster.sleep(for: .seconds(5))
            let found: Explanation = try await cluster.node(1).cluster.explain()
            #expect(found.status == .degraded)
            let missing = found.findings.filter { $0.code == .noReport }
            #expect(missing.map(\.nodes) == [[3]], "\(found.findings)")
            cluster.heal()
            try await cluster.eventually("all nodes report") {
                try await cluster.node(1).cluster.explain().findings.isEmpty
            }
        }
    }
}
