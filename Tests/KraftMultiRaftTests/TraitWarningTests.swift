import KraftMultiRaft
import Logging
import Synchronization
import Testing

private struct Searchable<Kind>: RecordStateMachine, CachingStateMachine {
    var records = Records<Int>()

    static var appliesOffLoop: Bool { true }
    static func key(of command: String) -> String { command }
    func apply(_ command: String, at context: ApplyContext) -> Bool { true }
    func answer(_ key: String) -> Int? { records[key] }
    func tendCache(file: CacheFile) -> Duration? { nil }
}

private enum CacheWarnings {
    static let names = Mutex([String]())

    static func record(_ event: LogEvent) {
        guard event.metadata?["reason"]?.description.contains("tendCache") == true,
            let name = event.metadata?["group"]
        else { return }
        Self.names.withLock { $0.append("\(name)") }
    }
}

@Suite(.hangLimit) struct TraitWarningTests {
    @Test func `a node warns once for each type whose cache isn't tended, however it is opened`()
        async throws
    {
        try await TestCluster.with(nodes: 2) { cluster in
            let kraft = try await cluster.start(1)
            let second = try await cluster.start(2) {
                $0.logger = .warnings(to: CacheWarnings.record)
                $0.machines = MachineProvider { _ in Searchable<Int>() }
            }
            for name in ["a", "b"] {
                _ = try await second.createGroup(name, voters: [2]) { Searchable<Bool>() }
            }
            #expect(CacheWarnings.names.withLock { $0 } == ["a"])

            _ = try await kraft.createGroup("provided", voters: [1]) { Searchable<Int>() }
            _ = try await kraft.beginChange(of: "provided", add: [.init(2, .voter)], remove: [])
            try await eventually("node 2 warns") {
                CacheWarnings.names.withLock { $0 } == ["a", "provided"]
            }
        }
    }
}
