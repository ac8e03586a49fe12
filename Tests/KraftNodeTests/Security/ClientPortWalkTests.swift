import KraftClient
import KraftKeyValue
import KraftVectorMachine
import Testing

@testable import KraftKeyspaces
@testable import KraftMultiRaft

private struct Copy: Codable, BinaryCodable { var from: String, to: String }

private enum Look: Codable, BinaryCodable {
    case value(key: String, of: String)
    case walk(key: String, prefix: String)
    case count(key: String?)

    var key: String? {
        switch self {
        case .value(let key, _), .walk(let key, _): key
        case .count(let key): key
        }
    }
}

private protocol Layout: Sendable {
    static var partitionKey: PartitionKey { get }
    static var isOffLoop: Bool { get }
}

private enum Undeclared: Layout {
    static let (partitionKey, isOffLoop) = (PartitionKey.undeclared, false)
}
private enum OffLoop: Layout {
    static let (partitionKey, isOffLoop) = (PartitionKey.undeclared, true)
}
private enum Tenants: Layout {
    static let (partitionKey, isOffLoop) = (PartitionKey.components(1, separator: "/"), false)
}

/// Its calls use whichever keys they name.
private struct Copies<Kind: Layout>: RecordStateMachine {
    static var partitionKey: PartitionKey { Kind.partitionKey }
    static var appliesOffLoop: Bool { Kind.isOffLoop }
    var records = Records<Int>()

    static func key(of copy: Copy) -> String { copy.from }
    static func key(of look: Look) -> String? { look.key }
    mutating func apply(_ copy: Copy, at context: ApplyContext) -> Int {
        let value = (records[copy.from] ?? 0) + 1
        records[copy.to] = value
        return value
    }
    func answer(_ look: Look) -> Int {
        switch look {
        case .value(_, let key): records[key] ?? 0
        case .walk(_, let prefix): records[prefix: prefix].reduce(0) { $0 + $1.value }
        case .count: records.count
        }
    }
}

/// Each call of the client port, with a token for one prefix.
@Suite(.hangLimit) struct ClientPortWalkTests {
    private typealias Row = (name: String, isAllowed: Bool, call: () async throws -> Any)

    @Test func `a token must cover all that a call can see or change`() async throws {
        try await SecuredNode.with { node in
            try await walk(Undeclared.self, "undeclared", node)
            try await walk(OffLoop.self, "off-loop", node)
            try await walk(Tenants.self, "tenants", node)
            try await walkRequests(node)
            try await walkDatabases(node)
        }
    }

    private func client(_ node: SecuredNode, _ prefix: String) async throws -> KraftClient {
        try KraftClient(
            seeds: [node.kraft.clientAddress ?? ""], tls: node.tls,
            token: try await node.token(.write, [prefix]), requestTimeout: .seconds(30))
    }

    private func check(_ rows: [Row], in keyspace: String) async {
        for row in rows {
            do {
                _ = try await row.call()
                #expect(row.isAllowed, "\(keyspace): \(row.name)")
            } catch {
                #expect(
                    !row.isAllowed && (error as? KraftError)?.code == .forbidden,
                    "\(keyspace): \(row.name): \(error)")
            }
        }
    }

    private func walk<Kind: Layout>(_: Kind.Type, _ name: String, _ node: SecuredNode) async throws
    {
        let local = try await node.kraft.keyspace(name, .range(borders: ["x"])) { Copies<Kind>() }
        _ = try await local.propose(Copy(from: "out/a", to: "out/a"))
        let (client, narrowClient) = (try await client(node, "in/"), try await client(node, "in/a"))
        let keys = try await client.keyspace(name, of: Copies<Kind>.self)
        let narrow = try await narrowClient.keyspace(name, of: Copies<Kind>.self)
        let isDeclared = Kind.partitionKey.isDeclared

        var rows: [Row] = []
        for (tenant, isOwn) in [("in/", true), ("out/", false)] {
            let key = tenant + "a"
            let (copy, look) = (Copy(from: key, to: key), Look.value(key: key, of: key))
            let walk = Look.walk(key: "in/a", prefix: tenant)
            // The group itself refuses a call that leaves its scope, unless the token has forbidden it before.
            if isOwn == isDeclared {
                let write = Copy(from: "in/b", to: key)
                rows.append(("write \(key)", isOwn, { try await keys.propose(write) }))
            }
            if !isOwn || isDeclared {
                let other = Look.value(key: "in/b", of: key)
                rows.append(("look at \(key)", isOwn, { try await keys.read(other) }))
                rows.append(("walk \(tenant)", isOwn, { try await keys.read(walk) }))
            }
            rows += [
                ("propose \(key)", isOwn, { try await keys.propose(copy) }),
                ("transaction \(key)", isOwn, { try await keys.transaction([copy]) }),
                ("read \(key)", isOwn, { try await keys.read(look) }),
                ("readAll \(tenant)", isOwn && !isDeclared, { try await keys.readAll(walk) }),
                ("scan \(key)", isOwn, { try await keys.scan(of: Int.self, in: .prefix(tenant)) }),
                (
                    "closure \(key)", isOwn,
                    {
                        try await client.transaction {
                            _ = try await $0.read(isOwn && !isDeclared ? look : walk, in: keys)
                            _ = try $0.add(Copy(from: "in/a", to: "in/a"), to: keys)
                            return true
                        }
                    }
                ),
            ]
        }
        // This token covers the calls' key, but not its partition.
        let own = Copy(from: "in/a", to: "in/a")
        rows += [
            ("narrow propose", !isDeclared, { try await narrow.propose(own) }),
            ("narrow transaction", !isDeclared, { try await narrow.transaction([own]) }),
            (
                "narrow read", !isDeclared,
                { try await narrow.read(.value(key: "in/a", of: "in/a")) }
            ),
            ("narrow scan", true, { try await narrow.scan(of: Int.self, in: .prefix("in/a")) }),
            ("count", isDeclared, { try await keys.read(.count(key: "in/a")) }),
            ("count in readAll", false, { try await keys.readAll(.count(key: "in/a")) }),
            ("readAll without a key", false, { try await keys.readAll(.count(key: nil)) }),
            ("report", false, { try await keys.report(.value(key: "in/a", of: "in/a")) }),
        ]
        if !isDeclared {
            // A tag may keep keys of different prefixes together.
            _ = try await node.kraft.keyspace(name + "-tags", .hash(groups: 2)) { Copies<Kind>() }
            let tagged = try await client.keyspace(name + "-tags", of: Copies<Kind>.self)
            for (key, isOwn) in [("in/{t}2", true), ("out/{t}", false)] {
                rows += [
                    (
                        "write \(key)", isOwn,
                        { try await tagged.propose(Copy(from: "in/{t}", to: key)) }
                    ),
                    (
                        "look at \(key)", isOwn,
                        { try await tagged.read(.value(key: "in/{t}", of: key)) }
                    ),
                ]
            }
        }
        await check(rows, in: name)
        #expect(try await local.read(.value(key: "out/a", of: "out/a")) == 1)
        // A rehearsal has no effect.
        #expect(try await keys.propose(Copy(from: "in/c", to: "in/c")) == 1)
    }

    // MARK: Kinds of requests

    private enum Rule { case nobody, anyToken, coveringToken, unlimitedToken }

    /// The switches have no `default`, so a new kind of request doesn't compile until it has a rule
    /// here, and an example in `works`.
    private func rule(of work: KeyspaceRequest.Work) -> Rule {
        switch work {
        case .claims, .track, .open, .division, .clientAddress, .nodes: .anyToken
        case .propose, .changes: .coveringToken
        case .read(_, let freshness, _):
            switch freshness {
            case .linearizable, .lease, .local, .bounded, .leader, .ignoringLocks: .coveringToken
            case .report: .unlimitedToken
            }
        case .transact(let bytes, _, _, _):
            switch bytes.withUnsafeBytes({ TransactionCommand($0) }) {
            case .atomic?, .prepare?, .enlist?, .decide?, .conclude?, .refuse?, .finish?:
                .coveringToken
            case .settle?: .anyToken
            case .seal?: .nobody
            case nil: .unlimitedToken
            }
        case .backup, .cluster, .openFor, .touch, .close, .begin, .hasBegun, .makeRoom, .migrations:
            .nobody
        }
    }

    private func works(on name: String) throws -> [KeyspaceRequest.Work] {
        let key = try #require(KeyBytes(name))
        let command = try #require(ByteWriter.bytes(of: Copy(from: name, to: name)))
        let query = try #require(ByteWriter.bytes(of: Look.count(key: name)))
        let poll = ChangePoll(id: 1, request: .cancel, interval: KeyInterval(prefix: key.bytes))
        let head = TransactionHead(id: .init(process: 1, number: 1), primary: key, deadline: .never)
        var share = Transaction()
        share.add(command, on: key)
        let steps: [TransactionCommand] = [
            .atomic(share), .prepare(head, share), .enlist(head, [key]),
            .decide(head, others: [], share), .conclude(head, locked: [key], .aborted),
            .refuse(head), .finish(head.id, isCommitted: true, [key]),
            .settle([head.id], isOver: true), .seal,
        ]
        let freshnesses: [KeyspaceRequest.Freshness] = [
            .linearizable, .lease, .local, .bounded(milliseconds: 1), .leader, .ignoringLocks,
            .report(.check),
        ]
        var works: [KeyspaceRequest.Work] = [
            .claims, .track, .open(session: 1), .division, .clientAddress, .nodes, .backup([]),
            .cluster([]), .openFor(session: 1, ttlMilliseconds: 1), .touch(sessions: [1]),
            .close(session: 1), .begin, .hasBegun, .makeRoom, .migrations,
            .propose(command: command, session: 0, sequence: 0, epoch: 1),
            .changes(poll: try #require(ByteWriter.bytes(of: poll)), epoch: 1),
            .transact(command: [0], session: 0, sequence: 0, epoch: 1),
        ]
        works += freshnesses.map { .read(query: query, freshness: $0, epoch: 1) }
        works += steps.map {
            .transact(command: ByteWriter.bytes(of: $0) ?? [], session: 0, sequence: 0, epoch: 1)
        }
        return works
    }

    private func walkRequests(_ node: SecuredNode) async throws {
        _ = try await node.kraft.keyspace("catalog", .hash(groups: 1)) { Catalog() }
        func refusal(
            of work: KeyspaceRequest.Work, in keyspace: String = "tenants", prefix: String?
        ) throws -> KraftError.Code? {
            let table = try #require(node.kraft.keyspaces.table(named: keyspace))
            let request = KeyspaceRequest(table.route([1]).route.group, work, timeout: .seconds(1))
            let identity = AccessIdentity(
                name: "a", role: .write, prefixes: prefix.map { [Array($0.utf8)] })
            do {
                try node.kraft.keyspaces.admit(request, from: identity, AccessGate { _ in nil })
            } catch { return error.code }
            return nil
        }
        for work in try works(on: "in/a") {
            let expected: [KraftError.Code?] =
                switch rule(of: work) {
                case .nobody: [.badRequest, .badRequest, .badRequest]
                case .anyToken: [nil, nil, nil]
                case .coveringToken: [nil, nil, .forbidden]
                case .unlimitedToken: [nil, .forbidden, .forbidden]
                }
            let found = try [nil, "in/", "out/"].map { try refusal(of: work, prefix: $0) }
            #expect(found == expected, "\(work)")
            // The keys of vectors don't begin with their collections' names.
            guard rule(of: work) == .coveringToken else { continue }
            #expect(try refusal(of: work, in: "catalog", prefix: "in/") == .forbidden, "\(work)")
        }
    }

    // MARK: Redis' databases

    private func walkDatabases(_ node: SecuredNode) async throws {
        for number in 1..<KeyDatabase.count {
            #expect(KeyDatabase.prefix(of: number).starts(with: AccessRequest.databasePrefix))
        }
        _ = await node.redis(["SELECT 1", "SET hush 1"], as: try node.files.adminToken)
        for (prefix, isAllowed) in [("k", false), ("kraft.", false), ("kraft.db1:", true)] {
            let token = try await node.token(.write, [prefix])
            for line in [
                "GET /v1/kv/kraft.db1:hush", "GET /v1/kv?prefix=\(prefix)",
                "GET /v1/changes?key=kraft.db1:hush", #"POST /v1/changes {"prefix":"\#(prefix)"}"#,
                #"POST /v1/txn {"writes":[{"delete":{"key":"kraft.db1:other"}}]}"#,
            ] {
                let status = try await node.send(line, as: token).status
                #expect((status != 403) == isAllowed, "\(line) with \(prefix): \(status)")
            }
            let answers = await node.redis(["SELECT 1", "GET hush", "KEYS *"], as: token)
            try #require(answers.count == 3)
            #expect(answers[1].contains("NOPERM") != isAllowed, "\(prefix)")
            #expect(answers[2].contains("hush") == isAllowed, "\(prefix)")
        }
        let token = try await node.token(.write, ["k"])
        for line in ["PUT /v1/kv/key 1", "GET /v1/kv?prefix=ke", "GET /v1/locks?prefix=k"] {
            #expect(try await node.send(line, as: token).status == 200, "\(line)")
        }
    }
}
