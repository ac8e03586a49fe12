import KraftEngine
import KraftTestKit
import RaftCore
import Testing

@Suite("Runs of a session's commands")
struct SessionRunTests {
    @Test(
        "Each command takes effect once, with repetitions and gaps in any place",
        arguments: UInt64(1)...3)
    func runs(seed: UInt64) {
        // The oracle of unique commands knows only opened sessions, so the model below judges.
        let cluster = makeCluster(seed: seed) { $0.checks.commandsAreUnique = false }
        let leader = cluster.elect()
        #expect(cluster.write(1, on: leader).isDone)
        var random = SeededRandom(seed: seed)
        var model: [UInt64] = [1]
        for round in 0..<6 {
            var sent: [(session: UInt64, number: UInt64)] = []
            for _ in 0..<4 {
                let session = 1 + random.next() % 2
                let first = UInt64(30 * round) + random.next() % 20
                sent += (first...first + random.next() % 80).map { (session, $0) }
            }
            let ids = sent.map { 1_000 * $0.session + $0.number }
            let requests = zip(sent, ids).map { command, id in
                let tag = SessionTag(
                    brief: SessionID(2 * command.session), born: GroupTime(milliseconds: 1),
                    number: command.number)
                return cluster.propose(
                    on: leader, group: "g", AuditLog.Command(id: id), session: tag)
            }
            #expect(cluster.run(atMost: .seconds(5)) { cluster.pendingRequests == 0 })
            for id in ids where !model.contains(id) { model.append(id) }
            let replies = ids.map { model.firstIndex(of: $0).map { UInt64($0 + 1) } }
            #expect(requests.map { cluster.outcome(of: $0).value } == replies)
        }
        cluster.expectInStep()
        for node in cluster.nodeIDs { #expect(cluster.machine(of: "g", on: node)?.ids == model) }
        cluster.expectClean()
    }
}
