import KraftCalls
import KraftTestKit
import Testing

@Suite("After a lost answer, only a group's log says that nothing took effect")
struct RetryScenarios {
    @Test func `a command whose answer is lost takes effect once`() throws {
        try CallStage.run { stage async throws in
            var losses = 3
            stage.intercept = { _, send, reply in
                losses -= 1
                send { reply(losses >= 0 ? CallStage.lostAnswer : $0) }
            }
            #expect(try await stage.client.propose(.init(account: "a")) == 1)
            #expect(stage.takeSent().count == 4)
            #expect(try await stage.client.read(.balance("a")) == 1)
        }
    }

    @Test func `when the client is closed, nobody waits for the deadline`() throws {
        try CallStage.run { stage async throws in
            let (connections, start) = (stage.cluster.client, stage.cluster.now)
            let closed = KraftError(.unavailable, "closed")
            connections.errorBlockingCalls = closed
            #expect(
                await stage.error { try await stage.client.read(.balance("a")) }?.message
                    == "closed")
            // Nor for the answer to a command that may have taken effect.
            connections.errorBlockingCalls = nil
            stage.intercept = { _, send, reply in
                connections.errorBlockingCalls = closed
                send { _ in reply(CallStage.lostAnswer) }
            }
            let error = await stage.error { try await stage.client.propose(.init(account: "a")) }
            #expect(error?.code == .outcomeUnknown && stage.takeSent().count == 1)
            #expect(stage.cluster.now - start < .milliseconds(100))
        }
    }

    @Test func `a transaction that was sent before may have taken effect, whatever fails now`()
        throws
    {
        try CallStage.run { stage in
            let session = try await stage.client.openSession()
            for node in stage.cluster.nodes { stage.cluster.crash(node) }
            for (number, code) in [(1, .unavailable), (1, .outcomeUnknown), (0, .badRequest)]
                as [(UInt64, KraftError.Code)]
            {
                let error = await stage.error {
                    try await session.transaction(
                        [.init(account: "a")], number: number, timeout: .milliseconds(50))
                }
                #expect(error?.code == code)
            }
        }
    }

    @Test func `a node that knows only half of a split doesn't double a transaction`() throws {
        try CallStage.run { stage async throws in
            #expect(try await transactAcrossSplit(stage, refusal: nil) == [1])
            #expect(try await stage.accounts(on: 1).read(.balance("a")) == 1)
        }
    }

    @Test func `a node that can't decode a retry leaves the outcome unknown`() throws {
        try CallStage.run { stage async throws in
            let refusal = KraftError(.badRequest, "can't be decoded")
            let error = await stage.error { try await transactAcrossSplit(stage, refusal: refusal) }
            #expect(error?.code == .outcomeUnknown)
            #expect(try await stage.accounts(on: 1).read(.balance("a")) == 1)
        }
    }

    /// `accounts.1` commits a transaction, and the answer is lost. Before the retry, the key goes to a new group with a
    /// copy of the sessions.
    ///
    /// - Parameter refusal: What a node answers to the first retry, without asking the group. Nil: what a table says
    ///   that knows of the new group, but not that the old one has changed.
    private func transactAcrossSplit(_ stage: CallStage, refusal: KraftError?) async throws -> [Int]
    {
        var held: CallStage.Reply?
        stage.intercept = { _, send, reply in send { _ in held = reply } }
        async let replies = stage.client.transaction([.init(account: "a")], timeout: .seconds(20))
        await stage.wait(until: "the transaction is committed") { held != nil }
        try await stage.move(stage.keys("", "b"), from: "accounts.1", to: "accounts.1.2")
        let table = try KeyspaceTable("accounts", routing: CallStage.division)
        try table.learn(stage.simulation.claims(on: 1).filter { $0.group.string == "accounts.1.2" })
        let group = try GroupName(checking: "accounts.1")
        stage.intercept = { request, send, reply in
            stage.intercept = { _, send, reply in send(reply) }
            guard case .transact(let bytes, _, _, let epoch) = request.work,
                let command = ByteReader.value(TransactionCommand.self, of: bytes, as: .command),
                let error = refusal
                    ?? table.rejection(to: command, for: Route(group: group, epoch: Epoch(epoch)))
            else {
                Issue.record("the retry isn't refused")
                return send(reply)
            }
            reply(NodeAnswer(error))
        }
        held?(CallStage.lostAnswer)
        return try await replies
    }
}
