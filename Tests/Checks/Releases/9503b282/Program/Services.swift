import Foundation
import Kraft
import KraftClient
import KraftQueue
import KraftSQLite
import KraftTLS
import KraftTokens
import KraftVectors

struct Mail: Codable, Equatable { var to: String }

/// What clients know of `Votes`.
private enum Ballot: KeyspaceSchema {
    typealias Command = Votes.Vote
    typealias Reply = Int
    typealias Query = String
    typealias Answer = Int?

    static func key(of vote: Votes.Vote) -> [UInt8] { Array(vote.name.utf8) }
    static func key(of name: String) -> [UInt8]? { Array(name.utf8) }
}

/// Three servers on loopback with TLS and tokens, and their clients.
func useServers() async throws {
    let folder = NSTemporaryDirectory() + "/kraft-release-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    try await makeCertificates(in: folder)
    let addresses = try freeAddresses(6)
    let (peers, forClients) = (numbered(addresses[..<3]), numbered(addresses[3...]))
    let certificates = try peers.mapValues { _ in
        try TLSCertificates.node(
            certificate: folder + "/node.pem", key: folder + "/node-key.pem",
            authorities: folder + "/ca.pem")
    }
    let servers = try await startServers(in: folder, peers: peers) {
        $0.tls = certificates[$0.node]
        $0.tlsOptional = ["http"]
        $0.clientListen = forClients[$0.node]
    }
    let tls = try TLSCertificates.client(authorities: folder + "/ca.pem")
    let nodes = servers.map(\.http)
    let shop = try await issue("shop", role: .write, prefixes: ["shop-"], by: servers)

    try await useRoutes(servers, token: shop.token)
    let client = try KraftClient(
        seeds: Array(addresses[3...]), clusterID: "release", tls: tls, token: shop.token,
        requestTimeout: timeout)
    let ballot = try await client.keyspace("votes", of: Ballot.self)
    try expect(try await ballot.propose(.init(name: "shop-tea", count: 1)), is: 3)
    try await expect(.forbidden) { try await ballot.read("coffee") }
    client.close()

    try await useQueues(TaskQueues(nodes: nodes, tls: tls, token: shop.token, timeout: timeout))
    try await useTransactions(servers)
    try await useVectors(VectorStore(nodes: nodes, tls: tls, token: shop.token, timeout: timeout))
    try await useOrders(servers)

    try await servers[1].tokens.revoke(shop.id, timeout: timeout)
    try await eventually { servers.allSatisfy { $0.tokens.identity(of: shop.token) == nil } }
    try await expect(.unauthenticated) {
        try await TaskQueues(nodes: nodes, tls: tls, token: shop.token, timeout: timeout).names()
    }
    await stop(servers)
}

/// Makes a token, and waits until all nodes know it.
func issue(
    _ name: String, role: AccessRole, prefixes: [String]? = nil, lifetime: Duration? = nil,
    by servers: [Server]
) async throws -> AccessTokens.Issued {
    let issued = try await servers[0].tokens.create(
        name, role: role, prefixes: prefixes, lifetime: lifetime, timeout: timeout)
    try await eventually {
        servers.allSatisfy { $0.tokens.identity(of: issued.token)?.role == role }
    }
    return issued
}

private func useRoutes(_ servers: [Server], token: String) async throws {
    let (first, second) = (servers[0].http, servers[1].http)
    let vote = #"{"name": "shop-tea", "count": 2}"#
    try expect(try await send("POST", "/votes", vote, to: first).status, is: 401)
    try expect(
        try await send("POST", "/votes", vote, to: first, token: token).body, is: #"{"sum":2}"#)
    try expect(try await send("POST", "/votes", "{}", to: first, token: token).status, is: 400)
    for (name, status) in [("shop-tea", 200), ("shop-milk", 404), ("coffee", 403)] {
        try expect(
            try await send("GET", "/votes/\(name)", to: second, token: token).status, is: status)
    }
    let guest = try await issue("guest", role: .read, by: servers).token
    try expect(try await send("GET", "/votes/shop-tea", to: second, token: guest).status, is: 403)
    try expect(try await send("GET", "/echo/hello", to: second).body, is: "hello")
    try await eventually { try await send("GET", "/readyz", to: first).status == 200 }
    let metrics = try await send("GET", "/metrics", to: first, token: adminToken).body
    try expect(metrics.contains(#"polls{name="votes"} 1"#))
}

private func useQueues(_ queues: TaskQueues) async throws {
    let queue = "shop-mail"
    let welcome = try JobRequest(Mail(to: "ada"), idempotencyKey: "welcome-ada")
    let id = try await queues.enqueue(welcome, to: queue)
    try expect(try await queues.enqueue(welcome, to: queue), is: id)
    try await expect(.forbidden) { try await queues.enqueue(welcome, to: "other") }
    let urgent = try JobRequest(
        Mail(to: "bob"), headers: ["lang": "en"], priority: 9, maxRetries: 1)
    let later = try JobRequest(Mail(to: "eve"), delay: .seconds(3_600))
    try expect(try await queues.enqueue([urgent, later], to: queue).count, is: 2)

    for try await job in queues.jobs(from: queue, visibility: .seconds(600)) {
        let mail: Mail = try job.decode()
        guard mail.to == "bob" else {
            try expect(job.id, is: id)
            try await job.ack()
            break
        }
        try expect(job.headers, is: ["lang": "en"])
        try await job.nack(reason: "no such user")
    }
    let stats: QueueStats = try await queues.stats(of: queue)
    try expect([stats.ready, stats.delayed, stats.leased, stats.dead], is: [1, 1, 0, 1])
    try expect(try await queues.deadJobs(in: queue).jobs.map(\.reason), is: ["no such user"])
    try expect(try await queues.redrive(queue), is: 1)
    let jobs: [Job] = try await queues.lease(from: queue, count: 5, visibility: .seconds(600))
    try expect(try jobs.map { try $0.decode() }, is: [Mail(to: "bob")])
    try await queues.extend(jobs, by: .seconds(900))
    try await queues.ack(jobs)

    let limit = RateLimit(capacity: 10, refillRate: 0.5)
    try await queues.setRateLimit(of: queue, to: limit)
    try expect(try await queues.rateLimit(of: queue), is: limit)
    try await queues.purge(queue)
    try expect(try await queues.stats(of: queue).ready, is: 0)
    try expect(try await queues.names(), is: [queue])
    try await queues.delete(queue)
    try expect(try await queues.names(), is: [])
}

private func useTransactions(_ servers: [Server]) async throws {
    let votes = servers[2].votes
    try expect(
        try await votes.transaction([.init(name: "ada", count: 1), .init(name: "zoe", count: 2)]),
        is: [1, 2])
    var transaction = SpanningTransaction()
    let voted = transaction.add(.init(name: "ada", count: 4), to: votes)
    try transaction.enqueue(JobRequest("count it"), to: "counting", in: try await servers[2].jobs())
    try expect(try await transaction.commit().reply(to: voted), is: 5)
    // Workers see the job a moment later.
    try await eventually { try await servers[0].queues().stats(of: "counting").ready == 1 }
}

private func useVectors(_ store: VectorStore) async throws {
    let texts = "shop-texts"
    try await store.create(texts, size: 2, sharding: .byID(shards: 2))
    try await store.index("lang", in: texts)
    try expect(try await store.names(), is: [texts])
    try await store.upsert(
        [
            VectorPoint(1, [1, 0], payload: ["text": "a red fox", "lang": "en"]),
            VectorPoint(2, [0, 1], payload: ["text": "a bank", "lang": "en"]),
            VectorPoint(3, [1, 1], payload: ["text": "ein Fuchs", "lang": "de"]),
        ], in: texts)
    try await expect(.badRequest) { try await store.upsert([VectorPoint(4, [1])], in: texts) }
    let hits = try await store.search(
        texts, near: [2, 0], limit: 3, filter: .key("lang", is: "en"))
    try expect(hits.map(\.id), is: [1, 2])
    try expect(hits.map(\.score), is: [1, 0])
    try expect(hits[0].payload["text"], is: "a red fox")

    try await store.setPayload(["lang": "fr"], of: .ids([2]), in: texts)
    try await store.delete(.key("text", hasWords: "fox"), in: texts)
    try expect(try await store.count(in: texts, .not(.key("lang", is: "fr"))), is: 1)
    try expect(try await store.points(in: texts).points.map(\.id), is: [2, 3])
    try expect(try await store.drop(texts))
}

private func useOrders(_ servers: [Server]) async throws {
    let (orders, cluster) = (servers[0].orders, servers[1].kraft.cluster)
    for customer in ["ada", "max", "zoe"] {
        try expect(try await orders.propose(order("ink", for: customer)), is: 1)
    }
    try await expect(.badRequest) { try await orders.propose(order("air", for: "ada", cents: 0)) }
    let split: ClusterPlan = try await cluster.split("orders.2", at: "t")
    try await split.wait(timeout: timeout)
    try expect(try await orders.propose(order("pen", for: "zoe")), is: 2)
    try expect(try await servers[2].orders.read("zoe").get(), is: ["1: ink", "2: pen"])
    try expect(try await servers[2].orders.read("max").get(), is: ["1: ink"])
}
