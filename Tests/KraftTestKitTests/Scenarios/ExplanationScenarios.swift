import KraftControl
import KraftDirectory
import KraftEngine
import KraftRouting
import KraftTestKit
import RaftCore
import Testing

@Suite("Scenarios: explain names the fault that was injected")
struct ExplanationScenarios {
    /// A cluster under a light load, whose nodes watch their troubles as a driver does.
    private final class Watched {
        let stage: Stage
        let leader: NodeID
        let followers: [NodeID]
        private var watches: [NodeID: ProblemWatch] = [:]

        init(seed: UInt64) {
            stage = Stage(seed: seed)
            stage.wait(milliseconds: 2_000)
            leader = stage.elect()
            followers = stage.others(than: leader)
            pass(seconds: 1)
        }

        func pass(seconds: Int) {
            for _ in 0..<seconds * 2 {
                if stage.simulation.isRunning(leader) {
                    _ = stage.propose(on: leader, timeoutMillis: 400)
                }
                stage.wait(milliseconds: 500)
                for node in stage.nodes {
                    stage.simulation.inspect(node) {
                        watches[node, default: ProblemWatch()].look(at: $0, now: $1)
                    }
                }
            }
        }

        func condition(of node: NodeID) -> NodeCondition? {
            stage.simulation.inspect(node) { engine, now in
                watches[node, default: ProblemWatch()].condition(
                    of: node, engine, slots: engine.slots, now: now)
            }
        }

        func diagnose(_ conditions: [NodeCondition?]) -> Diagnosis {
            Diagnosis(
                conditions.compactMap { $0 }, listed: [(GroupName("g")!, 3)],
                unixMilliseconds: 1_000_000)
        }

        /// Only the nodes that this one hears answer it.
        func explain(from asker: NodeID) throws -> Explanation {
            let heard = stage.simulation.peers(of: asker).filter(\.isAlive).map(\.node)
            let diagnosis = diagnose(([asker] + heard).map(condition))
            #expect(diagnosis.ofCluster.status == diagnosis.of(group: "g")?.status)
            return try #require(diagnosis.of(group: "g"))
        }
    }

    private func names(_ explanation: Explanation, _ code: Explanation.Code, _ nodes: [NodeID])
        -> Bool
    {
        explanation.findings.contains { $0.code == code && $0.nodes == nodes.sorted() }
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...20))
    func `a sound cluster, a dead node, a lost quorum, and their end`(seed: UInt64) throws {
        let cluster = Watched(seed: seed)
        #expect(try cluster.explain(from: cluster.leader).findings == [])
        let victim = cluster.stage.nodes[Int(seed % 3)]
        let (asker, second) = (
            cluster.stage.others(than: victim)[0], cluster.stage.others(than: victim)[1]
        )
        cluster.stage.simulation.kill(victim)
        cluster.pass(seconds: 6)
        let down = try cluster.explain(from: asker)
        #expect(
            down.status == .degraded && down.findings.map(\.code) == [.nodeDown]
                && names(down, .nodeDown, [victim]), "\(down)")
        #expect((993_000...995_000).contains(down.findings[0].sinceUnixMilliseconds ?? 0))
        #expect(!down.replicas.contains { $0.matchIndex == 0 }, "\(down.replicas)")
        cluster.stage.simulation.kill(second)
        cluster.pass(seconds: 3)
        let lost = try cluster.explain(from: asker)
        #expect(lost.status == .critical && names(lost, .noQuorum, [victim, second]), "\(lost)")
        #expect(
            lost.replicas.filter(\.holdsUpCommit).map(\.node).sorted() == [victim, second].sorted())
        let own = try #require(cluster.diagnose([cluster.condition(of: asker)]).of(node: asker))
        #expect(own.status == .critical && names(own, .noQuorum, [victim, second]), "\(own)")
        for node in [victim, second] { cluster.stage.simulation.restart(node) }
        cluster.pass(seconds: 10)
        #expect(try cluster.explain(from: asker).findings == [])
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...20))
    func `a cut link isn't taken for a dead node`(seed: UInt64) throws {
        let cluster = Watched(seed: seed)
        cluster.stage.simulation.partition(cluster.leader, cluster.followers[0])
        cluster.pass(seconds: 4)
        for asker in cluster.stage.nodes {
            let found = try cluster.explain(from: asker)
            #expect(
                names(found, .linkDown, [cluster.leader, cluster.followers[0]]), "\(found.findings)"
            )
            #expect(
                found.status == .degraded && !found.findings.contains { $0.code == .nodeDown },
                "\(found.findings)")
        }
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...20))
    func `a node that has just frozen isn't taken for a cut link`(seed: UInt64) throws {
        let cluster = Watched(seed: seed)
        let (witness, victim) = (cluster.followers[0], cluster.followers[1])
        cluster.stage.simulation.pause(victim, for: .seconds(60))
        var codes: [Explanation.Code] = []
        for _ in 0..<5 {
            // The witness answers at once, and the asker waits for the victim.
            var early = cluster.condition(of: witness)
            cluster.stage.wait(milliseconds: 800)
            early?.age(byMilliseconds: 800)
            codes += cluster.diagnose([cluster.condition(of: cluster.leader), early]).ofCluster
                .findings.map(\.code)
        }
        #expect(codes.contains(.nodeDown) && !codes.contains(.linkDown), "\(codes)")
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...20))
    func `a disk that hangs is named, and two hold up the commit`(seed: UInt64) throws {
        let cluster = Watched(seed: seed)
        cluster.stage.simulation.hangDisk(cluster.followers[0], for: .seconds(60))
        cluster.pass(seconds: 4)
        let one = try cluster.explain(from: cluster.leader)
        #expect(
            one.status == .degraded && names(one, .diskStalled, [cluster.followers[0]]),
            "\(one.findings)")
        #expect(
            names(one, .lagging, [cluster.followers[0]])
                && !one.replicas.contains(where: \.holdsUpCommit))
        cluster.stage.simulation.hangDisk(cluster.followers[1], for: .seconds(60))
        cluster.pass(seconds: 4)
        let two = try cluster.explain(from: cluster.leader)
        #expect(
            two.status == .critical && names(two, .commitHeld, cluster.followers), "\(two.findings)"
        )
    }

    @Test(arguments: SearchSize.sample(UInt64(1)...20))
    func `a full disk is named`(seed: UInt64) throws {
        let cluster = Watched(seed: seed)
        let victim = cluster.stage.nodes[Int(seed % 3)]
        cluster.stage.simulation.fillDisk(victim, for: .seconds(60), refusesWrites: true)
        cluster.pass(seconds: 4)
        let found = try cluster.explain(from: cluster.leader)
        #expect(
            found.findings.filter { $0.code == .diskFull }.map(\.nodes) == [[victim]],
            "\(found.findings)")
    }
}
