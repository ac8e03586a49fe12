import KraftTestKit
import Testing

private protocol Amount: Codable, BinaryCodable {
    init()
    var cents: Int { get set }
}
private struct Plain: Amount { var cents = 0 }
private struct WithOwner: Amount { var cents = 0, owner: String? }
private struct WithBonus: Amount { var cents = 0, bonusPoints = 0 }
private struct Unreadable: Amount {
    private enum CodingKeys: CodingKey { case cents, pennies }
    var cents = 0

    init() {}
    init(from decoder: any Decoder) throws {
        cents = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .pennies)
    }
    func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: CodingKeys.self)
        try fields.encode(cents, forKey: .cents)
    }
}

private struct Counters<Record: Amount>: RecordStateMachine {
    static var typeName: String { "Counters" }
    var records = Records<Record>()
    var step = 1
    /// Nil unless the machine counts its commands beside its records.
    var commandCount: Int?
    var secondKey: @Sendable (String) -> String? = { _ in nil }
    let limits = ["a": 1, "b": 2, "c": 3]

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Bool {
        records[key, default: Record()].cents += step
        if let other = secondKey(key) { records[other, default: Record()].cents += step }
        commandCount? += 1
        return true
    }
    func answer(_ key: String) -> Int? { records[key]?.cents }
}

@Suite struct RollOutTests {
    private static let keys = ["acme/ada", "acme/eve", "zeta/kim", "zeta/sam"]

    /// Why a test fails that writes to one group and then runs `rest`; empty if it passes.
    private func failure<Record>(
        of make: @escaping @Sendable () -> Counters<Record>,
        then rest:
            @escaping @Sendable (SimulatedCluster, SimulatedKeyspace<Counters<Record>>) async throws
            -> Void = { _, _ in },
        log: ((String) -> Void)? = nil
    ) -> String {
        do {
            try SimulatedCluster.run(plan: "1 nodes=3 snapshots=plain log=plain", log: log) {
                cluster in
                let counters = try await cluster.keyspace("c", .range(borders: []), make)
                for key in RollOutTests.keys { _ = try await counters.onClient.propose(key) }
                try await rest(cluster, counters)
            }
            return ""
        } catch { return error.reason }
    }

    @Test func `a correct program is split and restarted, even if its test leaves nodes down`() {
        var lines: [String] = []
        let reason = failure {
            Counters<Plain>()
        } then: { cluster, _ in
            cluster.crash(1)
            cluster.partition([2])
        } log: {
            lines.append($0)
        }
        #expect(reason == "")
        #expect(lines.contains { $0.contains("leads c.") && !$0.contains("leads c.1 ") })
        for event in ["node 3 has a snapshot", "node 3 starts, life 2"] {
            #expect(lines.contains { $0.contains(event) }, "\(event)")
        }
    }

    @Test func `state beside the records fails`() {
        let reason = failure { Counters<Plain>(commandCount: 0) }
        #expect(reason.contains("commands have changed `commandCount`"))
    }

    @Test func `a record that can't be read fails`() {
        let reason = failure { Counters<Unreadable>() }
        #expect(reason.contains("refuses the program") && reason.contains("pennies"), "\(reason)")
    }

    @Test func `a second key fails, and the error shows the line to add`() {
        let reason = failure { Counters<Plain>(secondKey: { $0.prefix(5) + "total" }) }
        #expect(reason.contains(#"PartitionKey.components(1, separator: "/")"#), "\(reason)")
    }

    @Test func `the next version finds the records after a roll-out under faults`() {
        let reason = failure {
            Counters<Plain>()
        } then: { cluster, old in
            let new = try await cluster.withFaults {
                try await cluster.rollOut(old) {
                    Counters<WithOwner>()
                } meanwhile: {
                    _ = try? await old.onAnyNode.propose("other")
                }
            }
            for node in cluster.nodes { #expect(try await new.on(node).read("acme/ada") == 1) }
        }
        #expect(reason == "")
    }

    @Test func `a refused version fails the roll-out with the field's name`() {
        let reason = failure {
            Counters<Plain>()
        } then: { cluster, old in
            _ = try await cluster.rollOut(old) { Counters<WithBonus>() }
        }
        #expect(
            reason.contains("refuses the program") && reason.contains("bonusPoints"), "\(reason)")
    }

    @Test func `a replica that replays to another state fails the roll-out`() {
        let reason = failure {
            Counters<Plain>()
        } then: { cluster, old in
            _ = try await cluster.rollOut(old, .afterCrash) { Counters<Plain>(step: 2) }
        }
        #expect(reason.contains("c.1 is halted on node"))
    }

    @Test func `versions that make different states of a command fail the roll-out`() {
        let reason = failure {
            Counters<Plain>()
        } then: { cluster, old in
            _ = try await cluster.rollOut(old) {
                Counters<Plain>(step: 2)
            } meanwhile: {
                _ = try await old.onClient.propose("other")
            }
        }
        #expect(reason.contains("c.1 has diverged"))
    }
}
