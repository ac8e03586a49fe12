import Foundation
import Kraft
import KraftKeyValue

/// Reads the groups that the releases with the formats 2, 3 and 4 have stored. Each group has a
/// snapshot, and entries behind it.
///
///     journal    a session, commands that were refused, and a backup
///     growing    began on two nodes, and has gained a voter
///     sentence   on a dedicated adapter
///     users.N    routed commands, one with a stale route, and a backup
///     lock       a deadline, from format 3 on
///     bank.N     a keyspace that was split, and transactions, from format 3 on
///
/// The log of format 2 has the journal's refused commands, which the machine can't decode.
enum Format3 {
    private static let session = SessionID(7)
    private static let userCount = 60

    private struct Notes: Decodable {
        var values: [String]
        var journal: [String]
        /// The replies in the session, by sequence. None for a command that was refused.
        var replies: [UInt64: UInt64]
        var versions: [UInt64]
        /// The bank's groups with their epochs. Format 2 has no bank.
        var groups: [String]?

        var isFormat2: Bool { groups == nil }
    }

    static func configure(_ configuration: inout KraftConfiguration) {
        configuration.clusterID = "release"
        configuration.snapshots.tailEntries = 2
    }

    private static func start(in folder: String) async throws -> [KraftMultiRaft] {
        let apart = Dictionary(
            uniqueKeysWithValues: (1...3).map { (NodeID($0), "127.0.0.1:\(7100 + $0)") })
        return try await startNodes(3, in: folder) {
            configure(&$0)
            $0.placement = .manual
            $0.adapters = [.init(name: "apart", listen: apart[$0.node]!, peers: apart)]
            $0.adapters[0].makeTransport = { Pipes() }
            $0.machines = MachineProvider { $0.string == "growing" ? Tally() : nil }
        }
    }

    /// The commands of the session. Those with an even sequence are refused.
    private static func command(_ sequence: UInt64) -> Word {
        sequence % 2 == 0 ? .tooLong : "once"
    }
    private static func name(of user: Int) -> String {
        user % 2 == 0 ? "user/\(user)" : "user:{\(user)}:name"
    }
    private static func value(of user: Int) -> [UInt8] {
        Array(repeating: UInt8(user), count: user * 500)
    }

    static func check(_ folder: String) async throws {
        let notes: Notes = try readNotes(in: folder)
        let values = try lastingValues(isFormat2: notes.isFormat2)
        try expect(values.count, is: notes.values.count)
        for (value, noted) in zip(values, notes.values) { try expect(value, is: noted) }

        // The second start reads what the first one has left.
        for round in 0..<2 {
            let nodes = try await start(in: folder + "/nodes")
            async let plain: Void = checkGroups(nodes, notes, added: round)
            if let groups = notes.groups { try await checkBank(nodes, groups, added: round) }
            try await plain
            for group in await nodes[0].status().groups {
                try await eventually {
                    let states = try await nodes.each { try await $0.digest(of: group.name.string) }
                    return states.allSatisfy { $0 == states[0] }
                }
            }
            try await nodes.each { await $0.shutdown() }
        }

        try await restore("journal", in: folder, into: Journal()) {
            try await check($0, notes, added: 0)
        }
        try await restore(shards[0].string, in: folder, into: KeyValueStore()) {
            try await check($0, notes)
        }
    }

    private static func checkGroups(_ nodes: [KraftMultiRaft], _ notes: Notes, added: Int)
        async throws
    {
        let journals = try await nodes.each { try await $0.createGroup("journal") { Journal() } }
        let tallies = try await nodes.each { try await $0.createGroup("growing") { Tally() } }
        let sentences = try await nodes.each {
            try await $0.createGroup("sentence", options: .init(adapter: "apart")) { Sentence() }
        }
        for shard in shards {
            let stores = try await nodes.each {
                try await $0.createGroup(shard.string) { KeyValueStore() }
            }
            for store in stores { try await check(store, notes) }
        }
        for node in nodes.indices {
            try await check(journals[node], notes, added: added)
            try expect(try await tallies[node].read(.sum), is: 100 + Int64(added))
            try expect(try await sentences[node].read(()), is: "half 0 half 1 ")
            try expect(try await nodes[node].status(of: "growing").voters.sorted(), is: [1, 2, 3])
        }
        try expect(try await tallies[2].propose(1), is: 101 + Int64(added))
        _ = try await journals[1].proposeIndexed(
            "more", session: session, sequence: 5 + UInt64(added))
    }

    private static func checkBank(_ nodes: [KraftMultiRaft], _ groups: [String], added: Int)
        async throws
    {
        let locks = try await nodes.each { try await $0.createGroup("lock") { Lock() } }
        let banks = try await nodes.each {
            try await $0.keyspace("bank", .range(borders: ["m"])) { Accounts() }
        }
        for (lock, bank) in zip(locks, banks) {
            try expect(try await lock.read(()))
            try expect(try await bank.read(.balance("zoe")), is: 15 + added)
            try expect(try await bank.readAll(.total).reduce(0, +), is: 0)
            try expect(
                bank.groups.map { "\($0.group.string) \($0.epoch.rawValue)" }.sorted(), is: groups)
        }
        _ = try await banks[0].transaction([
            .init(account: "ada", amount: -1), .init(account: "zoe", amount: 1),
        ])
    }

    /// Restores a backup on a node of its own.
    private static func restore<S: StateMachine & Sendable>(
        _ name: String, in folder: String, into machine: S,
        then check: (Group<S>) async throws -> Void
    ) async throws {
        let node = try await startNodes(1, in: "\(folder)/restored-\(name)", ports: 7300) {
            $0.placement = .manual
            $0.machines = MachineProvider { _ in machine }
        }[0]
        let group = try await node.createGroup(name) { machine }
        try await eventually { try await node.status(of: name).leader == 1 }
        let bytes = try Array(Data(contentsOf: URL(filePath: "\(folder)/\(name).backup")))
        let parts = AsyncStream<[UInt8]> {
            $0.yield(bytes)
            $0.finish()
        }
        _ = try await node.restore(name, from: parts)
        try await check(group)
        await node.shutdown()
    }

    /// Retries each command of the session: it is answered as before, and has no second effect.
    private static func check(_ journal: Group<Journal>, _ notes: Notes, added: Int) async throws {
        for sequence: UInt64 in 1...4 {
            let retry = {
                try await journal.proposeIndexed(
                    command(sequence), session: session, sequence: sequence
                ).reply
            }
            if let reply = notes.replies[sequence] {
                try expect(try await retry(), is: reply)
            } else {
                try await expect(.badRequest, retry)
            }
        }
        let lines = try await journal.read(())
        try expect(Array(lines.dropLast(added)), is: notes.journal)
    }

    private static func check(_ store: Group<KeyValueStore>, _ notes: Notes) async throws {
        let router = try Router.hash(groups: shards, hashing: notes.isFormat2 ? .wholeKeys : .tags)
        for user in 0..<userCount {
            let route = router.route(name(of: user))
            let stored = KeyValueStore.Answer.value(
                value(of: user), version: LogIndex(notes.versions[user]))
            let answer = try await store.read(.get(key(name(of: user))))
            try expect(answer == (route.group == store.name ? stored : .missing))
        }
        // Versions go on rising.
        let (index, _) = try await store.proposeIndexed(.increment(key("count")), route: .first)
        let own = (0..<userCount).filter { router.route(name(of: $0)).group == store.name }
        try expect(own.allSatisfy { notes.versions[$0] < index.rawValue })
    }
}
