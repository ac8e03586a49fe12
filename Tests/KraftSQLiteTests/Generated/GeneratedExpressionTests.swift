import CKraftSQLite
import Foundation
import KraftRouting
import Testing

@testable import KraftSQLite

struct GeneratedExpressionTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private typealias Mismatch = SchemaTrial.Mismatch

    @Test(arguments: [true, false])
    func `no statement on computed values stops a replica`(isFormat8: Bool) throws {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["KRAFT_SCHEMA_FROM"].flatMap { UInt64($0) } ?? 1
        let count = environment["KRAFT_SCHEMA_SEEDS"].flatMap { Int($0) } ?? 30
        var (changeCount, failureCount, knownCount) = (0, 0, 0)
        for seed in (first...).prefix(count) where failureCount < 5 {
            var history: [String] = []
            do { changeCount += try run(seed, isFormat8, noting: &history) } catch {
                if count == 1 { print(history.joined(separator: ";\n")) }
                if isFormat8, try failsByStoredMark(seed, schema: history[0]) {
                    print(
                        "seed \(seed) meets a known limitation, the mark of a stored column: \(error)"
                    )
                    knownCount += 1
                    continue
                }
                failureCount += 1
                Issue.record(
                    """
                    seed \(seed), SQLite \(String(cString: sqlite3_libversion())): \(error)
                    Replay it and print its SQL: KRAFT_SCHEMA_FROM=\(seed) KRAFT_SCHEMA_SEEDS=1 \
                    make test ONLY=GeneratedExpression
                    """)
            }
        }
        #expect(count < 30 || changeCount > 3 * count, "many statements must succeed")
        #expect(knownCount <= 1 + count / 500, "the known limitation must be rare")
    }

    /// Whether an index embeds a `STORED` column in JSON, and the seed passes without that column's mark.
    /// `WrittenValueTests` has this known issue.
    private func failsByStoredMark(_ seed: UInt64, schema script: String) throws -> Bool {
        let tables = try Scripted.$chosen.withValue(schema(script)) {
            try Machine(Scripted()).withStore { try $0.computedTables() }
        }
        let isEmbedded = tables.contains { table in
            !table.indexes.isEmpty && table.jsonInputs.contains { $0 == "G" || $0 == "H" }
        }
        var history: [String] = []
        return isEmbedded && (try? run(seed, true, dropsStoredMarks: true, noting: &history)) != nil
    }

    private func schema(_ script: String) -> Schema {
        Schema(script: script, keyColumns: ["t": "k", "u": "k"])
    }

    private func run(
        _ seed: UInt64, _ isFormat8: Bool, dropsStoredMarks: Bool = false,
        noting history: inout [String]
    ) throws -> Int {
        let generator = ExpressionGenerator(seed: seed)
        history = [
            generator.schema(hasJSONConditions: isFormat8, dropsStoredMarks: dropsStoredMarks)
        ]
        return try Scripted.$chosen.withValue(schema(history[0])) {
            try run(generator, isFormat8, noting: &history)
        }
    }

    /// Gives the same statements to two replicas, of which one is restored again and again. In format 8
    /// they must stay equal. Returns the number of changed rows.
    private func run(
        _ generator: ExpressionGenerator, _ isFormat8: Bool, noting history: inout [String]
    ) throws -> Int {
        let replicas: [Machine] = [Machine(Scripted()), Machine(Scripted())]
        for replica in replicas {
            replica.own(KeyPart(allOf: .key), at: isFormat8 ? .partitions : .footprints)
        }
        var changeCount = 0
        for _ in 0..<30 {
            if generator.below(8) == 0 {
                history.append("-- restore")
                try replicas[1].restore(replicas[0].snapshot().pieces())
            }
            let sql: String = generator.statement()
            history.append(sql)
            let replies: [Int?] = replicas.map { try? $0.execute(["a", sql]) }
            changeCount += replies[0] ?? 0
            let states: [String] = replicas.map { replica in
                let row = "SELECT quote(n) || quote(a) || quote(b) || quote(g) || quote(h)"
                return "\(replica.answer("\(row) FROM t UNION ALL \(row) FROM u ORDER BY 1"))"
            }
            if let failure = replicas.compactMap(\.failure).first { throw failure }
            // SQLite 3.40 may show a whole number of such a column as a fraction until it is stored.
            guard isFormat8, !history[0].contains("REAL AS") else { continue }
            guard replies[0] == replies[1], states[0] == states[1] else {
                throw Mismatch(description: "the replicas differ: \(replies), \(states)")
            }
        }
        for replica in replicas {
            replica.absorb(replica.split(off: KeyPart(only: [Array("a".utf8)])))
            if let failure = replica.failure { throw failure }
        }
        return changeCount
    }
}
