import KraftControl
import KraftTestKit
import Testing

/// A program gets a partition key by restoring a backup. `DeclaredKeyspaceTests` has more, on real nodes.
@Suite struct ConversionScenarios {
    @Test func `a committed transaction that still has its locks is restored whole`() throws {
        try SimulatedCluster.runPlainly { cluster in
            let old = try await cluster.keyspace("old", .range(borders: ["a/5"])) {
                Visits<Undeclared>()
            }
            let new = try await cluster.keyspace("new", .hash(groups: 3)) { Visits<ByTenant>() }
            var isDead: Bool = false
            cluster.client.intercept = { _, request, send, reply in
                if case .transact(let bytes, _, _, _) = request.work,
                    case .finish(_, true, _)? = ByteReader.value(
                        TransactionCommand.self, of: bytes, as: .command)
                {
                    isDead = true
                } else {
                    send(reply)
                }
            }
            Environment.spawn { _ = try? await old.onClient.transaction(["a/1", "a/9", "b/1"]) }
            while !isDead { await cluster.sleep(for: .milliseconds(1)) }
            let files = Files()
            _ = try await ClusterBackup(
                [(cluster.backupNodes(of: "old"), files)], timeout: .seconds(10)
            ).run()
            let contents = try files.contents { TransactionalMachine(Visits<ByTenant>()) }
            #expect(contents.openTransactionCount == 1)
            try await ClusterRestore(
                contents, into: cluster.backupNodes(of: "new"), timeout: .seconds(10)
            ).run()
            #expect(await new.on(1).counts(["a/1", "a/9", "b/1"]) == [1, 1, 1])
            #expect(try await new.on(2).propose(.init("a/1", "a/9")) == 2)
        }
    }
}

/// `@unchecked Sendable`: a simulation and its tasks have one thread.
private final class Files: BackupDestination, @unchecked Sendable {
    private struct Draft: BackupDraft {
        let files: Files
        let name: String

        func append(_ more: [UInt8]) { files.bytes[name, default: []] += more }
        func finish() {}
    }

    private var bytes: [String: [UInt8]] = [:]

    func beginFile(of group: GroupName) -> any BackupDraft {
        Draft(files: self, name: group.string)
    }
    func empty() { bytes = [:] }

    func contents<Machine>(_ make: @escaping @Sendable () -> Machine) throws -> BackupContents<
        Machine
    > {
        func noPart(_: GroupName) -> KeyPart? { nil }
        return try BackupContents(files: bytes.keys.sorted(), firstPart: noPart, make: make) {
            [bytes] name in
            var unread = bytes[name]
            return { unread.take() ?? [] }
        }
    }
}
