import CKraftSQLite
import KraftMachines
import KraftRouting

@testable import KraftSQLite

/// Takes the groups of a keyspace and one plain database through the history of a seed, and compares them.
final class SchemaTrial {
    private typealias Machine = SQLiteMachine<Scripted>

    struct Mismatch: Error, CustomStringConvertible { let description: String }

    private struct Group {
        var part: KeyPart
        /// The original, and perhaps a restored copy. Both get the same entries.
        var replicas: [Machine]
    }

    /// What has happened, for the report of a failure.
    private(set) var history: [String] = []
    /// The kinds of events that the seed has reached.
    private(set) var reached: Set<String> = []

    private let generator: SQLGenerator
    private let plain: PlainDatabase
    private var groups: [Group] = []
    private var tables: [GeneratedTable] = []
    private var stepCount = 0

    init(seed: UInt64) throws {
        (generator, plain) = (SQLGenerator(seed: seed), try PlainDatabase())
    }

    func run() throws {
        let script = generator.schema()
        tables = generator.tables
        history.append(script)
        var schema = Schema(
            script: script,
            keyColumns: Dictionary(uniqueKeysWithValues: tables.map { ($0.name, $0.key.name) }))
        var steps = (0..<generator.pick([1, 1, 1, 1, 2, 3])).map { _ in generator.step() }
        while true {
            schema.migrations = steps.enumerated().flatMap { number, step in
                let right = SchemaMigration("step \(number)", sql: step.sql)
                guard let mistake = step.mistake else { return [right] }
                return [
                    SchemaMigration("mistake \(number)", sql: mistake),
                    right.replacing("mistake \(number)"),
                ]
            }
            if (try? Scripted.$chosen.withValue(schema, operation: Machine.checkSchema)) != nil {
                break
            }
            reached.insert("refusal by the check")
            guard steps.popLast() != nil else { return }
        }
        try plain.migrate(script)
        try Scripted.$chosen.withValue(schema) { try exercise(steps) }
    }

    private func exercise(_ steps: [SQLGenerator.Step]) throws {
        let all = KeyPart(allOf: generator.pick([.key, .hash]))
        groups = [Group(part: all, replicas: [Machine(owning: all)])]
        try write(keyCount: 10)
        try move(from: 0, to: nil)
        try compare()
        for step in steps {
            guard try take(step) else { break }
            try write(keyCount: 3)
            try compare()
        }
        try restore()
        try write(keyCount: 4)
        try compare()
        while groups.count > 1 { try move(from: 1, to: 0, isWhole: true) }
        try write(keyCount: 2)
        try compare()
    }

    private func require<Value: Equatable>(_ what: String, _ found: Value, is expected: Value)
        throws
    {
        if found != expected {
            throw Mismatch(description: "\(what): \(found), expected \(expected)")
        }
    }

    // MARK: Events

    private func write(keyCount: Int) throws {
        for _ in 0..<keyCount {
            let key = generator.pick(SQLGenerator.keys)
            let owners = groups.filter { $0.part.contains(key.keyBytes) }.flatMap(\.replicas)
            for sql in generator.commands(about: key, in: tables) {
                history.append(sql)
                let replies = owners.map { machine in Result { try machine.execute([key, sql]) } }
                if let failure = owners.compactMap(\.failure).first { throw failure }
                // Kraft's own triggers let SQLite refuse a wrong type even in a row that it would skip.
                let strict = tables.filter { $0.isStrict && Self.isWrongType(replies[0]) }
                let expected = Result {
                    try plain.execute(sql, checkingTypesFirstIn: strict.map(\.name))
                }
                for found in replies {
                    guard (try? found.get()) == (try? expected.get()) else {
                        throw Mismatch(description: "reply: \(found), expected \(expected)")
                    }
                }
            }
        }
    }

    /// Whether the reply is `SQLITE_CONSTRAINT_DATATYPE`, which Swift doesn't import.
    private static func isWrongType(_ reply: Result<Int, any Error>) -> Bool {
        guard case .failure(let error as DatabaseError) = reply else { return false }
        return error.code == SQLITE_CONSTRAINT | 12 << 8
    }

    /// Moves keys to another group, or to a group of their own.
    private func move(from giver: Int, to receiver: Int?, isWhole: Bool = false) throws {
        var part = groups[giver].part
        if !isWhole {
            let positions = (0...generator.below(3)).map { _ in
                generator.pick(SQLGenerator.keys).keyBytes.withUnsafeBytes(part.position(ofKey:))
            }
            let borders = Set(positions).sorted { $0.lexicographicallyPrecedes($1) }
            part = part.intersection(KeyPart(part.placement, borders: borders)!)
        }
        history.append(
            "-- group \(giver) gives \(part.borders) to group \(receiver ?? groups.count)")
        assign(groups[giver].part.subtracting(part), to: giver)
        var moved = groups[giver].replicas.map { $0.split(off: part) }
        if moved[0].stateSize?.keyCount != 0 { reached.insert(receiver == nil ? "split" : "merge") }
        if let receiver {
            if moved[0].migrationState.step != groups[receiver].replicas[0].migrationState.step {
                reached.insert("merge between steps")
            }
            if moved.count < groups[receiver].replicas.count {
                moved.append(Machine(Scripted()))
                try moved[1].restore(moved[0].snapshot().pieces())
            }
            assign(groups[receiver].part.union(part), to: receiver)
            for (machine, rows) in zip(groups[receiver].replicas, moved) { machine.absorb(rows) }
        } else {
            groups.append(Group(part: part, replicas: moved))
            assign(part, to: groups.count - 1)
        }
        for machine in groups.flatMap(\.replicas) {
            if let failure = machine.failure { throw failure }
            try require("discarded rows", machine.takeFindings().discarded, is: [])
        }
        groups.removeAll { $0.part.isEmpty }
    }

    private func assign(_ part: KeyPart, to index: Int) {
        groups[index].part = part
        for machine in groups[index].replicas { machine.own(part) }
    }

    private func restore() throws {
        let index = generator.below(groups.count)
        history.append("-- group \(index) is restored")
        let original = groups[index].replicas[0]
        let copy = groups[index].replicas.dropFirst().first ?? Machine(owning: groups[index].part)
        try copy.restore(original.snapshot().pieces())
        try require("restored digest", copy.digest(), is: original.digest())
        groups[index].replicas = [original, copy]
        if copy.stateSize?.keyCount != 0 { reached.insert("restore") }
    }

    private func moveOrRestore() throws {
        guard !generator.oneIn(4) else { return try restore() }
        let giver = generator.below(groups.count)
        guard groups.count > 1, !generator.oneIn(5) else { return try move(from: giver, to: nil) }
        try move(from: giver, to: (giver + 1) % groups.count, isWhole: generator.oneIn(3))
    }

    /// Returns false if a rehearsal refuses the step.
    private func take(_ step: SQLGenerator.Step) throws -> Bool {
        if let mistake = step.mistake {
            history.append("-- those groups that can: \(mistake)")
            stepCount += 1
            for machine in groups.flatMap(\.replicas) {
                _ = machine.migrate(to: stepCount, sparing: [])
            }
            if Set(groups.map { $0.replicas[0].migrationState.step }).count > 1 {
                reached.insert("parted groups")
            }
            try moveOrRestore()
        }
        history.append(step.sql)
        stepCount += 1
        for group in groups {
            let outcome = group.replicas[0].rehearse(
                upTo: stepCount, sparing: [], isInKeyspace: true)
            // Stored groups have taken steps with `SchemaFaults`, so those must work too.
            guard let failure = outcome.failure, !failure.contains("' add a fault: ") else {
                continue
            }
            guard step.mistake == nil else { throw Mismatch(description: failure) }
            history.append("-- refused: \(failure)")
            reached.insert("refusal by a rehearsal")
            return false
        }
        try plain.migrate(step.sql)
        tables = step.tables
        let first = generator.pick(groups)
        let locked = SQLGenerator.keys.map(\.keyBytes).filter {
            first.part.contains($0) && generator.oneIn(25)
        }
        history.append("-- the group of \(first.part.borders) migrates first, except for \(locked)")
        try migrate(first, sparing: locked)
        try moveOrRestore()
        for group in groups { try migrate(group, sparing: []) }
        reached.formUnion(["step", "\(step.kind)"])
        return true
    }

    private func migrate(_ group: Group, sparing locked: [[UInt8]]) throws {
        for machine in group.replicas {
            let outcome = machine.migrate(to: stepCount, sparing: locked)
            if let failure = machine.failure { throw failure }
            try require("failure of a rehearsed step", outcome.failure, is: nil)
            try require("step", outcome.step, is: stepCount)
        }
    }

    // MARK: The comparison

    private func compare() throws {
        let scans = tables.map(\.scan)
        let expected = try scans.map { scan in
            try plain.texts(scan).sorted().map { (key: String($0.prefix { $0 != "|" }), text: $0) }
        }
        if expected.joined().count >= 5 { reached.insert("rows") }
        let keys = Set(expected.joined().map(\.key))
        try require("keys that no command wrote", keys.subtracting(SQLGenerator.keys), is: [])
        for (index, group) in groups.enumerated() {
            let (original, owned) = (
                group.replicas[0], keys.filter { group.part.contains($0.keyBytes) }
            )
            let found = try scans.map { try original.answer($0).get() }
            for (rows, all) in zip(found, expected) {
                try require(
                    "rows of group \(index)", rows.sorted(),
                    is: all.filter { owned.contains($0.key) }.map(\.text))
            }
            try require("keys of group \(index)", original.keys(), is: owned.sorted())
            for copy in group.replicas.dropFirst() {
                try require("digest of copy \(index)", copy.digest(), is: original.digest())
                try require(
                    "scans of copy \(index)", scans.map { try copy.answer($0).get() }, is: found)
            }
            if let failure = group.replicas.compactMap(\.failure).first { throw failure }
        }
    }
}
