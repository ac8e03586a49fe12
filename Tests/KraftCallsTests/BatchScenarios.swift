import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct BatchScenarios {
    private struct Note: Codable, BinaryCodable { var key: String, id: Int }
    private struct Unwanted: Error {}
    private typealias Outcome = (note: Note, result: Result<Int, KraftError>)

    /// Lists the ids that each key has got.
    private struct Notes: RecordStateMachine {
        var records = Records<[Int]>()

        static func key(of note: Note) -> String { note.key }
        mutating func apply(_ note: Note, at context: ApplyContext) throws -> Int {
            guard note.id >= 0 else { throw Unwanted() }
            records[note.key, default: []].append(note.id)
            return note.id
        }
        func answer(_ key: String) -> [Int] { records[key] ?? [] }
    }

    private static func notes(_ ids: Range<Int>, keys: Int = 10) -> [Note] {
        ids.map { Note(key: "k\($0 % keys)", id: $0) }
    }

    /// Runs a test in which a group takes a whole window of commands.
    private func run(_ test: @escaping SimulatedCluster.Test) throws {
        try SimulatedCluster.run(
            seed: 1, configure: { $0.limits.pendingProposalsPerGroup = 65_536 }, test)
    }

    /// Proposes as one batch, or with a task for each command.
    private static func propose(_ notes: [Note], to keyspace: Keyspace<Notes>, together: Bool)
        async -> [Outcome]
    {
        if together { return zip(notes, await keyspace.propose(notes)).map { ($0, $1) } }
        return await notes.mapAtOnce { note in
            do throws(KraftError) {
                return (note, .success(try await keyspace.propose(note)))
            } catch {
                return (note, .failure(error))
            }
        }
    }

    /// Checks that each outcome is true, and returns the errors' codes.
    private static func check(_ outcomes: [Outcome], in keyspace: Keyspace<Notes>) async throws
        -> [KraftError.Code]
    {
        var counts: [Int: Int] = [:]
        for key in Set(outcomes.map(\.note.key)).sorted() {
            for id in try await keyspace.read(key, timeout: .seconds(60)) {
                counts[id, default: 0] += 1
            }
        }
        return outcomes.compactMap { note, result in
            let count = counts[note.id] ?? 0
            guard case .failure(let error) = result else {
                #expect(count == 1 && result == .success(note.id), "\(note)")
                return nil
            }
            #expect(count <= (error.code == .outcomeUnknown ? 1 : 0), "\(note): \(error)")
            return error.code
        }
    }

    @Test(arguments: UInt64(1)...4)
    func `each command takes effect once, beside faults, locks, a split and a merge`(seed: UInt64)
        throws
    {
        try SimulatedCluster.run(seed: seed) { cluster in
            let space = try await cluster.keyspace("n", .range(borders: ["k5"])) { Notes() }
            let outcomes = await cluster.withFaults {
                async let moves: Void = {
                    guard let child = try? await cluster.split("n.1", at: "k3") else { return }
                    try? await cluster.merge(child, into: "n.2")
                }()
                let all = await Array(1...3).mapAtOnce { task in
                    var outcomes: [Outcome] = []
                    for first in stride(from: task * 1_000, to: task * 1_000 + 300, by: 20) {
                        async let locks = try? space.onAnyNode.transaction(
                            ["k1", "k7"].map { Note(key: $0, id: 0) })
                        outcomes += await Self.propose(
                            Self.notes(first..<first + 20),
                            to: task == 3 ? space.onClient : space.onAnyNode, together: task > 1)
                        // All nodes may be down.
                        if await locks == nil { await cluster.sleep(for: .seconds(1)) }
                        await cluster.sleep(for: .milliseconds(cluster.number(in: 0...200)))
                    }
                    return outcomes
                }
                await moves
                return all.flatMap { $0 }
            }
            #expect(try await Self.check(outcomes, in: space.onClient).count < outcomes.count / 2)
        }
    }

    @Test(arguments: [false, true])
    func `a run whose answers are lost with its leader is repeated under the same numbers`(
        together: Bool
    ) throws {
        try run { cluster in
            let space = try await cluster.keyspace("n", .hash(groups: 1)) { Notes() }
            for round in 1...8 {
                _ = try await space.onClient.read("k")
                let leader = try #require(cluster.simulation.leader(of: "n.1"))
                let follower = space.on(try #require(cluster.nodes.first { $0 != leader }))
                _ = try await follower.propose(Note(key: "k", id: 0))
                let start = cluster.now
                _ = try await follower.propose(Note(key: "k", id: 0))
                async let outcomes = Self.propose(
                    Self.notes(round * 10..<round * 10 + 10), to: follower, together: together)
                await cluster.sleep(for: (cluster.now - start) * round / 8)
                cluster.crash(leader)
                #expect(try await Self.check(outcomes, in: follower).isEmpty)
                cluster.restart(leader)
                await cluster.sleep(for: .seconds(2))
            }
        }
    }

    @Test func `a long batch has each result in its place, and a refusal harms no neighbour`()
        throws
    {
        try run { cluster in
            let space = try await cluster.keyspace("n", .hash(groups: 1)) { Notes() }.on(1)
            #expect(await space.propose([]).isEmpty)
            var notes = Self.notes(0..<5_000, keys: 500)
            notes[2_000].id = -1
            let outcomes = await Self.propose(notes, to: space, together: true)
            #expect(try await Self.check(outcomes, in: space) == [.badRequest])
        }
    }

    @Test(arguments: [false, true], [false, true])
    func `a cancellation or a crash ends all commands at once, and tells which may take effect`(
        together: Bool, crashes: Bool
    ) throws {
        try run { cluster in
            let space = try await cluster.keyspace("n", .hash(groups: 1)) { Notes() }
            // Commands that wait behind an early trial have had no effect yet.
            for _ in 0..<16 { _ = try await space.on(1).propose(Note(key: "k", id: 0)) }
            let task = Environment.spawn { [keyspace = space.on(1)] in
                await Self.propose(
                    Self.notes(1..<1_101, keys: 100), to: keyspace, together: together)
            }
            await cluster.sleep(for: .microseconds(1))
            let start = cluster.now
            if crashes { cluster.crash(1) } else { task.cancel() }
            let outcomes = await task.value
            #expect(cluster.now - start < .milliseconds(50))
            cluster.restart(1)
            await cluster.sleep(for: .seconds(2))
            let codes = try await Self.check(outcomes, in: space.onClient)
            #expect(codes.count { $0 == .outcomeUnknown } == 1_024)
            #expect(codes.count { $0 == (crashes ? .unavailable : .cancelled) } == 76)
        }
    }
}
