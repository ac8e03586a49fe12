import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct ClosureScenarios {
    private struct Unbalanced: Error {}

    @Test(arguments: ["a/", "a/0"])
    func `of many closures that find no ticket, one adds it`(query: String) throws {
        try Tickets.run { _, tickets in
            let winners = await Array(0..<12).mapAtOnce { number in
                let caller = number < 4 ? tickets.onClient : tickets.onAnyNode
                return try? await caller.transaction {
                    guard try await $0.read(query, in: caller) == 0 else { return false }
                    try $0.add(.init(key: query == "a/" ? "a/\(number)" : query), to: caller)
                    try $0.add(.init(key: "z\(number)"), to: caller)
                    return true
                }
            }
            #expect(winners.count { $0 == true } == 1 && !winners.contains(nil))
            let sums = try await tickets.onClient.report("")
            #expect(sums == [1, 0, 1])
        }
    }

    @Test(arguments: ["a/", "a/0"], [20, 1_200])
    func `a closure doesn't starve beside writes to what it reads`(query: String, milliseconds: Int)
        throws
    {
        try Tickets.run { cluster, tickets in
            let writer = Environment.spawn {
                while !Task.isCancelled { _ = try? await tickets.on(1).propose(.init(key: "a/0")) }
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
                return try $0.add(.init(key: "a/0", amount: -seen), to: caller)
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
                        try await caller.transaction([.init(key: "a"), .init(key: "z")])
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
