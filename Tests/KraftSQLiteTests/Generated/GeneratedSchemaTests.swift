import CKraftSQLite
import Foundation
import Testing

struct GeneratedSchemaTests {
    private static let usualCount = 300
    private static let reportLimit = 5

    @Test func `a schema or step is refused, or its groups equal one plain database`() throws {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["KRAFT_SCHEMA_FROM"].flatMap { UInt64($0) } ?? 1
        let count = environment["KRAFT_SCHEMA_SEEDS"].flatMap { Int($0) } ?? Self.usualCount
        let version = String(cString: sqlite3_libversion())
        var (reached, failureCount) = ([String: Int](), 0)
        for seed in (first...).prefix(count) {
            let trial = try SchemaTrial(seed: seed)
            do { try trial.run() } catch {
                if count == 1 { print(trial.history.joined(separator: ";\n")) }
                Issue.record(
                    """
                    seed \(seed), SQLite \(version): \(error)
                    Replay it and print its SQL: KRAFT_SCHEMA_FROM=\(seed) KRAFT_SCHEMA_SEEDS=1 \
                    make test ONLY=GeneratedSchema
                    """)
                failureCount += 1
                if failureCount == Self.reportLimit { return }
            }
            for event in trial.reached { reached[event, default: 0] += 1 }
        }
        guard count >= Self.usualCount else { return }
        let summary = reached.map { "\($0) \($1)" }.sorted().joined(separator: ", ")
        print("\(count) schemas with SQLite \(version): \(summary)")
        for event in ["rows", "split", "merge", "restore", "step"] {
            #expect(reached[event, default: 0] > count / 2, "most seeds must reach: \(event)")
        }
        let rare = [
            "refusal by the check", "refusal by a rehearsal", "merge between steps",
            "parted groups",
        ]
        for event in rare + SQLGenerator.Step.Kind.allCases.map({ "\($0)" }) {
            #expect(reached[event, default: 0] > count / 200, "some seeds must reach: \(event)")
        }
    }
}
