import Foundation
import Kraft
import KraftQueue
import KraftSQLite
import KraftTokens
import KraftVectors

/// Reads the services that the release with format 4 has stored. One half of each is in snapshots
/// or checkpoints, and the other in entries behind them.
///
///     votes    records, a split, transactions, and a backup
///     orders   SQLite, a split, and a backup
///     queues   jobs that are ready, leased, delayed, dead or done, a rate limit, and a backup
///     vectors  a collection with a graph and an index, and one that is sharded by a field
///     tokens   with and without prefixes and a lifetime, and revoked ones
///
/// The groups' clocks go on while the data is stored. So the check accepts a lease that has run
/// out, and a delay that has passed, but wants the jobs.
enum Format4 {
    private static let halves = 0..<2
    private static let names = ["ada", "max", "zoe"]
    private static let pointsPerHalf = 1_100

    private struct Notes: Decodable {
        var tokens: [String]
        var revoked: [String]
        var descriptions: [TokenDescription]
        /// The ids of the jobs, by queue.
        var jobs: [String: [String]]
        var leases: [String]
        var delayedUntil: Date
    }

    private static func point(_ number: Int) -> VectorPoint {
        VectorPoint(
            PointID(UInt64(number)), [Float(number % 50), Float(number / 50)],
            payload: ["parity": number % 2 == 0 ? "even" : "odd"])
    }

    static func check(_ folder: String) async throws {
        let notes: Notes = try readNotes(in: folder)
        // The second start reads what the first one has left.
        for round in 0..<2 {
            let servers = try await start(in: folder + "/nodes", count: 3)
            for server in servers {
                try await checkKeyspaces(server, added: round)
                try await checkJobs(try await server.queues(), notes)
                try await checkPoints(server.vectors, added: round)
                try await checkTokens(server.tokens, notes)
            }
            try await eventually {
                servers[0].votes.groups.count + servers[0].orders.groups.count == 6
            }
            try await addToKeyspaces(servers[1], added: round)
            try await servers[2].vectors.upsert([point(2 * pointsPerHalf + round)], in: "grid")
            if round == 1 { try await finishJobs(servers[0], notes) }
            try await servers.each { await $0.running.stop() }
        }

        let server = try await start(in: folder + "/restored", count: 1)[0]
        let reports = [
            try await server.kraft.restore(server.votes, from: folder + "/votes"),
            try await server.kraft.restore(server.orders, from: folder + "/orders"),
            try await server.kraft.restore(try await server.jobs(), from: folder + "/queues"),
        ]
        try expect(reports.allSatisfy(\.isOneCut))
        try await checkKeyspaces(server, added: 0)
        try await addToKeyspaces(server, added: 0)
        try await checkJobs(try await server.queues(), notes)
        try await finishJobs(server, notes)
        await server.running.stop()
    }

    private static func checkKeyspaces(_ server: Server, added: Int) async throws {
        for name in names {
            try expect(try await server.votes.read(name), is: 10 + added)
            try expect(
                try await server.orders.read(name).get(),
                is: (0..<2 + added).map { "\($0 + 1): item \($0)" })
        }
    }

    private static func addToKeyspaces(_ server: Server, added: Int) async throws {
        try expect(
            try await server.votes.transaction(names.map { .init(name: $0, count: 1) }),
            is: names.map { _ in 11 + added })
        for name in names {
            try expect(
                try await server.orders.propose(order("item \(2 + added)", for: name)),
                is: 3 + added)
        }
    }

    private static func checkJobs(_ queues: TaskQueues, _ notes: Notes) async throws {
        try expect(try await queues.names().sorted(), is: notes.jobs.keys.sorted())
        for (queue, count) in ["ready": 2, "delayed": 2, "leased": 2, "dead": 0, "done": 0] {
            let stats = try await queues.stats(of: queue)
            try expect(stats.ready + stats.leased, is: count)
        }
        if .now < notes.delayedUntil {
            try expect(try await queues.stats(of: "delayed").delayed, is: 2)
        }
        let dead = try await queues.deadJobs(in: "dead").jobs
        try expect(dead.map(\.id), is: notes.jobs["dead"])
        try expect(dead.map(\.reason), is: ["reason 0", "reason 1"])
        try expect(
            try await queues.rateLimit(of: "done"), is: RateLimit(capacity: 8, refillRate: 0.5))
    }

    private static func finishJobs(_ server: Server, _ notes: Notes) async throws {
        let queues = try await server.queues()
        try expect(try await queues.redrive("dead"), is: 2)
        for queue in ["ready", "dead"] {
            let jobs = try await queues.lease(from: queue, count: 5, visibility: .seconds(600))
            try expect(jobs.map(\.id), is: notes.jobs[queue])
            try expect(try jobs.map { try $0.decode() }, is: halves.map { Mail(to: names[$0]) })
            try expect(jobs.map(\.headers), is: halves.map { ["half": "\($0)"] })
            try expect(jobs.map(\.priority), is: [9, 8])
            try await queues.ack(jobs)
        }
        // A late ack works as long as nobody else has got the job, but only with the right lease.
        for (job, lease) in zip(notes.jobs["leased"]!, notes.leases) {
            for (lease, status) in [("0000000000000001", 409), (lease, 200)] {
                try expect(try await server.acknowledge(job, lease: lease), is: status)
            }
        }
        let stats = try await queues.stats(of: "leased")
        try expect(stats.ready + stats.leased + stats.dead, is: 0)
        let next = try await queues.enqueue(JobRequest("more"), to: "ready")
        try expect(!notes.jobs["ready"]!.contains(next))
    }

    private static func checkPoints(_ store: VectorStore, added: Int) async throws {
        try expect(try await store.names().sorted(), is: ["grid", "tenants"])
        try expect(try await store.count(in: "grid"), is: 2 * pointsPerHalf - 2 + added)
        try expect(
            try await store.count(in: "grid", .key("parity", is: "odd")), is: pointsPerHalf - 1)
        try expect(
            try await store.points(in: "grid", .key("seen", is: true)).points.map(\.id),
            is: [10, 11])
        for wanted in [point(525), point(1_777)] {
            let hit = try await store.search(
                "grid", near: wanted.vector, limit: 1, effort: 500, withVectors: true)[0]
            try expect(hit.id == wanted.id && hit.vector == wanted.vector && hit.score == 0)
            try expect(hit.payload, is: wanted.payload)
        }
        for name in names {
            let hits = try await store.search(
                "tenants", near: [3, 1], filter: .key("tenant", is: .string(name)))
            try expect(hits.map(\.score), is: [6, 3])
        }
    }

    private static func checkTokens(_ tokens: AccessTokens, _ notes: Notes) async throws {
        try expect(try await tokens.list(timeout: timeout), is: notes.descriptions)
        try await eventually {
            notes.tokens.map { tokens.identity(of: $0)?.role } == [.write, .read]
                && notes.revoked.allSatisfy { tokens.identity(of: $0) == nil }
        }
        try expect(tokens.identity(of: notes.tokens[0])?.prefixes, is: [Array("shop-".utf8)])
        let id = notes.descriptions[0].id
        try expect(
            tokens.secret(of: id).map { AccessTokens.token(id: id, secret: $0) },
            is: notes.tokens[0])
    }
}
