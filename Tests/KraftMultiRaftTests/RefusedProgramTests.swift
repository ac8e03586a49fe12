import KraftMultiRaft
import Testing

private protocol Account: Codable, BinaryCodable {
    init()
    var balance: Int { get set }
}
private struct Plain: Account { var balance = 0 }
private struct WithBonus: Account { var balance = 0, bonusPoints = 0 }

private struct Ledger<Record: Account>: RecordStateMachine {
    static var typeName: String { "Ledger" }
    var records = Records<Record>()

    static func key(of account: String) -> String { account }
    mutating func apply(_ account: String, at context: ApplyContext) -> Bool {
        records[account, default: Record()].balance += 1
        return true
    }
    func answer(_ account: String) -> Int? { records[account]?.balance }
}

@Suite("A program that can't decode the stored records", .hangLimit)
struct RefusedProgramTests {
    private func open<Record: Account>(_ name: String, _: Record.Type, on kraft: KraftMultiRaft)
        async throws -> Keyspace<Ledger<Record>>
    {
        try await kraft.keyspace(name, .range(borders: ["m"])) { Ledger<Record>() }
    }

    @Test func `is refused with the group and the field, and the earlier one finds all`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            _ = try await open("bank", Plain.self, on: kraft).propose("ada")
            _ = try await kraft.snapshot(of: "bank.1")
            await cluster.stop(1)

            kraft = try await cluster.start(1)
            for _ in 0..<2 {
                let error = try await #require(throws: KraftError.self) {
                    try await open("bank", WithBonus.self, on: kraft)
                }
                #expect(error.code == .configuration && error.group?.string == "bank.1")
                #expect(error.message.contains("bonusPoints"), "\(error)")
            }
            #expect(try await kraft.status(of: "bank.2").state == .stopped)
            let mismatch = Readiness.Observation(await kraft.status()).programMismatch
            #expect(mismatch?.contains("bonusPoints") == true)
            await cluster.stop(1)

            let bank = try await open("bank", Plain.self, on: cluster.start(1))
            #expect(try await bank.read("ada") == 1)
            #expect(try await bank.propose("zoe"))
        }
    }

    @Test func `names the field when it restores a backup, and changes nothing`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            let bank = try await open("bank", Plain.self, on: kraft)
            _ = try await bank.propose("zoe")
            try await kraft.backup(of: bank, to: cluster.folder + "/backup")
            let copy = try await open("copy", WithBonus.self, on: kraft)
            let error = try await #require(throws: KraftError.self) {
                try await kraft.restore(copy, from: cluster.folder + "/backup")
            }
            #expect(
                error.message.contains("bonusPoints") && !error.message.contains("Optional(["),
                "\(error)")
            #expect(try await copy.read("zoe") == nil)
            #expect(try await copy.propose("ada"))
        }
    }
}
