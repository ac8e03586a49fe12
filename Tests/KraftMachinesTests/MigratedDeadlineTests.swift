import KraftRouting
import Testing

@testable import KraftMachines

/// Logins always expire, and invitations from the migration on.
private struct Tickets: ExpiringStateMachine {
    struct Ticket: Codable, BinaryCodable {
        var isLogin: Bool, milliseconds: UInt64
        var fails = false
    }
    struct Failure: Error {}

    static let migrations = [Migration("invitations")]
    var records = Records<Ticket>()

    /// A command changes nothing, but lets the records that are due expire.
    static func key(of key: String) -> String { key }
    func apply(_ key: String, at context: ApplyContext) -> Bool { records[key] != nil }
    func answer(_ key: String) -> Bool { records[key] != nil }

    static func deadline(of ticket: Ticket) -> GroupTime? {
        ticket.isLogin ? GroupTime(milliseconds: ticket.milliseconds) : nil
    }
    static func deadline(of ticket: Ticket, at context: DeadlineContext) -> GroupTime? {
        guard context.hasMigrated(to: "invitations") else { return deadline(of: ticket) }
        return GroupTime(milliseconds: ticket.milliseconds)
    }
    mutating func expire(_ key: String, at context: ApplyContext) throws {
        guard records[key]?.fails == false else { throw Failure() }
        records[key] = nil
    }
}

private typealias Held = TransactionalMachine<Tickets>

extension TransactionalMachine<Tickets> {
    fileprivate static let step = MigrationCommand.bytes(step: 1, of: Tickets.declaredSteps)

    /// Many pages of invitations. One in the middle ends at 5 ms, and the login at 10 ms.
    fileprivate init(prefix: String, failingLogins: Int = 0) {
        var tickets = Tickets()
        for number in 1_000..<2_000 {
            tickets.records["\(prefix)\(number)"] = .init(
                isLogin: false, milliseconds: number == 1_500 ? 5 : 1_000)
        }
        tickets.records["\(prefix)login"] = .init(isLogin: true, milliseconds: 10)
        for number in 0..<failingLogins {
            tickets.records["z\(number)"] = .init(isLogin: true, milliseconds: 10, fails: true)
        }
        self.init(tickets)
    }

    /// Applies the entries as one batch, at 20 ms.
    @discardableResult
    fileprivate mutating func run(_ entries: [UInt8]...) -> [Ending] {
        run(entries: entries, owning: KeyPart(allOf: .key), noting: ChangeLog(), format: 8, at: 20)
    }
}

@Suite struct MigratedDeadlineTests {
    @Test func `stored records get their deadlines at the step, even within a batch`() {
        var held = Held(prefix: "a")
        #expect(held.nextDeadline?.milliseconds == 10)
        held.run(Held.encoding("a1500"))
        #expect(held.machine.records["alogin"] == nil && held.machine.records.count == 1_000)
        #expect(held.nextDeadline == nil)
        held.run(Held.step, Held.encoding("a1500"))
        #expect(held.machine.records["a1500"] == nil && held.machine.records.count == 999)
        #expect(held.nextDeadline?.milliseconds == 1_000)
    }

    @Test(arguments: [false, true])
    func `a merge gives all records the deadlines of the later step`(isTakerAhead: Bool) {
        var (ahead, behind) = (Held(prefix: "a"), Held(prefix: "b"))
        ahead.run(Held.step, Held.encoding("a"))
        behind.run(Held.encoding("b"))
        var taker = isTakerAhead ? ahead : behind
        taker.absorb(isTakerAhead ? behind : ahead)
        #expect(taker.nextDeadline?.milliseconds == 5)
        #expect(behind.nextDeadline == nil)
    }

    @Test func `a part and a snapshot keep the deadlines of their step`() throws {
        var (held, restored) = (Held(prefix: "a"), Held(Tickets()))
        held.run(Held.encoding("a"))
        let earlier = held.packed()
        var part = held.split(off: try #require(KeyPart(.key, from: "a1200".keyBytes)))
        #expect(part.nextDeadline == nil)
        part.run(Held.step)
        #expect(part.nextDeadline?.milliseconds == 5 && held.nextDeadline == nil)
        for (snapshot, due): ([UInt8], UInt64?) in [(part.packed(), 5), (earlier, nil)] {
            let isRestored = restored.unpack(snapshot)
            #expect(isRestored && restored.nextDeadline?.milliseconds == due)
        }
    }

    @Test func `a record isn't skipped for expiries that were refused before the step`() {
        var held = Held(prefix: "a", failingLogins: 200)
        held.run(Held.encoding("a"))
        #expect(held.state.admission.deferredExpiries?.skipped != nil)
        held.run(Held.step, Held.encoding("a1500"))
        #expect(held.machine.records["a1500"] == nil)
    }
}
