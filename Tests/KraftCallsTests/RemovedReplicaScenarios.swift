import KraftCalls
import KraftTestKit
import Testing

@Suite struct RemovedReplicaScenarios {
    /// `@unchecked Sendable`: a simulation and its tasks have one thread.
    private final class Ending: @unchecked Sendable { var result: Result<[UInt8], KraftError>? }

    @Test func `a read that waits at a replica when that is removed goes to another node`() throws {
        try CallStage.run { stage in
            await stage.lead("accounts.1", by: 1)
            _ = try await stage.accounts(on: 1).propose(.init(account: "ada"))
            await stage.cluster.sleep(for: .seconds(1))
            stage.simulation.delay(from: 1, to: 3, by: .milliseconds(50))
            // Like the calls of a server's port, this one isn't retried after `unavailable`.
            let ending = Ending()
            let read = ClosureCall { ending.result = $0.map { Array($0.reply) } }
            read.attempt.payload = try #require(
                ByteWriter.bytes(of: CallAccounts.Query.balance("ada")))
            stage.accounts(on: 3).onLoop.read(
                Array("ada".utf8), .linearizable, timeout: .seconds(5), read)
            await stage.cluster.sleep(for: .milliseconds(10))
            #expect(ending.result == nil)
            _ = stage.simulation.removeGroup("accounts.1", on: 3)
            #expect(stage.simulation.status(of: "accounts.1", on: 3) == nil)
            await stage.wait(until: "the read ends") { ending.result != nil }
            #expect(try ending.result?.get() == ByteWriter.bytes(of: 1))
        }
    }
}
