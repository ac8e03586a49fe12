import Foundation
import KraftKeyValue
import KraftMultiRaft

/// Three nodes on loopback.
func useNodes() async throws {
    let folder = NSTemporaryDirectory() + "/kraft-release-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let addresses = try freeAddresses(6)
    let apart = numbered(addresses[3..<6])
    let cluster = try await Cluster(in: folder, peers: numbered(addresses[..<3])) {
        $0.machines = MachineProvider { name in name.string == "growing" ? Tally() : nil }
        var adapter = KraftConfiguration.Adapter(
            name: "apart", listen: apart[$0.node]!, peers: apart)
        adapter.wireFormat = MarkedFormat()
        $0.adapters = [adapter]
    }
    var events = cluster.nodes[0].events.makeAsyncIterator()
    guard case .snapshot = await events.next() else { return try expect(false) }

    try await proposeAndRead(cluster)
    guard try await sees(&events, creationOf: "visits") else { return try expect(false) }
    try await refuseCommands(cluster)
    try await useSessions(cluster)
    try await useStores(cluster)
    try await manageGroups(cluster)
    await cluster.shutdown()
    try await expect(.unavailable) { try await cluster.nodes[0].createGroup("late") { Tally() } }
}

private func sees(_ events: inout KraftEvents.AsyncIterator, creationOf name: String) async throws
    -> Bool
{
    while let event = await events.next() {
        if case .groupCreated(let group) = event, group.string == name { return true }
    }
    return false
}

private func proposeAndRead(_ cluster: Cluster) async throws {
    let visits = try await cluster.open("visits") { Tally() }
    try expect(try await visits[0].propose(1), is: 1)
    try expect(try await visits[1].propose([2, 3]).map { try $0.get() }, is: [3, 6])
    let (index, sum) = try await visits[2].proposeIndexed(4, route: .first, timeout: .seconds(30))
    try expect(sum, is: 10)
    for consistency: ReadConsistency in [.linearizable, .lease, .bounded(.zero), .local] {
        try expect(try await visits[0].read(.sum, consistency), is: 10)
    }
    try expect(try await visits[1].readIndexed(.sum).index >= index)
    try await expect(.staleRoute) { try await visits[0].propose(1, route: Epoch.first.next) }

    let kraft = cluster.nodes[0]
    try expect(try kraft.group("visits", of: Tally.self).id, is: visits[0].id)
    try expect(try kraft.group(id: visits[0].id, of: Tally.self).name.string, is: "visits")
    try await expect(.conflict) { try kraft.group("visits", of: Journal.self) }
    try await expect(.notFound) { try kraft.group("nothing", of: Tally.self) }
    try await expect(.badRequest) { try await kraft.createGroup("no spaces") { Tally() } }

    let orders = try await cluster.open("orders", options: .init(adapter: "apart")) { Tally() }
    try expect(try await orders[2].propose(7), is: 7)
    try expect(await kraft.status().adapters["apart"]?.groups.map(\.name.string), is: ["orders"])
}

private func refuseCommands(_ cluster: Cluster) async throws {
    let sentences = try await cluster.open("sentence") { Sentence() }
    try await expect(.badRequest) { try await sentences[0].propose(.tooLong) }
    try expect(try await sentences[1].propose(Word("yes")), is: "yes")
    let huge = Word(String(repeating: "x", count: 64 << 10))
    try await expect(.tooLarge) { try await sentences[0].propose(huge) }

    let journals = try await cluster.open("journal") { Wrapper(inner: Journal()) }
    let (index, reply) = try await journals[0].proposeIndexed("a")
    try expect(reply, is: index.rawValue)
    let results = await journals[1].propose(["b", .tooLong, "c"])
    try expect(results.map { (try? $0.get()) != nil }, is: [true, false, true])
    try expect(try await journals[2].read(()).count, is: 3)
    try await cluster.awaitAgreement("journal")
}

private func useSessions(_ cluster: Cluster) async throws {
    let sums = try await cluster.open("sums") { Tally() }
    let session: GroupSession = try await sums[0].openSession(ttl: .seconds(600))
    try expect(try await sums[0].propose(1, session: session), is: 1)
    try await session.touch()
    try await session.close()

    let id = SessionID.random()
    try await sums[0].openSession(id, ttl: .seconds(600))
    for group in sums {
        try expect(try await group.proposeIndexed(5, session: id, sequence: 17).reply, is: 6)
    }
    _ = try await sums[1].touchSessions([id])
    try await sums[2].closeSession(id)
    try await expect(.sessionExpired) {
        try await sums[0].proposeIndexed(5, session: id, sequence: 18)
    }
}

private func useStores(_ cluster: Cluster) async throws {
    var stores: [Group<KeyValueStore>] = []
    for kraft in cluster.nodes {
        stores = try await kraft.createGroups(shards.map(\.string)) { _ in KeyValueStore() }
    }
    let route = try Router.hash(groups: shards).route("anna")
    let (store, anna) = (stores.first { $0.name == route.group }!, key("anna"))
    let reply = try await store.propose(
        .put(anna, value: [1], ifVersion: .zero), route: route.epoch)
    guard case .written(let version) = reply else { return try expect(false) }
    try expect(try await store.read(.get(anna)), is: .value([1], version: version))
    try expect(
        try await store.propose(.delete(anna, ifVersion: .zero)),
        is: .conflict(.version(actual: version)))
    try expect(try await store.propose(.increment(anna)), is: .conflict(.notANumber))

    let wrapped = try await cluster.open("wrapped") { Wrapper(inner: KeyValueStore()) }
    let (index, appended) = try await wrapped[0].proposeIndexed(.append(anna, value: [2]))
    try expect(appended, is: .appended(version: index, length: 1))
}

private func manageGroups(_ cluster: Cluster) async throws {
    let (first, third) = (cluster.nodes[0], cluster.nodes[2])
    var options = GroupOptions()
    options.priority = 9
    options.snapshots = SnapshotPolicy()
    let growing = try await cluster.open("growing", voters: [1, 2], options: options) { Tally() }
    for _ in 0..<10 { _ = try await growing[0].propose(1) }
    try expect(try await first.snapshot(of: "growing").byteCount > 0)
    try await cluster.changeMembers(of: "growing", add: [.init(3, .voter)])
    try await eventually { try await third.group("growing", of: Tally.self).read(.sum) == 10 }
    try await eventually {
        try await first.transferLeadership(of: "growing", to: 3)
        return true
    }
    let status: GroupStatus = try await first.status(of: "growing")
    try expect(status.leader == 3 && status.role == .follower && !status.isJoint)
    try expect(status.voters.sorted(), is: [1, 2, 3])
    try expect(await first.metrics()[status.name]?.commandsApplied, is: 10)
    try expect(await first.peers().filter { $0.node == 2 }.map(\.info), is: ["node 2"])

    try await first.stopGroup("growing")
    try await expect(.unavailable) { try await growing[0].propose(1) }
    try await first.startGroup("growing")
    try await eventually { try await growing[0].read(.sum) == 10 }
    try await first.removeGroup("growing")
    try await expect(.notFound) { try await first.status(of: "growing") }
    try expect(!first.isFenced && first.boundAddress != nil)
}

/// Two nodes are added to three. They list all five as their peers.
func growCluster() async throws {
    let folder = NSTemporaryDirectory() + "/kraft-release-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let peers = numbered(try freeAddresses(5))
    let founders = try await Cluster(in: folder, peers: peers.filter { $0.key <= 3 }) { _ in }
    _ = try await founders.open("sum") { Tally() }[0].propose(9)
    let added = try await Cluster(in: folder, peers: peers, only: 4...5) {
        $0.machines = MachineProvider { _ in Tally() }
    }
    try await eventually { await added.nodes[0].peers().contains { $0.isConnected } }
    for kraft in added.nodes {
        try await founders.nodes[0].join(kraft.node, address: peers[kraft.node]!)
    }
    try await founders.changeMembers(of: "sum", add: [.init(4, .voter), .init(5, .learner)])
    for kraft in added.nodes {
        try await eventually { try await kraft.group("sum", of: Tally.self).read(.sum) == 9 }
    }
    await added.shutdown()
    await founders.shutdown()
}
