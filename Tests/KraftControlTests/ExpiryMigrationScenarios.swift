import KraftControl
import KraftTestKit
import Testing

private protocol Version: Sendable { static var steps: [String] { get } }

private protocol Expiring: Version {
    static var expiryMigration: String { get }
    static var invitationStep: String? { get }
}

extension Expiring {
    static var expiryMigration: String { "" }
    static var invitationStep: String? { nil }
}

private enum Lasting: Version { static let steps: [String] = [] }
private enum Logins: Expiring { static let steps: [String] = [] }
private enum Named: Expiring { static let steps = ["a"], expiryMigration = "a" }
private enum NamedLater: Expiring { static let steps = ["a", "b"], expiryMigration = "b" }
private enum NamedInstead: Expiring { static let steps = ["b", "a"], expiryMigration = "a" }
private enum Unnamed: Expiring { static let steps = ["a"] }
private enum Asking: Expiring {
    static let steps = ["a"]
    static let invitationStep: String? = "a"
}

/// A ticket ends after a second. It is a login if its name says so, and otherwise an invitation.
private struct Tickets<Source: Version>: RecordStateMachine {
    struct Ticket: Codable, BinaryCodable { var isLogin: Bool, until: GroupTime }

    static var typeName: String { "Tickets" }
    static var migrations: [Migration] { Source.steps.map { Migration($0) } }
    var records = Records<Ticket>()

    static func key(of name: String) -> String { name }
    mutating func apply(_ name: String, at context: ApplyContext) -> Bool {
        records[name] = Ticket(isLogin: name == "login", until: context.time + .seconds(1))
        return true
    }
    func answer(_ name: String) -> Bool { records[name] != nil }
}

extension Tickets: ExpiringStateMachine where Source: Expiring {
    static var expiryMigration: String { Source.expiryMigration }
    static func deadline(of ticket: Ticket) -> GroupTime? { ticket.isLogin ? ticket.until : nil }
    static func deadline(of ticket: Ticket, at context: DeadlineContext) -> GroupTime? {
        Source.invitationStep.map(context.hasMigrated) == true ? ticket.until : deadline(of: ticket)
    }
    mutating func expire(_ name: String, at context: ApplyContext) { records[name] = nil }
}

extension SimulatedCluster {
    /// Opens the keyspace, and stores a ticket of each kind.
    fileprivate func begin<Source: Version>(with _: Source.Type) async throws {
        try await open(KeyspaceDefinition("t", .range(borders: [])) { Tickets<Source>() })
        for name in ["login", "invitation"] { _ = try await handle(Source.self).propose(name) }
    }

    fileprivate func handle<Source: Version>(_: Source.Type) -> Keyspace<Tickets<Source>> {
        let keyspace: LoopKeyspace = process(of: 1).keyspace("t")
        return Keyspace(keyspace.table, keyspace.caller)
    }

    /// Returns why the version is refused; empty if it runs.
    fileprivate func refusal<Source: Version>(
        of _: Source.Type, _ deployment: SimulatedDeployment = .allAtOnce
    ) async throws -> String {
        let next = try KeyspaceDefinition("t", .range(borders: [])) { Tickets<Source>() }
        do { try await deploy([next], deployment) } catch let failure as SimulationFailure {
            return failure.reason
        }
        return ""
    }

    /// The tickets that are left after some seconds.
    fileprivate func tickets<Source: Version>(under _: Source.Type) async throws -> [String] {
        await sleep(for: .seconds(3))
        var names: [String] = []
        for name in ["login", "invitation"] where try await handle(Source.self).read(name) {
            names.append(name)
        }
        return names
    }
}

@Suite struct ExpiryMigrationScenarios {
    @Test(arguments: [SimulatedDeployment.allAtOnce, .oneByOne, .afterCrash], [false, true])
    func `an expiryMigration that stops expiries is refused, and deadline(of:at:) works`(
        deployment: SimulatedDeployment, isPlaced: Bool
    ) throws {
        try SimulatedCluster.runPlainly(isPlaced: isPlaced) { cluster in
            try await cluster.begin(with: Logins.self)
            for _ in 0..<2 {
                let reason = try await cluster.refusal(of: Named.self, deployment)
                #expect(
                    reason.contains("refuses the program") && reason.contains("deadline(of:at:)"))
                #expect(try await cluster.refusal(of: Logins.self) == "")
                #expect(try await cluster.tickets(under: Logins.self) == ["invitation"])
            }
            #expect(try await cluster.refusal(of: Asking.self, deployment) == "")
            #expect(try await cluster.tickets(under: Asking.self) == [])
        }
    }

    @Test func `an expiryMigration may be dropped and named again, but not moved to a later step`()
        throws
    {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.begin(with: Lasting.self)
            #expect(try await cluster.refusal(of: Named.self, .afterCrash) == "")
            #expect(try await cluster.tickets(under: Named.self) == ["invitation"])
            #expect(try await cluster.refusal(of: NamedLater.self).contains("until 'b' is taken"))
            #expect(try await cluster.refusal(of: Unnamed.self) == "")
            _ = try await cluster.handle(Unnamed.self).propose("login")
            #expect(try await cluster.refusal(of: Named.self) == "")
        }
    }

    @Test func `a version that has forgotten its expiryMigration can be corrected`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.begin(with: Lasting.self)
            await cluster.sleep(for: .seconds(2))
            _ = try await cluster.handle(Lasting.self).propose("x")
            #expect(try await cluster.refusal(of: Logins.self, .afterCrash).contains("halted"))
            await cluster.sleep(for: .seconds(2))
            #expect(try await cluster.refusal(of: Named.self) == "")
        }
    }

    @Test func `a version without expiry lets the next one name a step`() throws {
        try SimulatedCluster.runPlainly { cluster in
            try await cluster.begin(with: Logins.self)
            #expect(try await cluster.refusal(of: Lasting.self) == "")
            #expect(try await cluster.refusal(of: Named.self) == "")
        }
    }

    @Test func `a keyspace that is created again may name a step`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let old = try await cluster.node(1).keyspace("t", .range(borders: []), copies: 1) {
                Tickets<Logins>()
            }
            _ = try await old.propose("login")
            await cluster.sleep(for: .seconds(1))
            _ = try await cluster.node(1).deleteKeyspace("t")
            let new = try await cluster.node(1).keyspace("t", .range(borders: []), copies: 1) {
                Tickets<Named>()
            }
            #expect(try await new.propose("login"))
        }
    }

    @Test func `a step that no group has taken may give way to another`() throws {
        let mark = try #require(Tickets<Named>.traits.expiryMark)
        #expect(Tickets<NamedInstead>.expiryFault(after: mark) == nil)
    }
}
