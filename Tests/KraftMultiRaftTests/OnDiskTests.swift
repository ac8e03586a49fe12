import Foundation
import KraftMultiRaft
import Testing

@Suite("Machines on disk", .hangLimit)
struct OnDiskTests {
    private func start(_ node: NodeID, in cluster: TestCluster) async throws -> KraftMultiRaft {
        try await cluster.start(node) {
            $0.snapshots.entryLimit = 20
            $0.snapshots.tailEntries = 2
            $0.machines = MachineProvider { $0.string.hasPrefix("g") ? DiskAccounts() : nil }
        }
    }

    private func open(_ kraft: KraftMultiRaft) async throws -> Group<DiskAccounts> {
        try await kraft.createGroup("g") { DiskAccounts() }
    }

    private func fill(_ group: Group<DiskAccounts>, _ count: Int) async throws {
        for number in 0..<count { _ = try await group.propose(.init(account: "a\(number)")) }
    }

    /// Starts all nodes, and waits until the first has given up the beginning of its log.
    private func filled(_ cluster: TestCluster) async throws -> [KraftMultiRaft] {
        var nodes: [KraftMultiRaft] = []
        var groups: [Group<DiskAccounts>] = []
        for node in cluster.addresses.keys.sorted() {
            nodes.append(try await start(node, in: cluster))
            groups.append(try await open(nodes[nodes.count - 1]))
        }
        try await fill(groups[0], 50)
        for (node, group) in zip(nodes, groups) {
            #expect(try await group.read(.accounts(.total)) == 50)
            try await eventually("the log is cut") {
                try await node.status(of: "g").snapshot?.name.position.index ?? .zero > LogIndex(30)
            }
        }
        return nodes
    }

    private func exists(_ path: String) -> Bool { FileManager.default.fileExists(atPath: path) }

    @Test
    func `a restart applies only what follows the checkpoint, and a removal takes the folder`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            _ = try await filled(cluster)
            await cluster.stop(1)
            let kraft = try await start(1, in: cluster)
            let group = try await open(kraft)
            #expect(try await group.read(.accounts(.total)) == 50)
            #expect(try await group.read(.appliedCount) <= 20)
            #expect(exists("\(cluster.folder)/1/state/g/state"))
            try await kraft.removeGroup("g")
            try await eventually("the folder is gone") { !exists("\(cluster.folder)/1/state/g") }
            #expect(try await open(kraft).read(.accounts(.total)) == 0)
        }
    }

    @Test func `a folder that is missing, or a machine in memory, isn't taken for an empty state`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            _ = try await filled(cluster)
            await cluster.stop(1)
            let (folder, away) = ("\(cluster.folder)/1/state", "\(cluster.folder)/away")
            try FileManager.default.moveItem(atPath: folder, toPath: away)
            let error = await #expect(throws: KraftError.self) { try await start(1, in: cluster) }
            #expect(error?.message.contains("`state` is missing") == true)

            try FileManager.default.copyItem(atPath: away, toPath: folder)
            try FileManager.default.removeItem(atPath: folder + "/g")
            var kraft = try await start(1, in: cluster)
            let group = try await open(kraft)
            try await eventually("it stops") {
                try await kraft.status(of: "g").state == .unrestored
            }
            await #expect(throws: KraftError.self) { try await group.read(.accounts(.total)) }
            await cluster.stop(1)

            try FileManager.default.removeItem(atPath: folder)
            try FileManager.default.moveItem(atPath: away, toPath: folder)
            kraft = try await cluster.start(1)
            _ = try await kraft.createGroup("g") { Accounts() }
            try await eventually("it stops") {
                try await kraft.status(of: "g").state == .unrestored
            }
            await cluster.stop(1)

            kraft = try await start(1, in: cluster)
            #expect(try await open(kraft).read(.accounts(.total)) == 50)
        }
    }

    @Test func `files in a folder of the same name that aren't the node's stay`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let theirs = "\(cluster.folder)/1/state/g"
            try FileManager.default.createDirectory(
                atPath: theirs, withIntermediateDirectories: true)
            try Data().write(to: URL(filePath: theirs + "/file"))
            _ = try await cluster.start(1).createGroup("other") { Counter() }
            await cluster.stop(1)
            let kraft = try await start(1, in: cluster)
            _ = try await open(kraft)
            try await eventually("it stops") {
                try await kraft.status(of: "g").state == .unrestored
            }
            await cluster.stop(1)
            #expect(exists(theirs + "/file"))
        }
    }

    @Test func `a machine persists with its first entries, so it can tell a changed program`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1)
            try await fill(open(kraft), 1)
            try await eventually("it has persisted") {
                try await kraft.status(of: "g").snapshot != nil
            }
            #expect(exists("\(cluster.folder)/1/state/g/state"))
        }
    }

    @Test func `a group in memory goes on with a machine on disk`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1)
            let old = try await kraft.createGroup("g") { Accounts() }
            _ = try await old.propose(.init(account: "a", amount: 5))
            _ = try await kraft.snapshot(of: "g")
            _ = try await old.propose(.init(account: "a", amount: 2))
            await cluster.stop(1)
            kraft = try await start(1, in: cluster)
            #expect(try await open(kraft).read(.accounts(.total)) == 7)
        }
    }

    @Test func `an error of the disk is no reply, and the replica is replaced`() async throws {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await filled(cluster)
            let first = try await leader(of: "g", among: nodes)
            let marker = "\(cluster.folder)/\(first.node)/state/g/fail"
            try Data().write(to: URL(filePath: marker))
            let error = await #expect(throws: KraftError.self) {
                try await open(first).propose(.init(account: "b"))
            }
            #expect(error?.code == .outcomeUnknown)
            try await eventually("it has the state again") {
                (try? await open(first).read(.accounts(.total), timeout: .seconds(1))) == 51
            }
            #expect(!exists(marker))
        }
    }

    @Test func `a backup of one group is restored into another, and the last node is recovered`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            let nodes = try await filled(cluster)
            let copy = try await nodes[0].createGroup("g2", voters: [1]) { DiskAccounts() }
            let backup = try await nodes[0].backup(of: "g")
            let bytes = try await backup.read(at: 0, count: backup.byteCount)
            let parts = AsyncStream<[UInt8]> {
                $0.yield(bytes)
                $0.finish()
            }
            _ = try await nodes[0].restore("g2", from: parts)
            #expect(try await copy.read(.accounts(.count)) == 50)

            await cluster.stopAll()
            do {
                let quorum = try LostQuorum("\(cluster.folder)/3")
                let name = try GroupName(checking: "g")
                try quorum.recover([name], lost: [1, 2], acceptsDamage: false) { _ in }
            }
            let last = try await start(3, in: cluster)
            #expect(try await open(last).read(.accounts(.total)) == 50)
        }
    }

    @Test func `a keyspace is split, merged and backed up under load, and refuses transactions`()
        async throws
    {
        try await TestCluster.with(nodes: 3) { cluster in
            func open(_ name: String, _ kraft: KraftMultiRaft) async throws -> Keyspace<
                DiskAccounts
            > {
                try await kraft.keyspace(name, .range(borders: ["m"])) { DiskAccounts() }
            }
            var nodes: [KraftMultiRaft] = []
            var all: [Keyspace<DiskAccounts>] = []
            for node: NodeID in [1, 2, 3] { nodes.append(try await start(node, in: cluster)) }
            for node in nodes { all.append(try await open("bank", node)) }
            let (bank, end) = (all[0], Flag())
            let total = try await withThrowingTaskGroup(of: Int.self) { tasks in
                for name in ["a", "d", "k", "q", "x"] {
                    tasks.addTask { try await deposit(to: name, in: bank, until: end) }
                }
                defer { end.set() }
                await cluster.stop(3)
                try await nodes[0].transferLeadership(of: "bank.1", to: 1)
                try await nodes[0].beginSplit("bank.1", at: "c").finished()
                nodes[2] = try await start(3, in: cluster)
                all[2] = try await open("bank", nodes[2])
                try await nodes[0].merge("bank.2", into: "bank.1").finished()
                try await nodes[1].backup(of: all[1], to: "\(cluster.folder)/early")
                end.set()
                return try await tasks.reduce(0, +)
            }
            let error = await #expect(throws: KraftError.self) {
                try await bank.transaction([.init(account: "a"), .init(account: "d")])
            }
            #expect(error?.code == .notImplemented, "\(String(describing: error))")
            try await nodes[0].backup(of: bank, to: "\(cluster.folder)/late")
            await cluster.stopAll()

            for place in 0..<3 { nodes[place] = try await start(nodes[place].node, in: cluster) }
            var copies: [Keyspace<DiskAccounts>] = []
            for place in 0..<3 {
                all[place] = try await open("bank", nodes[place])
                copies.append(try await open("copy", nodes[place]))
            }
            _ = try await nodes[0].restore(copies[0], from: "\(cluster.folder)/late")
            for keyspace in all + copies {
                #expect(try await keyspace.readAll(.accounts(.total)).reduce(0, +) == total)
            }
            try await eventually("the replicas agree") {
                var digests: Set<UInt64?> = []
                for node in nodes { digests.insert(try? await node.digest(of: "bank.1").digest) }
                return digests.count == 1 && digests != [nil]
            }
        }
    }
}
