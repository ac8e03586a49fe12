import Kraft
import Logging
import Synchronization
import Testing

private protocol Repeatable: Sendable { init(repeating: UInt8, count: Int) }
extension [UInt8]: Repeatable {}
extension ArraySlice<UInt8>: Repeatable {}

/// Answers with as many bytes as the key says.
private struct Zeros<Bytes: Repeatable>: RecordStateMachine {
    var records = Records<Int>()

    static func key(of command: Int) -> String { "" }
    func apply(_ command: Int, at context: ApplyContext) -> Bool { true }
    func answer(_ size: String) -> Bytes { Bytes(repeating: 0, count: Int(size) ?? 0) }
}

private enum KeyspaceWarnings {
    static let lines = Mutex([String]())

    static func record(_ event: LogEvent) {
        guard let keyspace = event.metadata?["keyspace"] else { return }
        Self.lines.withLock { $0.append("\(keyspace): \(event.message)") }
    }
}

@Suite(.hangLimit) struct LocalAnswerTests {
    @Test func `one node warns once of reads that would fail without a replica`() async throws {
        try await TestCluster.with(nodes: 1) { cluster in
            let kraft = try await cluster.start(1) {
                $0.logger = .warnings(to: KeyspaceWarnings.record)
            }
            let large = try await kraft.keyspace("large", .hash(groups: 1)) { Zeros<[UInt8]>() }
            for size in [1, 10_000_000, 9_000_000] {
                #expect(try await large.read("\(size)").count == size)
            }
            let plain = try await kraft.keyspace("plain", .hash(groups: 1)) {
                Zeros<ArraySlice<UInt8>>()
            }
            #expect(try await plain.read("1") == [0])
            while KeyspaceWarnings.lines.withLock({ $0.count }) < 2 {
                try await Task.sleep(for: .milliseconds(5))
            }
            let lines = KeyspaceWarnings.lines.withLock { $0 }
            #expect(lines[0].hasPrefix("large") && lines[0].contains("10000004 bytes"))
            #expect(lines[1].contains("ArraySlice<UInt8> isn't BinaryCodable"))
        }
    }
}
