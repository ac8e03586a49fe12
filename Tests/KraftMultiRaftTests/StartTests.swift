import KraftMultiRaft
import ServiceLifecycle
import Testing

/// Services start side by side, so some use the node before it runs.
@Suite(.hangLimit)
struct StartTests {
    /// Uses a node, then ends.
    private struct Application: Service {
        let kraft: KraftMultiRaft
        let sum: AsyncStream<Int64>.Continuation

        func run() async throws {
            let group = try await kraft.createGroup("g") { Counter() }
            sum.yield(try await group.propose(7))
        }
    }

    @Test func `an application may be a service beside its node`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try KraftMultiRaft(try cluster.configuration(1))
            let (sums, sum) = AsyncStream<Int64>.makeStream()
            let application = Application(kraft: kraft, sum: sum)
            let services = ServiceGroup(
                configuration: .init(
                    services: [
                        .init(
                            service: application,
                            successTerminationBehavior: .gracefullyShutdownGroup),
                        .init(service: kraft),
                    ], logger: try cluster.configuration(1).logger))
            try await services.run()
            #expect(await sums.first { _ in true } == 7)
        }
    }

    @Test func `a request that waits for the start gets its error`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            try await cluster.start(1)
            let second = try KraftMultiRaft(try cluster.configuration(1))
            let waiting = Task { await code { _ = try await second.status(of: "g") } }
            // Either it waits already, or it will wait for the next start.
            try await Task.sleep(for: .milliseconds(50))
            let start = await code { try await second.start() }
            #expect(start == .conflict)
            await second.shutdown()
            #expect([.conflict, .unavailable].contains(await waiting.value))
        }
    }

    @Test func `nobody waits for ever for a node that isn't started`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var configuration = try cluster.configuration(1)
            configuration.requestTimeout = .milliseconds(50)
            let kraft = try KraftMultiRaft(configuration)
            let error = await #expect(throws: KraftError.self) {
                try await kraft.createGroup("g") { Counter() }
            }
            #expect(error?.code == .unavailable)
            #expect(error?.message == "the node isn't started: call run or start")

            configuration.requestTimeout = .seconds(1_000)
            let patient = try KraftMultiRaft(configuration)
            let cancelled = Task { await code { _ = try await patient.status(of: "g") } }
            cancelled.cancel()
            #expect(await cancelled.value == .cancelled)
            let waiting = Task { await code { _ = try await patient.status(of: "g") } }
            await patient.shutdown()
            #expect(await waiting.value == .unavailable)
        }
    }

    @Test func `an error says what keeps a group from serving`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let first = try await cluster.start(1)
            try await first.initializeCluster()
            let group = try await first.createGroup("g") { Counter() }
            func message() async -> String? {
                await #expect(throws: KraftError.self) {
                    try await group.propose(1, timeout: .milliseconds(100))
                }?.message
            }
            #expect(
                await message() == """
                    the group has no leader that can serve this in time: \
                    2 of 3 voters can't be reached (nodes 2, 3)
                    """)
            try await cluster.start(2)
            try await cluster.start(3)
            try await eventually("the others say that they don't have the group") {
                await message() == """
                    the group has no leader that can serve this in time: \
                    1 of 3 voters has this group (not nodes 2, 3)
                    """
            }
        }
    }

    private func code(_ body: () async throws -> Void) async -> KraftError.Code? {
        do {
            try await body()
            return nil
        } catch {
            return (error as? KraftError)?.code
        }
    }
}
