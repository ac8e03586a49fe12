import KraftEngineTypes
import KraftMachines
import Testing

@testable import KraftDirectory

@Suite struct ReplicaStateTests {
    /// The strings that released nodes send, and one that none of them knows.
    private static let strings: [String] = [
        "running", "stopped", "recovering", "damaged", "unrestored", "halted", "divided", "probe",
        "replicate", "snapshot", "unreachable", "unknown", "later",
    ]

    private func strings(where question: (ReplicaState) -> Bool) -> [String] {
        Self.strings.filter { question(ReplicaState(rawValue: $0)) }
    }

    @Test func `each question is true for the states that it names`() {
        #expect(strings(where: \.helpsToCommit) == ["running", "unrestored", "halted"])
        #expect(strings(where: \.isOutOfService) == ["stopped", "damaged"])
        #expect(strings(where: \.isLostToLeader) == ["damaged", "unreachable"])
        #expect(strings(where: \.receivesEntries) == ["probe", "replicate"])
    }

    @Test func `a report with a later release's state decodes, and keeps its string`() throws {
        let later = ReplicaState(rawValue: "later")
        let group = NodeCondition.Group(
            name: "a", state: later, leader: 1, term: 2, commit: 3, applied: 3, last: 3,
            members: [.init(node: 1, kind: "voter", state: later, match: 3, lag: 0)])
        let bytes = try #require(ByteWriter.bytes(of: Report(groups: [group])))
        #expect(ByteReader.value(Report.self, of: bytes, as: .reply)?.groups == [group])
    }

    private struct Report: Codable, BinaryCodable {
        @PackedGroups var groups: [NodeCondition.Group] = []
    }
}
