import KraftKeyspaces
import KraftTestKit
import Testing

@Suite struct RecordScanTests {
    private struct Entry: Codable, BinaryCodable { var key: String, number: Int }
    private struct OlderEntry: Codable, BinaryCodable, Equatable { var number: Int }

    private struct Entries: RecordStateMachine {
        var records = Records<Entry>()

        static func key(of entry: Entry) -> String { entry.key }
        mutating func apply(_ entry: Entry, at context: ApplyContext) -> Bool {
            records[entry.key] = entry
            return true
        }
        func answer(_ key: String) -> Entry? { records[key] }
    }

    @Test(arguments: zip([false, true], UInt64(1)...2))
    func `each key comes once and in order, through a split and a merge`(
        isHashed: Bool, seed: UInt64
    ) throws {
        try SimulatedCluster.run(seed: seed) { cluster in
            let space = try await cluster.keyspace(
                "e", isHashed ? .hash(groups: 3) : .range(borders: ["k2", "k25"])
            ) { Entries() }
            let keys = (100..<300).map { "k\($0)" }
            for result in await space.onAnyNode.propose(
                (keys + ["a", "z"]).map { Entry(key: $0, number: 0) })
            { _ = try result.get() }
            let border = keys[50...].first { space.onAnyNode.owner(of: $0).string == "e.1" }
            async let moves: Void = {
                try await cluster.split("e.1", at: border)
                try await cluster.merge("e.3", into: "e.2")
            }()
            for limit in [7, 60, 13, 1_000] {
                var (found, next): ([String], [UInt8]?) = ([], nil)
                repeat {
                    let keyspace = cluster.number(in: 0...1) == 0 ? space.onClient : space.onAnyNode
                    let page = try await keyspace.scan(in: .prefix("k"), from: next, limit: limit)
                    #expect(page.records.count <= limit)
                    (found, next) = (found + page.records.map(\.key.description), page.next)
                    await cluster.sleep(for: .milliseconds(30))
                } while next != nil
                #expect(found == keys)
            }
            try await moves
            let range = try await space.onClient.scan(
                in: .range(from: "k199", before: "k201"), from: [0], limit: .max)
            #expect(range.records.map(\.key) == ["k199", "k200"] && range.next == nil)
        }
    }

    @Test func `a group with many of the first keys hides none of them`() throws {
        try SimulatedCluster.run(seed: 1) { cluster in
            let space = try await cluster.keyspace("e", .hash(groups: 4)) { Entries() }.onAnyNode
            let keys = (100..<400).map { "k\($0)" }.filter {
                $0 > "k380" || space.owner(of: $0).string == "e.1"
            }
            for result in await space.propose(keys.map { Entry(key: $0, number: 0) }) {
                _ = try result.get()
            }
            #expect(
                try await space.scan(limit: 40).records.map(\.key.description)
                    == Array(keys.prefix(40)))
        }
    }

    @Test(arguments: UInt64(1)...2) func `a scan has all of a transaction that was seen before it`(
        seed: UInt64
    ) throws {
        try SimulatedCluster.run(seed: seed) { cluster in
            let space = try await cluster.keyspace("e", .range(borders: ["m"])) { Entries() }
            for number in 1...8 {
                async let replies = space.onClient.transaction(
                    ["a", "z"].map { Entry(key: $0, number: number) })
                for _ in 0..<100 {
                    if try await space.onAnyNode.read("a")?.number == number { break }
                }
                let seen = try await space.onAnyNode.read("a")?.number ?? 0
                #expect(
                    try await space.onAnyNode.scan(in: .key("z")).records.first?.value.number ?? 0
                        >= seen)
                _ = try await replies
            }
        }
    }

    @Test func `scans and feeds skip a field that their program doesn't know`() throws {
        try SimulatedCluster.run(seed: 1) { cluster in
            let client = try await cluster.keyspace("e", .hash(groups: 1)) { Entries() }.onClient
            _ = try await client.propose(Entry(key: "a", number: 5))
            #expect(try await client.scan(of: OlderEntry.self).records.first?.value.number == 5)
            #expect(
                try await client.changes(of: OlderEntry.self).first { _ in true }?.events.count == 3
            )
            let wrong = await #expect(throws: KraftError.self) {
                try await client.scan(of: Bool.self)
            }
            #expect(wrong?.code == .badRequest)
        }
    }
}
