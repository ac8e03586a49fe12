import KraftCalls
import KraftSQLite
import KraftTestKit
import Testing

@Suite struct TrialScenarios {
    private static let names = Set((0..<40).map { "name \($0)" })
    private static let mistakes: [(command: OrderCommand, words: String)] = [
        (.storeTick("ada"), "OrderCommand.storeTick of"),
        (.replyTick("ada"), "OrderCommand.replyTick of"),
        (.listInHashOrder("ada", names), "OrderCommand.listInHashOrder of"),
    ]

    private static func expectRefusal(naming words: String, _ call: () async throws -> Void) async {
        let error = await #expect(throws: KraftError.self) { try await call() }
        #expect(error?.code == .badRequest, "\(words): \(String(describing: error))")
        #expect(error?.message.contains(words) == true, "\(String(describing: error))")
        #expect(error?.message.contains("context.makeID()") == true)
    }

    @Test(arguments: [false, true])
    func `a command that isn't deterministic is refused at its first call, wherever that is made`(
        isSQL: Bool
    ) throws {
        try OrderCaller.run(isSQL: isSQL) { _, callers in
            var placed: [String] = []
            for caller in callers {
                // No trial of another kind counts for these.
                for result in await caller.propose(Array(repeating: .place("ada"), count: 20)) {
                    placed += try result.get()
                }
                for (command, words) in Self.mistakes + Self.mistakes + [
                    (.replyRarely("ada"), "replyRarely")
                ] {
                    await Self.expectRefusal(naming: words) {
                        _ = try await caller.propose([command])[0].get()
                    }
                }
            }
            #expect(try await callers[0].read("ada", .linearizable) == placed.sorted())
        }
    }

    @Test(arguments: [false, true], ["bob", "zoe"])
    func `so is a transaction or a list that has one`(isSQL: Bool, other: String) throws {
        try OrderCaller.run(isSQL: isSQL) { _, callers in
            for caller in callers {
                await Self.expectRefusal(naming: "storeTick") {
                    _ = try await caller.transaction([.place("ada"), .storeTick(other)])
                }
            }
            for key in ["ada", other] {
                let stored = try await callers[0].read(key, .linearizable)
                #expect(stored == [])
            }
            for caller in callers {
                let results = await caller.propose([
                    .place("ada"), .replyTick("ada"), .place("ada"),
                ])
                #expect(results.map { (try? $0.get())?.count } == [2, nil, 2])
            }
        }
    }

    @Test(arguments: [false, true])
    func `a trial sees all that its caller has sent, also on a replica that lags`(isSQL: Bool)
        throws
    {
        try OrderCaller.run(isSQL: isSQL) { cluster, callers in
            for node in 0..<3 {
                let (first, second) = ("a\(node)", "b\(node)")
                let list = await callers[node].propose([.place(first), .confirm(first)])
                #expect(try list[0].get().sorted() == list[1].get())

                cluster.partition([cluster.nodes[node]])
                await cluster.sleep(for: .seconds(3))
                let placed = try await callers[(node + 1) % 3].propose([.place(second)])[0].get()
                cluster.heal()
                let confirmed = try await callers[node].propose([.confirm(second)])[0].get()
                #expect(confirmed == placed.sorted())
            }
        }
    }

    @Test(arguments: [false, true])
    func `ids never repeat, and all replicas store those of the reply, also in a replay`(
        isSQL: Bool
    )
        throws
    {
        try OrderCaller.run(isSQL: isSQL) { cluster, callers in
            var placed: [String: [String]] = [:]
            for keys in [["ada", "zoe"], ["ada", "ada", "bob"], ["zoe", "ada", "zoe", "ada"]] {
                for caller in callers {
                    let replies = try await caller.transaction(keys.map(OrderCommand.place))
                    let singles = try await caller.propose(keys.map(OrderCommand.place)).map {
                        try $0.get()
                    }
                    for (key, ids) in zip(keys + keys, replies + singles) {
                        placed[key, default: []] += ids
                    }
                }
            }
            #expect(Set(placed.values.joined()).count == 9 * 4 * 2 * 2)
            for hasRestarted in [false, true] {
                if hasRestarted {
                    cluster.nodes.forEach(cluster.crash)
                    cluster.nodes.forEach(cluster.restart)
                }
                await cluster.sleep(for: .seconds(5))
                // The handles of a node end with its process.
                for caller in hasRestarted ? [callers[3]] : callers {
                    for (key, ids) in placed.sorted(by: { $0.key < $1.key }) {
                        #expect(
                            try await caller.read(key, hasRestarted ? .linearizable : .local)
                                == ids.sorted())
                    }
                }
            }
        }
    }

    @Test func `a unit test gets the same refusals, and other ids for each command`() async throws {
        var records = RecordOrders()
        let tables = SQLiteMachine(TableOrders())
        for (command, words) in Self.mistakes {
            await Self.expectRefusal(naming: words) { _ = try records.applyInPartition(command) }
            await Self.expectRefusal(naming: words) { _ = try tables.execute(command) }
        }
        var (inRecords, inTables): ([String], [String]) = ([], [])
        for _ in 0..<2 {
            inRecords += try records.applyInPartition(.place("ada"))
            inTables += try tables.execute(.place("ada"))
        }
        #expect(Set(inRecords).count == 4 && records.answer("ada") == inRecords.sorted())
        #expect(try Set(inTables).count == 4 && tables.answer("ada").get() == inTables.sorted())
    }
}
