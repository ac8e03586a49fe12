import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct OldClientScenarios {
    private struct OldHello: Codable, BinaryCodable {
        var version: UInt32 = 1
        var clusterID: String = "shop"
    }

    private func namesBothRemedies(_ error: KraftError?) -> Bool {
        ["Upgrade the client to 0.8.0 or later", "stop all nodes and clients and upgrade them"]
            .allSatisfy { error?.message.contains($0) == true }
    }

    /// The `prepare` as 0.7.0 sends it: a step with the query, and one that ends the share.
    private static func asOfFormat7(_ bytes: [UInt8]) -> [UInt8]? {
        guard
            case .prepare(let head, var share)? = bytes.withUnsafeBytes({ TransactionCommand($0) }),
            let key = share.keys.first,
            let query = ByteWriter.bytes(of: CallAccounts.Query.balance("a"))
        else { return nil }
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        let mark: [UInt8] = writer.bytes
        writer.write(UInt8(1))
        writer.writeBlob(query)
        share.steps.removeAll { $0.isRead }
        share.add(writer.bytes, on: key)
        share.add(mark + [0], on: key)
        return ByteWriter.bytes(of: TransactionCommand.prepare(head, share))
    }

    /// Makes a request of the client as it is given, and returns the error of a node.
    private func error(of work: KeyspaceRequest.Work, _ stage: CallStage) async -> KraftError? {
        let keyspace: LoopKeyspace = stage.client.onLoop
        return await stage.error {
            try await keyspace.caller.ask(
                GroupName(checking: "accounts.1"), in: keyspace.table, work, timeout: .seconds(5))
        }
    }

    @Test func `a prepare with a query is refused before it is proposed`() throws {
        try CallStage.run { stage async throws in
            let accounts: CallStage.Accounts = stage.client
            try await accounts.transaction {
                _ = try await $0.read(.balance("a"), in: accounts)
                try $0.add(.init(account: "a"), to: accounts)
            }
            await stage.cluster.sleep(for: .seconds(5))
            let old: [KeyspaceRequest.Work] = stage.takeSent().compactMap { _, request in
                guard case .transact(let command, _, _, let epoch) = request.work,
                    let old = Self.asOfFormat7(command)
                else { return nil }
                return .transact(command: old, session: 0, sequence: 0, epoch: epoch)
            }
            let count: UInt64 = try stage.entryCount(of: "accounts.1")
            let error: KraftError? = await error(of: try #require(old.first), stage)
            #expect(error?.code == .badRequest && namesBothRemedies(error), "\(error as Any)")
            #expect(try stage.entryCount(of: "accounts.1") == count)
            #expect(try await accounts.propose(.init(account: "a")) == 2)
        }
    }

    @Test func `a query that passes locks without naming its attempt is refused`() throws {
        try CallStage.run { stage async throws in
            let query = try #require(ByteWriter.bytes(of: CallAccounts.Query.balance("a")))
            let error: KraftError? = await error(
                of: .read(query: query, freshness: .ignoringLocks, epoch: 1), stage)
            #expect(error?.code == .badRequest && namesBothRemedies(error), "\(error as Any)")
        }
    }

    @Test func `the hello of a client that doesn't mark its queries is refused`() throws {
        let bytes = try #require(ByteWriter.bytes(of: OldHello()))
        let hello = try #require(ByteReader.value(ClientHello.self, of: bytes, as: .reply))
        #expect(hello.refusal?.code == .conflict && namesBothRemedies(hello.refusal))
        #expect(ClientHello(clusterID: "shop").refusal == nil)
    }

    @Test func `a closure fails at once if a node answers without a report`() throws {
        try CallStage.run { stage async throws in
            let answer = try #require(ByteWriter.bytes(of: 0))
            stage.intercept = { _, _, reply in reply(NodeAnswer(.done(answer))) }
            let accounts: CallStage.Accounts = stage.client
            let error: KraftError? = await stage.error {
                try await accounts.transaction { try await $0.read(.balance("a"), in: accounts) }
            }
            #expect(error?.code == .notImplemented, "\(error as Any)")
        }
    }
}
