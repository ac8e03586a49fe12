import KraftMachines
import KraftRouting
import Testing

/// Commands of format 9. They follow the declaration in the log, so `Seats` serves for every one.
@Suite struct KeyScopeTests {
    private typealias Held = TransactionalMachine<Seats>

    private static let (ranges, hashes) = (KeyPart(allOf: .key), KeyPart(allOf: .hash))
    private static let function = KeyFunction.hashed("tenant") { $0.prefix { $0 != "/" } }
    private static let tenants = KeyPart(allOf: function.placement).with(function)

    /// Runs a call as a group's first command and as a later one, which take different paths.
    private func ending(
        of call: Seats.Call, owning owned: KeyPart? = ranges,
        declaring logged: PartitionKey = .undeclared, format: Int = 9
    ) -> Held.Ending {
        var held = Held(Seats())
        let endings: [Held.Ending] = held.run(
            entries: [call, call].map(Held.encoding), owning: owned, noting: ChangeLog(),
            format: format, declaring: logged)
        #expect(endings[0] == endings[1] && held.linkedKeys == nil)
        #expect(endings[0] == .applied || held.machine.records.isEmpty)
        return endings[0]
    }

    private func expect(
        _ key: String, owning owned: KeyPart, allows allowed: [Seats.Step],
        refuses refused: [Seats.Step]
    ) {
        for (index, step) in (allowed + refused).enumerated() {
            let found: Held.Ending = ending(of: .init(key, .set(key, 1), step), owning: owned)
            var query = Held.Query(.init(key, step))
            query.owned = owned
            let answer: Held.Ending =
                if case .refused(let reason) = Held(Seats()).answer(query) { .refused(reason) } else
                { .applied }
            let isRight: Bool =
                index < allowed.count
                ? found == .applied : found.isRefusal(naming: "declares no partition key")
            #expect(isRight, "\(step): \(found)")
            // A query can't write.
            if case .set = step { continue }
            #expect(answer == found, "\(step)")
        }
    }

    @Test func `under a range router, a call uses only its own key`() {
        expect(
            "{a}/1", owning: Self.ranges, allows: [.get("{a}/1"), .set("{a}/1", nil), .price("b")],
            refuses: [
                .get("{a}/2"), .set("{a}/2", 1), .set("{a}/2", nil), .sum(prefix: "{a}/1"),
                .count, .walk(from: "{a}/1"),
            ])
    }

    @Test func `under a hash router, a call uses the keys with its tag`() {
        expect(
            "{a}/1", owning: Self.hashes,
            allows: [.get("a"), .set("b/{a}", 1), .sum(prefix: "{a}"), .clear(prefix: "{a}/")],
            refuses: [
                .get("{b}/1"), .sum(prefix: "{a"), .sum(prefix: "{b}"), .count, .walk(from: "{a}/"),
            ])
    }

    @Test func `under a key function, a call names the keys with its value`() {
        expect(
            "a/1", owning: Self.tenants, allows: [.get("a/2"), .set("a", 1)],
            refuses: [.get("b/1"), .set("b/1", 1), .sum(prefix: "a/"), .count])
    }

    @Test func `a refusal shows the declaration under which the call runs`() {
        let cases: [(call: Seats.Call, needs: PartitionKey)] = [
            (.init("acme/a/1", .get("acme/a/2")), .components(1, separator: "/")),
            (.init("acme:1", .sum(prefix: "acme:")), .components(1, separator: ":")),
            (.init("ada", .set("sam", 1)), .wholeKeyspace), (.init("a/1", .count), .wholeKeyspace),
        ]
        for (call, needs) in cases {
            let line: String = "add `static let partitionKey = PartitionKey.\(needs)`"
            #expect(ending(of: call).isRefusal(naming: line))
            #expect(ending(of: call, declaring: needs) == .applied)
        }
        let short: Held.Ending = ending(of: .init("ada", .sum(prefix: "ada/")))
        #expect(short.isRefusal(naming: #"and give the call the key "ada/""#))
    }

    @Test(arguments: [Seats.Step.count, .walk(from: "")])
    func `a count under wholeKey is refused from format 9 on`(step: Seats.Step) {
        #expect(
            ending(of: .init("a", step), declaring: .wholeKey).isRefusal(naming: "sees only one"))
        #expect(ending(of: .init("a", step), declaring: .wholeKey, format: 8) == .applied)
    }

    @Test func `a call keeps to its position while its partition is divided`() throws {
        let tenant = PartitionKey.components(1, separator: "/")
        let owned = try #require(KeyPart(.key, from: [], to: "b/5".keyBytes))
        for step in [.get("b/2"), .set("b/2", 1), .count, .walk(from: "b/1")] as [Seats.Step] {
            let found: Held.Ending = ending(
                of: .init("b/1", step), owning: owned, declaring: tenant)
            #expect(found.isRefusal(naming: #"cluster.isolate(prefix: "b/""#), "\(step)")
        }
        for call in [Seats.Call("b/1", .set("b/1", 1)), .init("a/1", .set("a/2", 1), .count)] {
            #expect(ending(of: call, owning: owned, declaring: tenant) == .applied)
        }
    }

    @Test func `the whole keyspace is one partition only in one group`() {
        let call = Seats.Call("a", .set("z", 1), .count, .sum(prefix: ""))
        for owned in [Self.ranges, Self.hashes, Self.tenants] {
            #expect(ending(of: call, owning: owned, declaring: .wholeKeyspace) == .applied)
        }
        let most: KeyPart? = KeyPart(.hash, from: KeyPart.position(of: 1))
        #expect(
            ending(of: call, owning: most, declaring: .wholeKeyspace).isRefusal(
                naming: "cluster.merge"))
    }

    @Test func `advance may delete a stray record`() {
        var seats = Seats()
        seats.records["due/x"] = 5
        var held = Held(seats)
        _ = held.run(
            entries: [], owning: KeyPart(.key, from: "e".keyBytes), noting: ChangeLog(), format: 9,
            at: 5, advances: true)
        #expect(held.machine.records["x"] == 1 && held.machine.records.count == 1)
    }

    @Test func `a unit test refuses as a group does, but takes tags for together`() throws {
        var seats = Seats()
        _ = try seats.applyInPartition(.init("a", .set("{a}/1", 2)))
        #expect(try seats.answerInPartition(.init("a", .sum(prefix: "{a}"))) == 2)
        let call = Seats.Call("a", .get("b"))
        let errors: [KraftError?] = [
            #expect(throws: KraftError.self) { try seats.applyInPartition(call) },
            #expect(throws: KraftError.self) { try seats.answerInPartition(call) },
        ]
        for error in errors { #expect(ending(of: call) == .refused(error?.message ?? "")) }
    }
}
