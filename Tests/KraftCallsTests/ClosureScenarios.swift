import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct ClosureScenarios {
    private struct Unbalanced: Error {}

    @Test(arguments: ["{a}/", "{a}/0"])
    func `of many closures that find no ticket, one adds it`(query: String) throws {
        try Tickets.run(routing: .hash(groups: 3)) { _, tickets in
            let winners = await Array(0..<12).mapAtOnce { number in
                let caller = number < 4 ? tickets.onClient : tickets.onAnyNode
                return try? await caller.transaction {
                    guard try await $0.read(query, in: caller) == 0 else { return false }
                    try $0.add(.init(key: query == "{a}/" ? "{a}/\(number)" : query), to: caller)
                    try $0.add(.init(key: "z\(number)"), to: caller)
                    return true
                }
            }
            #expect(winners.count { $0 == true } == 1 && !winners.contains(nil))
            let sums = try await tickets.onClient.report("")
            #expect(sums.reduce(0, +) == 2)
        }
    }

    @Test(arguments: ["{a}/", "{a}/0"], [20, 1_200])
    func `a closure doesn't starve beside writes to what it reads`(query: String, milliseconds: Int)
        throws
    {
        try Tickets.run(routing: .hash(groups: 3)) { cluster, tickets in
            let writer = Environment.spawn {
                while !Task.isCancelled {
                    _ = try? await tickets.on(1).propose(.init(key: "{a}/0"))
                }
            }
            defer { writer.cancel() }
            let caller = tickets.onClient
            // A client's first attempt only learns the group's clock.
            try await caller.transaction([.init(key: "b"), .init(key: "z")])
            var runs = 0
            let reply = try await caller.transaction(timeout: .seconds(10)) {
                runs += 1
                let seen = try await $0.read(query, in: caller)
                await cluster.sleep(for: .milliseconds(milliseconds))
                return try $0.add(.init(key: "{a}/0", amount: -seen), to: caller)
            }
            #expect(try reply.get() == 0)
            #expect(runs == (milliseconds < 500 ? 2 : 3))
        }
    }

    @Test func `an error from stale reads is dropped, and so are the commands of that run`() throws
    {
        try Tickets.run { cluster, tickets in
            let others = try await cluster.keyspace("others", .hash(groups: 2)) { Tickets() }.on(2)
            let caller = tickets.on(2)
            for throwsItself in [true, false] {
                var runs = 0
                try await caller.transaction {
                    runs += 1
                    let first = try await $0.read("a", in: caller)
                    if runs == 1 {
                        try await asRival {
                            try await caller.transaction([.init(key: "a"), .init(key: "z")])
                        }
                    }
                    guard try await $0.read("z", in: caller) == first else {
                        try $0.add(.init(key: "k"), to: caller)
                        try $0.add(.init(key: "b", amount: -1), to: caller)
                        if throwsItself { throw Unbalanced() }
                        return
                    }
                    try $0.add(.init(key: "done"), to: throwsItself ? others : caller)
                }
                #expect(runs == 2)
            }
            #expect(try await caller.read(["k", "done", "a"]).map { try $0.get() } == [0, 1, 2])
            #expect(try await others.read("done") == 1)
        }
    }

    @Test(arguments: [["a", "z"], ["z", "a"], ["z", "k", "a"], ["k", "z"]])
    func `the first refusal wins, however the keys lie`(keys: [String]) throws {
        try Tickets.run { cluster, tickets in
            let caller = tickets.on(1)
            for (number, key) in keys.enumerated() {
                _ = try await caller.propose(.init(key: key, amount: number))
            }
            let commands = [.init(key: "b")] + keys.map { Tickets.Add(key: $0, amount: -9) }
            let session = try await caller.openSession()
            let forms: [() async throws -> Void] = [
                { try await caller.transaction(commands) },
                { try await tickets.onClient.transaction(commands) },
                { _ = try await session.transaction(commands, number: 1) },
                {
                    try await caller.transaction {
                        _ = try await $0.read("q", in: caller)
                        for command in commands { try $0.add(command, to: caller) }
                    }
                },
                { try await caller.transaction { _ in throw Tickets.Refusal.soldOut(left: 0) } },
            ]
            for form in forms {
                let error = await #expect(throws: (any Error).self) { try await form() }
                #expect(error?.refusal(as: Tickets.Refusal.self) == .soldOut(left: 0))
            }
            #expect(try await caller.read("b") == 0)
        }
    }

    @Test(arguments: [["price"], ["price", "i/tax"]])
    func `closures that read the same keys don't take turns, and a writer gets its own`(
        shared: [String]
    ) throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            @Sendable func time(reading keys: @escaping @Sendable (Int) -> [String]) async
                -> Duration
            {
                let start = cluster.now
                let results: [Void?] = await Array(0..<90).mapAtOnce { task in
                    let caller = task < 30 ? tickets.onClient : tickets.on(cluster.nodes[task % 3])
                    return try? await caller.transaction {
                        for key in keys(task) { _ = try await $0.read(key, in: caller) }
                        try $0.add(.init(key: "a\(task)"), to: caller)
                    }
                }
                #expect(results.allSatisfy { $0 != nil })
                return cluster.now - start
            }
            _ = await time { _ in shared }
            let apart = await time { task in shared.map { "\($0)\(task)" } }
            #expect(await time { _ in shared } < apart * 2)

            async let readers = [time { _ in shared }, time { _ in shared }]
            for _ in 0..<3 {
                _ = try await tickets.on(1).propose(.init(key: "price"), timeout: .seconds(1))
            }
            _ = await readers
        }
    }

    @Test(arguments: [false, true])
    func `a transaction on a hundred keys commits beside transfers`(isClosure: Bool) throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let keys = (0..<100).map { ["a", "i", "z"][$0 % 3] + "\($0)" }
            let transfers = Environment.spawn {
                _ = await Array(0..<16).mapAtOnce { task in
                    while !Task.isCancelled {
                        let pair = (0..<2).map { _ in
                            Tickets.Add(key: keys[cluster.number(in: 0...99)])
                        }
                        _ = try? await tickets.on(cluster.nodes[task % 3]).transaction(pair)
                    }
                }
            }
            defer { transfers.cancel() }
            await cluster.sleep(for: .milliseconds(20))
            let caller = tickets.on(1)
            guard isClosure else {
                try await caller.transaction(keys.map { .init(key: $0) }, timeout: .seconds(1))
                return
            }
            let sum = try await caller.transaction(timeout: .seconds(2)) { transaction in
                let numbers = await keys.mapAtOnce { try? await transaction.read($0, in: caller) }
                let sum = try numbers.reduce(0) { $0 + (try #require($1)) }
                try transaction.add(.init(key: "sum", amount: sum), to: caller)
                return sum
            }
            #expect(sum > 0 && sum.isMultiple(of: 2))
        }
    }

    @Test func `a shared lock holds back the writes of a machine without records`() throws {
        try SimulatedCluster.run(plan: Tickets.calm) { cluster in
            let counters = try await cluster.keyspace("c", .range(borders: ["m"])) { Counters() }
                .on(1)
            let writer = Environment.spawn {
                while !Task.isCancelled { _ = try? await counters.propose(.init("z", by: 1)) }
            }
            defer { writer.cancel() }
            var runs = 0
            try await counters.transaction {
                runs += 1
                let seen = try await $0.read("z", in: counters)
                await cluster.sleep(for: .milliseconds(50))
                let later = await Environment.spawn { try? await counters.read("z") }.value
                #expect((try #require(later) == seen) == (runs == 2))
                try $0.add(.init("a", by: seen), to: counters)
            }
            #expect(runs == 2)
        }
    }

    @Test func `the shared locks of a node that has died are cleaned up together`() throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let caller = tickets.on(1)
            let closures = Environment.spawn {
                _ = await Array(0..<40).mapAtOnce { task in
                    var runs = 0
                    try? await caller.transaction {
                        runs += 1
                        for key in ["price", "a\(task)"] { _ = try await $0.read(key, in: caller) }
                        if runs == 1 {
                            try await asRival {
                                _ = try await caller.propose(.init(key: "a\(task)"))
                            }
                        }
                        if runs == 2 { await cluster.sleep(for: .seconds(1)) }
                        try $0.add(.init(key: "a\(task)"), to: caller)
                    }
                }
            }
            await cluster.sleep(for: .milliseconds(200))
            cluster.crash(1)
            let price = try await tickets.on(2).propose(.init(key: "price"), timeout: .seconds(5))
            #expect(price == 1)
            cluster.restart(1)
            await closures.value
        }
    }

    @Test func `a run whose locks were cleaned up isn't refused for what it has read`() throws {
        try Tickets.run(plan: Tickets.calm) { cluster, tickets in
            let caller = tickets.on(1)
            let taker = Environment.spawn {
                await cluster.sleep(for: .milliseconds(100))
                return try? await caller.propose(.init(key: "a", amount: -1))
            }
            var runs = 0
            try await caller.transaction {
                runs += 1
                let left = try await $0.read("a", in: caller)
                if runs == 1 { try await asRival { _ = try await caller.propose(.init(key: "a")) } }
                if runs == 2 { await cluster.sleep(for: .seconds(1)) }
                try $0.add(.init(key: "a", amount: -left), to: caller)
            }
            #expect(await taker.value == 0 && runs == 3)
        }
    }

    @Test func `of two closures that each read what the other writes, one sees the other`() throws {
        try Tickets.run { _, tickets in
            for round in 0..<10 {
                let keys = ["a\(round)", "z\(round)"]
                let seen = await [0, 1].mapAtOnce { own in
                    let caller = tickets.on(NodeID(UInt32(own + 1)))
                    return try? await caller.transaction {
                        let other = try await $0.read(keys[1 - own], in: caller)
                        try $0.add(.init(key: keys[own]), to: caller)
                        return other
                    }
                }
                #expect(Set(seen) == [0, 1])
            }
        }
    }

    @Test func `a command that looks like a closure's read is refused`() throws {
        try Tickets.run { _, tickets in
            var forged = Transaction()
            forged.add(ReadStep(.absent).command, on: try #require(KeyBytes("a")))
            let outcome = await tickets.on(1).onLoop.perform(forged, in: nil, timeout: .seconds(5))
            #expect(outcome.error?.code == .badRequest)
        }
    }

    @Test func `a command that comes after the closure is refused`() throws {
        try Tickets.run { _, tickets in
            let caller = tickets.on(1)
            let ended = try await caller.transaction { $0 }
            #expect(throws: KraftError.self) { try ended.add(.init(key: "a"), to: caller) }
        }
    }

    @Test func `a read after a command on its key is refused`() throws {
        try Tickets.run { _, tickets in
            let caller = tickets.on(1)
            let error = await #expect(throws: KraftError.self) {
                try await caller.transaction {
                    try $0.add(.init(key: "a"), to: caller)
                    return try await $0.read("a", in: caller)
                }
            }
            #expect(error?.code == .badRequest)
            let number = try await caller.read("a")
            #expect(number == 0)
        }
    }
}
