import ArgumentParser
import Foundation
import KraftBodies
import KraftCache
import KraftHTTPClient
import KraftHarness
import KraftKeyValueService
import KraftMultiRaft
import KraftServer
import Testing

@testable import kraft_node

private struct Votes: RecordStateMachine {
    struct Vote: Codable, BinaryCodable { var name: String, count: Int }
    var records = Records<Int>()

    static func key(of vote: Vote) -> String { vote.name }
    mutating func apply(_ vote: Vote, at context: ApplyContext) -> Int {
        records[vote.name, default: 0] += vote.count
        return records[vote.name, default: 0]
    }
    func answer(_ name: String) -> Int? { records[name] }
}

private struct Poll: KraftService {
    struct Oops: Error {}

    let keyspaces = ["votes", "archive"]

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft = server.kraft
        let votes = try await kraft.keyspace("votes", .range(borders: ["m"]), voters: [1]) {
            Votes()
        }
        _ = try await kraft.keyspace("archive", .range(borders: []), voters: [1]) { Votes() }
        return [
            HTTPRoute("POST", "/votes", needs: .write) { request in
                .json(try JSON(encoding: await votes.propose(request.decode(Votes.Vote.self))))
            },
            HTTPRoute("GET", "/votes/{name}", needs: .read) { request in
                guard let count = try await votes.read(request.text(at: 0)) else {
                    throw HTTPFault.notFound("no votes")
                }
                return .json(.integer(Int64(count)))
            },
            HTTPRoute("GET", "/echo/{word}", needs: .nothing) { request in
                guard let word = request.withPlainPart({ Array($0) }) else { return false }
                request.answer(body: word) { $0.add("Content-Type", "text/plain") }
                return true
            } answer: { _ in
                throw Oops()
            },
        ]
    }
}

/// A program of a user: two nodes in this process, of which the first has all groups.
@Suite(.hangLimit) struct OwnServerTests {
    private func send(
        _ method: HTTPMethod, _ url: String, _ body: String? = nil
    ) async throws -> String {
        let answer = try await HTTPClient.shared.send(
            HTTPClientRequest(method, url, body: body.map { .bytes(Array($0.utf8)) } ?? .none),
            timeout: HangLimit.step)
        return "\(answer.status) \(String(decoding: answer.body, as: UTF8.self))"
    }

    private func command(_ line: String) async throws {
        let parsed = try KraftNode.parseAsRoot(line.split(separator: " ").map(String.init))
        var command = try #require(parsed as? any AsyncParsableCommand)
        try await command.run()
    }

    /// Calls `body` with the node and the URL of its server, once that is ready.
    private func withNode(
        _ node: NodeID, in folder: String, join: String? = nil,
        _ body: (KraftMultiRaft, String) async throws -> Void
    ) async throws {
        var configuration = KraftConfiguration(
            node: node, dataDirectory: "\(folder)/\(node)",
            listen: "127.0.0.1:\(FreePorts.find(1)[0])")
        configuration.join = join.map { [$0] } ?? []
        configuration.logger.logLevel = .error
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        let (addresses, listening) = AsyncStream<String>.makeStream()
        let serving = Task {
            defer { listening.finish() }
            try await KraftServer(kraft, http: "127.0.0.1:0", services: [Poll()]).run {
                listening.yield($0)
            }
        }
        do {
            let url = "http://" + (try #require(await addresses.first { _ in true }))
            while try await !send(.get, url + "/readyz").hasPrefix("200") {
                try await Task.sleep(for: .milliseconds(20))
            }
            try await body(kraft, url)
        } catch {
            Issue.record(error)
        }
        // The server ends with its node.
        await kraft.shutdown()
        try await serving.value
    }

    @Test func `a service has its routes, and the command line works on its keyspaces`()
        async throws
    {
        let folder = FileManager.default.temporaryDirectory.path + "/kraft-server-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try await withNode(1, in: folder) { first, _ in
            try await withNode(2, in: folder, join: first.boundAddress) { _, url in
                try await routes(url)
                try await commandLine(url, first, folder)
            }
        }
    }

    @Test(.needsLua)
    func `a program's cache is served over HTTP and Redis`() async throws {
        let folder = FileManager.default.temporaryDirectory.path + "/kraft-cache-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: folder) }
        var configuration = KraftConfiguration(
            node: 1, dataDirectory: folder, listen: "127.0.0.1:0")
        configuration.logger.logLevel = .error
        let kraft = try KraftMultiRaft(configuration)
        try await kraft.start()
        let (other, pages) = (try await kraft.cache("other"), try await kraft.cache("pages"))
        let service = KeyValueService(pages, redis: "127.0.0.1:0")
        let (addresses, listening) = AsyncStream<String>.makeStream()
        let serving = Task {
            defer { listening.finish() }
            try await KraftServer(kraft, http: "127.0.0.1:0", services: [service]).run {
                listening.yield($0)
            }
        }
        do {
            let url = "http://" + (try #require(await addresses.first { _ in true }))
            try await pages.put("visits", 41)
            try await other.put("visits", 7)
            let address = try #require(await service.redisAddress())
            let port = try #require(address.split(separator: ":").last.flatMap { UInt16($0) })
            let script = ["EVAL", "return redis.call('GET', KEYS[1])", "1", "visits"]
            let replies = try RedisConnection(port: port).ask([
                ["INCR", "visits"], script, ["DBSIZE"],
            ])
            #expect(replies == [.number(42), .number(42), .number(1)])
            #expect(try await send(.get, url + "/v1/kv/visits") == "200 42")
            #expect(try await send(.put, url + "/v1/kv/title", "Über").hasPrefix("200"))
            #expect(try await send(.post, url + "/v1/sessions").hasPrefix("201"))
            #expect(try await pages.get("title") == "Über")
            #expect(try await other.get("visits") == 7)
        } catch {
            Issue.record(error)
        }
        await kraft.shutdown()
        try await serving.value
    }

    @Test func `the key-value store leaves the groups of other services alone`() throws {
        let names = [
            "kv-0", "kv-0.2", "votes", "votes.x", "other.1", "votes.1", "archive.2.5",
            "kraft.directory",
        ]
        let owned = try names.filter {
            KeyValueService.owns(try #require(GroupName($0)), beside: [Poll()])
        }
        #expect(owned == Array(names.prefix(5)))
    }

    private func routes(_ url: String) async throws {
        #expect(try await send(.post, url + "/votes", #"{"name":"ada","count":2}"#) == "200 2")
        #expect(try await send(.post, url + "/votes", #"{"name":"t/m","count":3}"#) == "200 3")
        #expect(try await send(.get, url + "/votes/t%2Fm") == "200 3")
        #expect(try await send(.get, url + "/echo/loop") == "200 loop")
        let errors: [(HTTPMethod, String, String?, String, String)] = [
            (.post, "/votes", #"{"name":"ada"}"#, "400", "count: missing"),
            (.get, "/votes/bob", nil, "404", "no votes"), (.put, "/votes", "", "400", "POST"),
            (.get, "/votes/ada?x=1", nil, "400", "x: no such parameter"),
            (.get, "/echo/a%20task", nil, "500", "Oops"),
            (.get, "/v1/kv/a", nil, "404", "no such path"),
            (.get, "/v1/cluster/sharding?keyspace=kv", nil, "404", "keyspace"),
        ]
        for (method, path, body, status, words) in errors {
            let answer = try await send(method, url + path, body)
            #expect(answer.hasPrefix(status) && answer.contains(words), "\(path): \(answer)")
        }
    }

    private func commandLine(_ url: String, _ first: KraftMultiRaft, _ folder: String) async throws
    {
        let client = NodeClient(url: url, timeoutMilliseconds: 30_000)
        let sharding = try await client.sharding(of: "votes")
        #expect(sharding.keyspaces == ["archive", "votes"])
        #expect(sharding.groups.map(\.replicas) == [[1], [1]])
        let group = sharding.groups[1].name
        #expect(try await send(.get, url + "/v1/groups/\(group)").contains(#""keyspace":"votes""#))

        let options = "--url \(url) --timeout 30000"
        try await command("status \(options)")
        try await command("group split \(group) --at s --wait \(options)")
        try await command("member add 2 \(options)")
        try await command("plan list \(options)")
        let groups = await first.status().groups
        #expect(groups.count == 4 && groups.allSatisfy { $0.voters.sorted() == [1, 2] })
        #expect(try await send(.get, url + "/votes/t%2Fm") == "200 3")
        #expect(
            try await send(.get, url + "/metrics").contains(#"kraft_group_term{group="\#(group)"}"#)
        )

        await #expect(throws: NodeExit.usage) {
            try await command("backup --node \(url) --to \(folder)/b")
        }
        try await command("backup --node \(url) --keyspace votes --to \(folder)/b")
        await #expect(throws: NodeExit.usage) {
            try await command("restore --node \(url) --from \(folder)/b")
        }
        let copy = try await first.keyspace("copy", .range(borders: []), voters: [1]) { Votes() }
        try await first.restore(copy, from: folder + "/b")
        #expect(try await copy.read("t/m") == 3)
    }
}
