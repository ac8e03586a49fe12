import KraftMultiRaft
import Logging
import Synchronization
import Testing

private struct Searchable: RecordStateMachine, CachingStateMachine {
    var records = Records<Int>()

    static var appliesOffLoop: Bool { true }
    static func key(of command: String) -> String { command }
    func apply(_ command: String, at context: ApplyContext) -> Bool { true }
    func answer(_ key: String) -> Int? { records[key] }
    func tendCache(file: CacheFile) -> Duration? { nil }
}

private struct CacheWarnings: LogHandler {
    static let names = Mutex([String]())
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.warning

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        guard event.metadata?["reason"]?.description.contains("tendCache") == true,
            let name = event.metadata?["name"]
        else { return }
        Self.names.withLock { $0.append("\(name)") }
    }
}

@Suite(.hangLimit) struct TraitWarningTests {
    @Test func `opening a keyspace or a group warns once that its cache isn't tended`() async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                $0.logger = Logger(label: "test") { _ in CacheWarnings() }
            }
            let keyspace = try await kraft.keyspace("words", .hash(groups: 3)) { Searchable() }
            _ = try await kraft.createGroup("single") { Searchable() }
            #expect(try await keyspace.propose("a"))
            #expect(CacheWarnings.names.withLock { $0 } == ["words", "single"])
        }
    }
}
