import Foundation
import Testing

@testable import KraftMultiRaft

@Suite("Backups of a keyspace")
struct KeyspaceBackupTests {
    /// Until all is well again, on a slow machine, too.
    private static let timeLimit = HangLimit.step
    private static let names = ["a", "d", "k", "m", "q", "x"]

    private func open(
        _ name: String, _ borders: [String], on nodes: [KraftMultiRaft]
    ) async throws -> [Keyspace<Accounts>] {
        var all: [Keyspace<Accounts>] = []
        for node in nodes {
            all.append(try await node.keyspace(name, .range(borders: borders)) { Accounts() })
        }
        return all
    }

    private func fill(_ accounts: Keyspace<Accounts>) async throws {
        for name in KeyspaceBackupTests.names {
            _ = try await accounts.propose(
                .init(account: name, amount: 1_000_000), timeout: KeyspaceBackupTests.timeLimit)
        }
    }

    private func total(_ accounts: Keyspace<Accounts>) async throws -> Int {
        try await accounts.readAll(.total, timeout: KeyspaceBackupTests.timeLimit).reduce(0, +)
    }

    @Test func `backups that are taken while money and keys move have the bank's total`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await cluster.startAll()
            let accounts = try await open("accounts", ["h", "p"], on: nodes)
            try await fill(accounts[0])
            let end = Flag()
            try await withThrowingTaskGroup(of: Void.self) { tasks in
                for accounts in accounts {
                    tasks.addTask {
                        while !end.isSet {
                            let some = KeyspaceBackupTests.names.shuffled()
                            let amount = Int.random(in: 1...60)
                            _ = try await accounts.transaction(
                                [
                                    .init(account: some[0], amount: -amount),
                                    .init(account: some[1], amount: amount),
                                ], timeout: KeyspaceBackupTests.timeLimit)
                        }
                    }
                }
                defer { end.set() }
                let merge = try await nodes[0].merge("accounts.3", into: "accounts.2")
                for (place, node) in nodes.enumerated() {
                    try await node.backup(
                        of: accounts[place], to: "\(cluster.folder)/backup-\(place)")
                }
                try await merge.finished()
                end.set()
                try await tasks.waitForAll()
            }
            for (place, node) in nodes.enumerated() {
                let new = try await open("new\(place)", ["e"], on: nodes)
                let report = try await node.restore(
                    new[place], from: "\(cluster.folder)/backup-\(place)")
                #expect(report.isOneCut)
                #expect(try await total(new[0]) == 6_000_000)
            }
        }
    }

    /// Reaches one node, and dies at the request that `isLast` picks.
    private struct Dying: BackupNodes {
        let kraft: KraftMultiRaft
        let isLast: @Sendable (BackupRequest) -> Bool

        func all() async -> [NodeID] { [kraft.node] }

        func send(
            _ request: [UInt8], to node: NodeID, timeout: Duration
        ) async throws(KraftError) -> KeyspaceAnswer {
            guard !isLast(try BackupRequest(encoded: request)) else {
                throw KraftError(.cancelled, "killed")
            }
            return await kraft.keyspaces.serve(
                KeyspaceRequest(GroupName("new.1"), .backup(request), timeout: timeout))
        }
    }

    @Test func `a restore that was killed serves nothing, and is run again`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            let old = try await open("accounts", ["h", "p"], on: [kraft])[0]
            try await fill(old)
            let path = "\(cluster.folder)/backup"
            try await kraft.backup(of: old, to: path)
            var new = try await open("new", ["e"], on: [kraft])[0]

            let folder = BackupFolder(path)
            let contents = try folder.contents(
                of: try folder.snapshotNames(), firstPart: { _ in nil },
                make: { TransactionalMachine(Accounts()) })
            let dying = Dying(kraft: kraft) {
                if case .load("new.2", _) = $0 { true } else { false }
            }
            await #expect(throws: KraftError.self) {
                try await ClusterRestore(contents, into: dying, timeout: .seconds(30)).run()
            }
            // One group is whole, also in its snapshot, and the other one is empty.
            _ = try await kraft.snapshot(of: "new.1")
            await cluster.stop(1)
            kraft = try await cluster.start(1)
            new = try await open("new", ["e"], on: [kraft])[0]
            for name in ["a", "x"] {
                await #expect(throws: KraftError.self) {
                    try await new.read(.balance(name), timeout: .milliseconds(200))
                }
                await #expect(throws: KraftError.self) {
                    try await new.propose(.init(account: name), timeout: .milliseconds(200))
                }
            }

            try await kraft.restore(new, from: path)
            try await kraft.restore(new, from: path)
            #expect(try await total(new) == 6_000_000)
            _ = try await new.propose(.init(account: "a"))
            let again = await #expect(throws: KraftError.self) {
                try await kraft.restore(new, from: path)
            }
            #expect(again?.code == .conflict)
        }
    }

    @Test func `backups of single groups restore together, unless one is missing`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let path = "\(cluster.folder)/backup"
            try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
            let old = try await cluster.start(1)
            try await fill(try await open("accounts", ["h"], on: [old])[0])
            try await TestCluster.with(nodes: 1) { cluster in
                let kraft = try await cluster.start(1)
                let new = try await open("accounts", ["h"], on: [kraft])[0]
                for group in ["accounts.1", "accounts.2"] {
                    let early = await #expect(throws: KraftError.self) {
                        try await kraft.restore(new, from: path)
                    }
                    #expect(early?.code == .storage)
                    let backup = try await old.backup(of: group)
                    try Data(try await backup.read(at: 0, count: backup.byteCount))
                        .write(to: URL(filePath: "\(path)/\(group).snap"))
                }
                #expect(try await kraft.restore(new, from: path).isOneCut == false)
                #expect(try await total(new) == 6_000_000)
            }
        }
    }
}
