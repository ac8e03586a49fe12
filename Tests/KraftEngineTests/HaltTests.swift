import KraftTestKit
import RaftCore
import Testing

@testable import KraftEngine

/// Commands that a replica can't apply. `UpgradeScenarios` has more of them.
@Suite("Replicas that halt")
struct HaltTests {
    private func cluster(old: [NodeID]) -> Cluster {
        let cluster = makeCluster()
        cluster.isNewCommand = \.isNew
        for node in old {
            cluster.install(.old, on: node)
            cluster.restart(node)
        }
        return cluster
    }

    private func lead(_ cluster: Cluster, _ node: NodeID) {
        for _ in 0..<20 where cluster.elect() != node {
            cluster.transfer("g", to: node, on: cluster.elect())
            cluster.run(for: .milliseconds(300))
        }
        #expect(cluster.leader(of: "g") == node)
    }

    @Test("What the leader can't decode never gets into a log")
    func undecodable() {
        let cluster = cluster(old: [1])
        lead(cluster, 1)
        let request = cluster.propose(
            on: 2, group: "g", AuditLog.Command(id: 1, isNew: true), timeout: .seconds(1))
        _ = cluster.run(atMost: .seconds(5)) { cluster.isEnded(request) }
        guard case .refused(.malformed) = cluster.outcome(of: request) else {
            Issue.record("what the leader can't decode was let in: \(cluster.outcome(of: request))")
            return
        }
        #expect(cluster.write(2, on: 1).isDone)
        cluster.expectInStep()
        cluster.expectClean()
    }

    @Test("What was applied before the stop is answered; what comes after isn't applied here")
    func answers() throws {
        let cluster = cluster(old: [1])
        lead(cluster, 2)
        let requests = (UInt64(1)...6).map { id in
            cluster.propose(on: 1, group: "g", AuditLog.Command(id: id, isNew: id == 4))
        }
        _ = cluster.run(atMost: .seconds(10)) { requests.allSatisfy { cluster.isEnded($0) } }
        for request in requests { #expect(cluster.outcome(of: request).isDone) }
        let halted = cluster.run(atMost: .seconds(5)) {
            cluster.status(of: "g", on: 1)?.state == .halted
        }
        #expect(halted)
        #expect(cluster.machine(of: "g", on: 1)?.ids == [1, 2, 3])
        #expect(try #require(cluster.status(of: "g", on: 1)?.faultReason).contains("can't decode"))
        #expect(cluster.metrics(on: 1)?.groupsHalted == 1)
        cluster.expectClean()
    }

    @Test("A command is named by its case, if it has one")
    func names() {
        func name<Machine: StateMachine>(
            _ command: Machine.Command, of type: Machine.Type
        ) -> String {
            var writer = ByteWriter()
            command.encode(into: &writer)
            return writer.bytes.withUnsafeBytes { CommandCheck(type).describe($0) }
        }
        #expect(name(AuditLog.Command(id: 1), of: AuditLog.self) == "Command of AuditLog")
        #expect(name(.open(name: "x"), of: Door.self) == "Command.open of Door")
        #expect(name(.close, of: Door.self) == "Command.close of Door")
        #expect(
            [UInt8(1)].withUnsafeBytes { CommandCheck(Door.self).describe($0) } == "Command of Door"
        )
    }
}

private struct Door: StateMachine, BinaryCodable {
    enum Command: Codable, BinaryCodable {
        case open(name: String)
        case close
    }

    init() {}
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {}
    func encode(into writer: inout ByteWriter) {}
    mutating func apply(_ command: Command, at context: ApplyContext) -> Bool { true }
    func answer(_ query: Bool) -> Bool { query }
}
