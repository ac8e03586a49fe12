import CKraftSQLite
import Foundation
import KraftRouting
import Testing

@testable import KraftSQLite

struct GeneratedExpressionTests {
    private typealias Machine = SQLiteMachine<Scripted>
    private typealias Mismatch = SchemaTrial.Mismatch

    @Test(arguments: [true, false])
    func `no statement on computed values stops a replica`(isFormat8: Bool) {
        let environment = ProcessInfo.processInfo.environment
        let first = environment["KRAFT_SCHEMA_FROM"].flatMap { UInt64($0) } ?? 1
        let count = environment["KRAFT_SCHEMA_SEEDS"].flatMap { Int($0) } ?? 30
        var (changeCount, failureCount) = (0, 0)
        for seed in (first...).prefix(count) where failureCount < 5 {
            let generator = ExpressionGenerator(seed: seed)
            var history: [String] = [generator.schema(hasJSONConditions: isFormat8)]
            do {
                try Scripted.$chosen.withValue(
                    Schema(script: history[0], keyColumns: ["t": "k", "u": "k"])
                ) { changeCount += try run(generator, isFormat8, noting: &history) }
            } catch {
                if count == 1 { print(history.joined(separator: ";\n")) }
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
