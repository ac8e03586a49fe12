import Kraft
import KraftCache
import KraftClient
import KraftVectors

/// What a client knows of `Bank`.
private enum BankSchema: KeyspaceSchema {
    typealias Command = Deposit
    typealias Reply = Int
    typealias Query = String
    typealias Answer = Int?

    static func key(of deposit: Deposit) -> [UInt8] { Array(deposit.account.utf8) }
    static func key(of account: String) -> [UInt8]? { Array(account.utf8) }
}

/// The first integer that a `Double` can't hold.
let large = 1 << 53 + 1

/// One node, and its client.
func useNode(in folder: String) async throws {
    let node = try await Node<First>.start(1, in: folder)[0]
    let client = try KraftClient(seeds: [node.kraft.clientAddress!], requestTimeout: timeout)
    try await useRecords(node, client: try await client.keyspace("bank", of: BankSchema.self))
    try await useRegistrations(node.kraft, client: client)
    client.close()

    // A value that was computed before a deletion isn't stored.
    let computed = try await node.cache.getOrPut("page") {
        _ = try await node.cache.delete("page")
        return "stale"
    }
    try expect(computed, is: "stale")
    try expect(try await node.cache.get("page", as: String.self), is: nil)
    try await node.redis(
        ["SET a 1", "GET a", "FLUSHDB", "GET a"],
        replies: [
            "+OK", "$1", "1", "+OK", "$-1",
        ])

    try await node.vectors.create("ids", size: 1)
    let points = (0..<3).map {
        VectorPoint(PointID(UInt64($0)), [1], payload: ["n": .integer(Int64(large - 1 + $0))])
    }
    try await node.vectors.upsert(points, in: "ids")
    let found = try await node.vectors.points(in: "ids", .key("n", in: large...large))
    try expect(found.points.map(\.id), is: [1])

    try await eventually {
        let check: StopCheck = try await node.kraft.cluster.checkStop(of: 1)
        let costs: [StopCheck.Cost] = check.costs
        return !check.canStop && costs.contains { $0.group == "tally" && !$0.reason.isEmpty }
    }
    try await expect(.notFound) { try await node.kraft.cluster.checkStop(of: 9) }
    let codes: Set<Explanation.Code> = [.frozen, .restoredVolumes, .workerStuck]
    let findings = try await node.kraft.cluster.explain().findings
    try expect(codes.count == 3 && !findings.contains { $0.code == .restoredVolumes })
    await node.stop()
}

private func useRecords(_ node: Node<First>, client: Keyspace<BankSchema>) async throws {
    let bank = node.bank
    _ = try await bank.propose(deposit(1, to: "acme/ada", and: "acme/sam"))
    _ = try await bank.propose(deposit(2, to: "zoe"))
    try await expect(.badRequest) { try await bank.propose(deposit(1, to: "ada", and: "zoe")) }
    try await expect(.conflict) {
        try await node.kraft.cluster.split("bank.1", at: "acme/m", force: false).wait()
    }
    try await node.kraft.cluster.split("bank.1", at: "acme/m", into: "bank.3", force: true).wait()

    try await eventually { try await bank.scan(limit: 1).records.map(\.value) == [1] }
    let records = try await client.all(Int.self, in: .prefix(""), limit: 2)
    try expect(records.map { "\($0.key) \($0.value)" }, is: ["acme/ada 1", "acme/sam 1", "zoe 2"])
    try await expect(.badRequest) { try await bank.scan(limit: 0) }
}

private func useRegistrations(_ node: some KraftClusterNode, client: KraftClient) async throws {
    try expect(try await node.locks.list(prefix: "web/"), is: [])
    let registration = Task {
        try await Registration("web/1", on: client, owner: "a", ttl: day).run()
    }
    let listed: [ListedLock] = try await node.locks.list(prefix: "web/", after: [])
    try expect(listed.map { "\($0.name) \($0.holder.owner)" }, is: ["web/1 a"])
    try expect(
        try await client.locks.list(prefix: "web/", timeout: timeout).map(\.name), is: ["web/1"])
    try expect(try await client.locks.list(prefix: "other/"), is: [])
    registration.cancel()
    try await registration.value
    try await eventually { try await node.locks.list(prefix: "web/").isEmpty }
}
