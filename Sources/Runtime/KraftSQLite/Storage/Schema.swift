import KraftMachines
import Synchronization

/// What a model says about its tables.
struct Schema {
    /// Fingerprints by the texts that they come from, because each group needs the same ones. At the
    /// limit, all are forgotten.
    private static let known: Mutex<[UInt64: (texts: [UInt8], fingerprints: [Int64])]> = Mutex([:])
    private static let knownLimit: Int = 64

    let script: String
    let keyColumns: [String: String]
    var migrations: [SchemaMigration] = []
    /// Whether the model declares a partition key.
    var isPartitioned: Bool = false
    /// Whether it declares that all keys stay in one group.
    var isWholeKeyspace: Bool = false

    /// A hash that is equal for schemas that differ only in comments, spacing and the case of
    /// words. Files and snapshots store it, so that data of another schema is refused.
    var fingerprint: Int64 { fingerprints[0] }

    /// The fingerprint at each step. The first schema is step 0.
    var fingerprints: [Int64] {
        var texts = ByteWriter()
        script.encode(into: &texts)
        for migration in migrations {
            migration.name.encode(into: &texts)
            migration.script.encode(into: &texts)
            migration.replacedName.encode(into: &texts)
        }
        let key: UInt64 = texts.bytes.withUnsafeBytes { StableHash.xxh3($0, seed: 0) }
        if let found = Schema.known.withLock({ $0[key] }), found.texts == texts.bytes {
            return found.fingerprints
        }
        let computed: [Int64] = computeFingerprints()
        Schema.known.withLock { known in
            if known.count >= Schema.knownLimit { known = [:] }
            known[key] = (texts.bytes, computed)
        }
        return computed
    }

    private func computeFingerprints() -> [Int64] {
        var first = StableHash()
        for token in SQLTokens.of(script) where token != ";" { first.combine(token) }
        return migrations.reduce(into: [Int64(bitPattern: first.value)]) { all, migration in
            var hash: StableHash = StableHash(seed: UInt64(bitPattern: all[all.count - 1]))
            hash.combine(migration.name)
            for token in SQLTokens.of(migration.script) where token != ";" { hash.combine(token) }
            if let replaced = migration.replacedName { hash.combine("replaces \(replaced)") }
            all.append(Int64(bitPattern: hash.value))
        }
    }

    var steps: [MigrationStep] {
        zip(migrations, fingerprints.dropFirst()).map {
            MigrationStep(name: $0.name, fingerprint: $1, isReplacement: $0.replacedName != nil)
        }
    }

    /// The index of the migration whose place this one takes; its own index if it replaces none.
    func place(of index: Int) -> Int {
        guard let name = migrations[index].replacedName else { return index }
        return migrations[..<index].firstIndex { $0.name == name }.map(place) ?? index
    }

    /// The indexes of the migrations that lead from the first schema to that of a step.
    func path(to step: Int) -> [Int] {
        var places: [Int?] = Array(repeating: nil, count: step)
        for index in 0..<step { places[place(of: index)] = index }
        return places.compactMap(\.self)
    }

    func create(in connection: Connection) throws {
        try connection.restrictions.check(statement: script)
        let sql = SQLText(script)
        if let end = sql.indices.first(where: { sql[$0] == "AUTOINCREMENT" }) {
            let table: Int = (0..<end).last { sql[$0] == "TABLE" } ?? 0
            let column: Int = (0..<end).last { ["(", ","].contains(sql[$0]) } ?? 0
            let name: String = sql.name(at: column + 1)
            throw DatabaseError(
                """
                AUTOINCREMENT of \(sql.name(at: sql.indexOfTable(from: table + 1))).\(name) gives the \
                same numbers in each group: begin the primary key with the key column, and let the \
                command take max(\(name)) + 1 among the rows of its key
                """)
        }
        connection.restrictions.caller = .schema
        defer { connection.restrictions.caller = .kraft }
        try connection.run(script: script)
    }
}
