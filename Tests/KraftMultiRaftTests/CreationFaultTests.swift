import KraftMultiRaft
import Testing

/// With `Bool` for its `Kind`, its cache can't be tended.
private struct Searchable<Kind>: RecordStateMachine, CachingStateMachine {
    var records = Records<Int>()

    static var typeName: String { "Searchable" }
    static var appliesOffLoop: Bool { Kind.self == Bool.self }
    static func key(of command: String) -> String { command }
    mutating func apply(_ command: String, at context: ApplyContext) -> Int {
        records[command, default: 0] += 1
        return records[command] ?? 0
    }
    func answer(_ key: String) -> Int? { records[key] }
    func tendCache(file: CacheFile) -> Duration? { nil }
}

@Suite(.hangLimit) struct CreationFaultTests {
    private func expectRefusal(_ words: String, _ open: () async throws -> Void) async {
        let error = await #expect(throws: KraftError.self) { try await open() }
        #expect(error?.code == .configuration && error?.message.contains(words) == true)
    }

    @Test(arguments: [false, true])
    func `a fault refuses new keyspaces and groups, and stored ones open`(isPlaced: Bool)
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            var kraft = try await cluster.start(1) { if isPlaced { $0.placement = .automatic } }
            let sound = try await kraft.keyspace("old", .hash(groups: 1)) { Searchable<Int>() }
            #expect(try await sound.propose("a") == 1)
            _ = try await kraft.createGroup("plain") { Searchable<Int>() }
            await expectRefusal("reserved") {
                _ = try await kraft.keyspace("kraft-x", .hash(groups: 1)) { Searchable<Int>() }
            }
            await cluster.stop(1)

            kraft = try await cluster.start(1) { if isPlaced { $0.placement = .automatic } }
            let stored = try await kraft.keyspace("old", .hash(groups: 1)) { Searchable<Bool>() }
            #expect(try await stored.propose("a") == 2)
            _ = try await kraft.createGroup("plain") { Searchable<Bool>() }
            await expectRefusal("tendCache") {
                _ = try await kraft.keyspace("new", .hash(groups: 1)) { Searchable<Bool>() }
            }
            await expectRefusal("tendCache") {
                _ = try await kraft.createGroup("other") { Searchable<Bool>() }
            }
        }
    }
}
