import Foundation
import KraftKeyValue
import KraftMultiRaft

// `write` stores these, each with a snapshot and with entries behind it:
//
//     journal    a session, commands that were refused, and a backup
//     growing    began on two nodes, and has gained a voter
//     sentence   on a dedicated adapter
//     users.N    routed commands, one with a stale route, and a backup
//
// Beside them it notes the replies that it got. `check` compares with these notes.

private let session = SessionID(7)
private let router = try! Router.hash(groups: shards)
private let userCount = 60

private struct Notes: Codable {
    var values: [String] = []
    var journal: [String] = []
    /// The replies in the session, by sequence. None for a command that was refused.
    var replies: [UInt64: UInt64] = [:]
    var versions: [UInt64] = []
}

private func start(in folder: String, count: Int) async throws -> Cluster {
    let apart = numbered((1...count).map { "127.0.0.1:\(7100 + $0)" })
    let peers = numbered((1...count).map { "127.0.0.1:\(7000 + $0)" })
    return try await Cluster(in: folder, peers: peers) {
        $0.makeTransport = { Pipes() }
        $0.wireFormat = MarkedFormat()
        $0.adapters = [.init(name: "apart", listen: apart[$0.node]!, peers: apart)]
        $0.adapters[0].makeTransport = { Pipes() }
        $0.machines = MachineProvider { $0.string == "growing" ? Tally() : nil }
    }
}

private struct Groups {
    var journal: [Group<Journal>]
    var growing: [Group<Tally>]
    var sentence: [Group<Sentence>]
    var users: [GroupName: [Group<KeyValueStore>]] = [:]

    static let names = ["journal", "growing", "sentence"] + shards.map(\.string)

    init(_ cluster: Cluster, growingOn voters: [NodeID]?) async throws {
        journal = try await cluster.open("journal") { Journal() }
        growing = try await cluster.open("growing", voters: voters) { Tally() }
        sentence = try await cluster.open("sentence", options: .init(adapter: "apart")) {
            Sentence()
        }
        for shard in shards {
            users[shard] = try await cluster.open(shard.string) { KeyValueStore() }
        }
    }
}

/// The commands of the session. Those with an even sequence are refused.
private func command(_ sequence: UInt64) -> Word { sequence % 2 == 0 ? .tooLong : "once" }
private func name(of user: Int) -> String { user % 2 == 0 ? "user/\(user)" : "user:{\(user)}:name" }
private func value(of user: Int) -> [UInt8] { Array(repeating: UInt8(user), count: user * 500) }

func write(to folder: String) async throws {
    let cluster = try await start(in: folder + "/nodes", count: 3)
    let groups = try await Groups(cluster, growingOn: [1, 2])
    var notes = Notes(values: try lastingValues())
    try await groups.journal[0].openSession(session, ttl: .seconds(86_400))

    for half in 0..<2 {
        for sequence in UInt64(2 * half + 1)...UInt64(2 * half + 2) {
            notes.replies[sequence] = try? await groups.journal[0]
                .proposeIndexed(command(sequence), session: session, sequence: sequence).reply
        }
        for number in 0..<10 {
            _ = try await groups.journal[number % 3].propose(Word("line \(number)"))
            _ = try await groups.growing[number % 2].propose(5)
        }
        try await expect(.badRequest) { try await groups.sentence[0].propose(.tooLong) }
        _ = try await groups.sentence[1].propose(Word("half \(half) "))
        for user in half * userCount / 2..<(half + 1) * userCount / 2 {
            let route = router.route(name(of: user))
            let put = KeyValueStore.Command.put(key(name(of: user)), value: value(of: user))
            let store = groups.users[route.group]![user % 3]
            notes.versions.append(
                try await store.proposeIndexed(put, route: route.epoch).index.rawValue)
            try await expect(.staleRoute) {
                try await store.propose(.delete(put.key), route: route.epoch.next)
            }
        }
        if half == 1 { break }
        for kraft in cluster.nodes {
            for name in Groups.names where name != "growing" || kraft.node != 3 {
                _ = try await kraft.snapshot(of: name)
            }
        }
        try await cluster.changeMembers(of: "growing", add: [.init(3, .voter)])
    }
    try expect(notes.replies.keys.sorted(), is: [1, 3])
    notes.journal = try await groups.journal[0].read(())

    // A backup makes a snapshot, so the other two nodes keep their entries.
    for name in ["journal", shards[0].string] {
        let backup: GroupBackup = try await cluster.nodes[0].backup(of: name)
        var bytes = Data()
        while bytes.count < backup.byteCount {
            bytes += try await backup.read(at: bytes.count, count: 64 << 10)
        }
        try bytes.write(to: URL(filePath: "\(folder)/\(name).backup"))
    }
    for name in Groups.names { try await cluster.awaitAgreement(name) }
    try JSONEncoder().encode(notes).write(to: URL(filePath: folder + "/notes.json"))
}

func check(_ folder: String) async throws {
    let notes = try JSONDecoder().decode(
        Notes.self, from: Data(contentsOf: URL(filePath: folder + "/notes.json")))
    let values = try lastingValues()
    try expect(values.count, is: notes.values.count)
    for (value, noted) in zip(values, notes.values) { try expect(value, is: noted) }

    // The second start reads what the first one has left.
    for round in 0..<2 {
        let cluster = try await start(in: folder + "/nodes", count: 3)
        let groups = try await Groups(cluster, growingOn: nil)
        for node in 0..<3 {
            try await check(groups.journal[node], notes, added: round)
            for shard in shards { try await check(groups.users[shard]![node], notes) }
            try expect(try await groups.growing[node].read(.sum), is: 100 + Int64(round))
            try expect(try await groups.sentence[node].read(()), is: "half 0 half 1 ")
            try expect(
                try await cluster.nodes[node].status(of: "growing").voters.sorted(), is: [1, 2, 3])
        }
        try expect(try await groups.growing[2].propose(1), is: 101 + Int64(round))
        _ = try await groups.journal[1]
            .proposeIndexed("more", session: session, sequence: 5 + UInt64(round))
        for name in Groups.names { try await cluster.awaitAgreement(name) }
        await cluster.shutdown()
    }

    try await restore("journal", in: folder, into: Journal()) {
        try await check($0, notes, added: 0)
    }
    try await restore(shards[0].string, in: folder, into: KeyValueStore()) {
        try await check($0, notes)
    }
}

/// Restores a backup on a node of its own.
private func restore<S: StateMachine & Sendable>(
    _ name: String, in folder: String, into machine: S,
    then check: (Group<S>) async throws -> Void
) async throws {
    let cluster = try await Cluster(in: "\(folder)/restored-\(name)", peers: [1: "127.0.0.1:1"]) {
        $0.makeTransport = { Pipes() }
        $0.machines = MachineProvider { _ in machine }
    }
    let group = try await cluster.open(name) { machine }[0]
    try await eventually { try await cluster.nodes[0].status(of: name).leader == 1 }
    let bytes = try Array(Data(contentsOf: URL(filePath: "\(folder)/\(name).backup")))
    let parts = AsyncStream<[UInt8]> {
        $0.yield(bytes)
        $0.finish()
    }
    _ = try await cluster.nodes[0].restore(name, from: parts)
    try await check(group)
    await cluster.shutdown()
}

/// Retries each command of the session: it is answered as before, and has no second effect.
private func check(_ journal: Group<Journal>, _ notes: Notes, added: Int) async throws {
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

private func check(_ store: Group<KeyValueStore>, _ notes: Notes) async throws {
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
