import KraftSwarm
import KraftTestKit
import Testing

/// One call of a design: what it reads, and whether it then stores its key and deletes what it has found.
private struct Call: Codable, BinaryCodable {
    enum Read: Codable {
        case key(String)
        case prefix(String)
        case range(String, String)
        case lastOfRange(String, String)
        case three(from: String)
        case filter(prefix: String)
    }

    var key: String
    var reads: [Read] = []
    var stores = false
    var deletes = false

    func find(in records: Records<Int>) -> [String] {
        reads.flatMap { read -> [[UInt8]] in
            switch read {
            case .key(let key): records[key] == nil ? [] : [key.keyBytes]
            case .prefix(let prefix): records[prefix: prefix].map(\.key)
            case .range(let start, let end): records[from: start, before: end].map(\.key)
            case .lastOfRange(let start, let end):
                records[from: start, before: end].suffix(1).map(\.key)
            case .three(let start): records[from: start].prefix(3).map(\.key)
            case .filter(let prefix): records.map(\.key).filter { $0.starts(with: prefix.utf8) }
            }
        }.map { String(decoding: $0, as: UTF8.self) }
    }

    func run(on records: inout Records<Int>) -> Found {
        let found = find(in: records)
        for key in found where deletes { records[key] = nil }
        if stores { records[key] = 1 }
        return Found(keys: found)
    }
}

private struct Found: Codable, BinaryCodable, Equatable { var keys: [String] }

private struct Designed<Keys: DeclaredKeys>: RecordStateMachine {
    static var partitionKey: PartitionKey { Keys.partitionKey }
    var records = Records<Int>()

    static func key(of call: Call) -> String { call.key }
    static func key(of call: Call) -> String? { call.key }
    mutating func apply(_ call: Call, at context: ApplyContext) -> Found { call.run(on: &records) }
    func answer(_ call: Call) -> Found { Found(keys: call.find(in: records)) }
}

private enum ByColon: DeclaredKeys {
    static let partitionKey = PartitionKey.components(1, separator: ":")
}
private enum ByBrace: DeclaredKeys {
    static let partitionKey = PartitionKey.components(1, separator: "}")
}
private enum ByDash: DeclaredKeys {
    static let partitionKey = PartitionKey.components(1, separator: "-")
}
private enum ByDot: DeclaredKeys {
    static let partitionKey = PartitionKey.components(1, separator: ".")
}

/// An ordinary way to name keys. Its functions get an owner, such as a sensor or a user, and a number.
private struct Design: CustomTestStringConvertible {
    let testDescription: String
    let keys: any DeclaredKeys.Type
    /// Whether the calls keep to the leading components that `keys` declares.
    let isKept: Bool
    let key: @Sendable (String, Int) -> String
    let call: @Sendable (String, Int) -> Call

    init(
        _ name: String, _ keys: any DeclaredKeys.Type, isKept: Bool = true,
        key: @escaping @Sendable (String, Int) -> String,
        call: @escaping @Sendable (String, Int) -> Call
    ) {
        testDescription = name
        self.keys = keys
        self.isKept = isKept
        self.key = key
        self.call = call
    }

    static let all: [Design] = [
        Design("a sensor's day", ByTenant.self) {
            "\($0)/\($1 / 3)T\($1)"
        } call: {
            Call(key: "\($0)/\($1 / 3)", reads: [.prefix("\($0)/\($1 / 3)")])
        },
        Design("readings since", ByTenant.self) {
            "\($0)/\($1)"
        } call: {
            Call(key: "\($0)/\($1)", reads: [.three(from: "\($0)/\($1)")])
        },
        Design("the last reading before", ByTenant.self) {
            "\($0)/\($1)"
        } call: {
            Call(key: "\($0)/\($1)", reads: [.lastOfRange("\($0)/", "\($0)/\($1)")])
        },
        Design("overlapping bookings", ByTenant.self) {
            "\($0)/\($1)"
        } call: {
            Call(
                key: "\($0)/\($1):30", reads: [.range("\($0)/\($1 - 1)", "\($0)/\($1 + 2)")],
                stores: true)
        },
        Design("orders below their user", ByColon.self) {
            "user:\($0):orders:\($1)"
        } call: { user, _ in
            Call(key: "user:\(user)", reads: [.prefix("user:\(user):orders:")])
        },
        Design("orders beside their user", ByColon.self, isKept: false) {
            "orders:\($0):\($1)"
        } call: {
            user, _ in
            Call(key: "user:\(user)", reads: [.prefix("orders:\(user):")])
        },
        Design("orders with a tag", ByBrace.self) {
            "{\($0)}:orders:\($1)"
        } call: { user, _ in
            Call(key: "{\(user)}", reads: [.prefix("{\(user)}:orders:")])
        },
        Design("the items of a UUID", ByDash.self) {
            "\($0)-4000/\($1)"
        } call: { id, _ in
            Call(key: "\(id)-4000", reads: [.prefix("\(id)-4000/")])
        },
        Design("the same by a filter", ByDash.self) {
            "\($0)-4000/\($1)"
        } call: { id, _ in
            Call(key: "\(id)-4000", reads: [.filter(prefix: "\(id)-4000/")])
        },
        Design("logging out everywhere", ByTenant.self) {
            "\($0)@example.org/session/\($1)"
        } call: {
            user, _ in
            Call(
                key: "\(user)@example.org/account",
                reads: [.prefix("\(user)@example.org/session/")],
                deletes: true)
        },
        Design("subdomains", ByDot.self) {
            "org.\($0).www\($1)"
        } call: { site, _ in
            Call(key: "org.\(site)", reads: [.prefix("org.\(site).")])
        },
        Design("a path and its parent", ByTenant.self) {
            $1 == 0 ? "/\($0)" : "/\($0)/\($1)"
        } call: {
            Call(key: "/\($0)/new\($1)", reads: [.key("/\($0)")], stores: true)
        },
        Design("the entry before", ByWholeKey.self, isKept: false) {
            "\($0)\($1)"
        } call: {
            Call(key: "\($0)\($1)", reads: [.key("\($0)\($1 - 1)")])
        },
        Design("a word's postings", ByTenant.self, isKept: false) {
            "\($0)/\($1)"
        } call: { word, _ in
            Call(key: word, reads: [.prefix("\(word)/")])
        },
        Design("completing names", ByWholeKey.self, isKept: false) {
            "\($0)\($1)"
        } call: { start, _ in
            Call(key: start, reads: [.prefix(start)])
        },
        Design("a write that clears tmp/", ByTenant.self, isKept: false) {
            "\($0)\($1)"
        } call: {
            Call(key: "\($0)-\($1)", reads: [.prefix("tmp/")], stores: true, deletes: true)
        },
        Design("a default value", ByWholeKey.self, isKept: false) {
            "\($0)\($1)"
        } call: {
            Call(key: "\($0)\($1)", reads: [.key("\($0)\($1)"), .key("default")])
        },
    ]
}

@Suite struct KeyDesignTests {
    private static let owners = ["ada", "ada2", "bob", "eve", "kim", "sam"]
    private static let routings: [KeyspaceRouting] = [
        .range(borders: []), .prefix(["bob"]), .hash(groups: 4),
        .consistentHash(groups: 2, virtualNodes: 8),
    ]

    @Test(.secondTier, arguments: Design.all)
    fileprivate func `a design is right under every router, or refused at its first call`(
        design: Design
    )
        throws
    {
        try SimulatedCluster.run(plan: "1 nodes=1 faults=none") {
            $0.checks.endsWithRestart = false
        } _: {
            for (number, routing) in Self.routings.enumerated() {
                try await Self.check(design, design.keys, as: "keys\(number)", routing, in: $0)
            }
        }
    }

    @Test func `a closure can't read a partition after it has added a command to it`() throws {
        try SimulatedCluster.run(plan: "1 nodes=1 faults=none") { cluster in
            let keyspace = try await cluster.keyspace("keys", .hash(groups: 2)) {
                Designed<ByTenant>()
            }.onClient
            func read(_ key: String) async throws {
                try await keyspace.transaction { transaction in
                    try transaction.add(Call(key: "ada/1", stores: true), to: keyspace)
                    _ = try await transaction.read(Call(key: key), in: keyspace)
                }
            }
            try await read("ada2/1")
            let error = await #expect(throws: KraftError.self) { try await read("ada/2") }
            #expect(error?.message.contains(#"partition "ada/""#) == true)
        }
    }

    private static func check<Keys: DeclaredKeys>(
        _ design: Design, _: Keys.Type, as name: String, _ routing: KeyspaceRouting,
        in cluster: SimulatedCluster
    ) async throws {
        let settings = KeyspaceSettings(isDividing: false)
        let keyspace = try await cluster.keyspace(name, routing, settings: settings) {
            Designed<Keys>()
        }
        .onAnyNode
        var plain = Records<Int>()
        func check(_ call: Call) async throws {
            func send() async throws -> Found {
                try await call.stores || call.deletes ? keyspace.propose(call) : keyspace.read(call)
            }
            guard design.isKept else {
                let error = await #expect(throws: KraftError.self) { try await send() }
                #expect(error?.code == .badRequest && error?.message.contains("partition") == true)
                return
            }
            #expect(try await send() == call.run(on: &plain), "\(call) in \(routing)")
        }

        try await check(design.call("ada", 1))
        let loads = owners.flatMap { owner in
            (0..<8).map { Call(key: design.key(owner, $0), stores: true) }
        }
        for (load, result) in zip(loads, await keyspace.propose(loads)) {
            #expect(try result.get() == load.run(on: &plain))
        }
        // A group that has only one partition has no middle.
        for _ in 0..<2 {
            for claim in keyspace.groups {
                try? await cluster.node(1).cluster.split(claim.group.string).wait()
            }
            _ = try await keyspace.readAll(Call(key: "all"))
        }
        let partitions = Set(loads.map { Keys.partitionKey.partition(of: $0.key.keyBytes) })
        #expect(keyspace.groups.count > 1 || partitions.count == 1)
        for owner in owners {
            for number in [1, 4] { try await check(design.call(owner, number)) }
        }
    }
}
