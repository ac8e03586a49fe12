import KraftKeyspaces
import Testing

@Suite(.timeLimit(.minutes(1))) struct KeyspaceTests {
    private let nodes: SimulatedNodes
    private let sums: Keyspace<Sums>
    private let first: GroupName
    private let second: GroupName

    init() throws {
        nodes = try SimulatedNodes()
        sums = try nodes.open()
        first = try #require(GroupName("sums.1"))
        second = try #require(GroupName("sums.2"))
    }

    /// Who was asked since the last call.
    private func asked() -> [NodeID] {
        nodes.state.withLock { state in
            defer { state.asked = [] }
            return state.asked
        }
    }

    @Test func `requests go to the leader, once somebody has named it`() async throws {
        nodes.state.withLock { $0.groups[first]?.leader = 3 }
        for count in 1...4 { #expect(try await sums.propose(.init(key: "a")) == count) }
        #expect(try await sums.read(.sum("a")) == 4)
        #expect(asked() == [3, 3, 3, 3, 3])
        nodes.state.withLock { state in
            state.groups[first]?.leader = 2
            state.down = [3]
        }
        #expect(try await sums.propose(.init(key: "a")) == 5)
        #expect(try await sums.propose(.init(key: "a")) == 6)
        #expect(asked().last == 2)
    }

    @Test func `it leaves a leader that has lost the others before the time is up`() async throws {
        #expect(try await sums.propose(.init(key: "a")) == 1)
        nodes.state.withLock { state in
            state.isolated = [1]
            state.groups[first]?.leader = 2
        }
        _ = asked()
        #expect(try await sums.propose(.init(key: "a")) == 2)
        #expect(try await sums.propose(.init(key: "a")) == 3)
        #expect(asked() == [2, 2])
        let waits = nodes.state.withLock { $0.waits }
        #expect(waits.count == 1 && waits.allSatisfy { $0 <= 5_000 })
    }

    @Test func `a command whose answer is lost takes effect once`() async throws {
        nodes.state.withLock { $0.lostAnswers = 3 }
        #expect(try await sums.propose(.init(key: "a")) == 1)
        #expect(asked().count == 4)
        #expect(try await sums.read(.sum("a")) == 1)
    }

    @Test func `it waits for a group without a leader, until the deadline`() async throws {
        nodes.state.withLock { $0.down = [1] }
        let error = await #expect(throws: KraftError.self) {
            try await sums.propose(.init(key: "a"), timeout: .milliseconds(50))
        }
        #expect(error?.code == .unavailable)
        async let sum = sums.propose(.init(key: "a"))
        nodes.state.withLock { $0.groups[first]?.leader = 2 }
        #expect(try await sum == 1)
    }

    @Test func `it follows keys to another group`() async throws {
        for key in ["a", "b", "x"] { _ = try await sums.propose(.init(key: key)) }
        let part = try #require(KeyPart(.key, from: [], to: Array("b".utf8)))
        nodes.move(part, from: first, to: second)
        #expect(sums.owner(of: "a") == first)
        #expect(try await sums.propose(.init(key: "a")) == 2)
        #expect(sums.owner(of: "a") == second && sums.owner(of: "b") == first)
        #expect(try await sums.readAll(.total) == [3, 1])
    }

    @Test func `answers of all groups are merged, except of those without the keys`() async throws {
        let results = await sums.propose(["a", "b", "x"].map { .init(key: $0, number: 5) })
        #expect(results.map { try? $0.get() } == [5, 5, 5])
        #expect(try await sums.readAll(.total, into: 0) { $0 += $1 } == 15)
        _ = asked()
        let part = try #require(KeyPart(.key, from: Array("n".utf8)))
        #expect(try await sums.readAll(.total, in: part, into: 0) { $0 += $1 } == 5)
        #expect(asked().count == 1)
    }

    @Test func `when the transport has ended, nobody waits for the deadline`() async throws {
        nodes.state.withLock { state in
            state.down = [1, 2, 3]
            state.isClosed = true
        }
        let error = await #expect(throws: KraftError.self) { try await sums.read(.sum("a")) }
        #expect(error?.message == "closed")
        // Nor for the answer to a command that may have taken effect.
        nodes.state.withLock { state in
            state.down = []
            state.lostAnswers = .max
            (state.isClosed, state.closesAfterCommand) = (false, true)
        }
        let unknown = await #expect(throws: KraftError.self) {
            try await sums.propose(.init(key: "a"))
        }
        #expect(unknown?.code == .outcomeUnknown)
        #expect(asked().count == 1)
    }
}
