import KraftSeeds

/// Makes schemas, steps and commands from a seed. Some break a rule of SQLite or of Kraft.
///
/// Each statement treats each key by itself, and its result doesn't depend on the order of the rows.
final class SQLGenerator {
    typealias Column = GeneratedTable.Column

    struct Step {
        enum Kind: CaseIterable {
            case addColumn, backfill, dropColumn, renameColumn, addTable, dropTable, renameTable
            case rebuild, addIndexOrTrigger, wrongKey, replacement
        }

        var kind: Kind
        var sql: String
        /// A step that only some groups can take, and that this step replaces.
        var mistake: String?
        /// The tables afterwards.
        var tables: [GeneratedTable]
    }

    /// Collations and types order these keys differently, and call some of them equal.
    static let keys = ["", "-1", "10", "9", "A", "Z", "a", "a ", "b", "é"]

    private var random: SeededRandom
    private var nameCount = 0
    private(set) var tables: [GeneratedTable] = []

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func below(_ bound: Int) -> Int { random.below(bound) }
    func oneIn(_ count: Int) -> Bool { below(count) == 0 }
    func pick<Value>(_ values: [Value]) -> Value { values[below(values.count)] }
    private func sometimes(_ count: Int, _ text: String) -> String { oneIn(count) ? text : "" }

    // MARK: Schemas

    func schema() -> String {
        var statements = (0..<pick([1, 1, 2, 2, 2, 3])).map { _ in addTable() }
        for _ in 0..<below(4) { statements.append(indexOrTrigger()) }
        return statements.joined(separator: ";\n")
    }

    private func name() -> String {
        nameCount += 1
        return pick(["x", "x", "Y", "a b", "it's", "q\"", "ü", "(,", "--", "?;"]) + "\(nameCount)"
    }

    private func column(isStrict: Bool) -> Column {
        let lax = ["", "NUMERIC", "VARCHAR(9)", "BOOLEAN", "DOUBLE"]
        return Column(
            name: name(),
            type: pick(["INT", "TEXT", "REAL", "BLOB", "ANY"] + (isStrict ? [] : lax)),
            isGenerated: oneIn(7))
    }

    /// A literal, which mostly fits the type.
    private func value(for type: String, oddOneIn count: Int = 8) -> String {
        switch oneIn(count) ? "" : type {
        case "INT", "BOOLEAN": pick(["0", "1", "-7", "9223372036854775807"])
        case "TEXT", "VARCHAR(9)": pick(["''", "'p'", "'P'", "'p '", "'012'"])
        case "REAL", "DOUBLE": pick(["0.1", "2", "-3.0", "1e300"])
        case "BLOB": pick(["x''", "x'00ff'", "x'70'"])
        default: pick(["NULL", "true", "3", "2.0", "1.50", "''", "'012'", "'p'", "x'31'"])
        }
    }

    private func definition(of column: Column, in table: GeneratedTable) -> String {
        let name = column.name.quoted
        let start =
            "\(name) \(column.type)" + sometimes(5, pick([" COLLATE NOCASE", " COLLATE RTRIM"]))
        if column.isGenerated {
            let source = pick(["n"] + table.writable.map(\.name)).quoted
            let formula = column.type == "BLOB" ? "CAST(\(source) AS BLOB)" : "length(\(source))"
            return "\(start) AS (\(formula))" + sometimes(3, " STORED")
        }
        let fallback = " DEFAULT \(value(for: column.type, oddOneIn: 3))"
        let check = pick(["\(name) IS NOT 1", "length(\(name)) < 4", "typeof(\(name)) <> 'real'"])
        return start + (oneIn(3) ? sometimes(8, " NOT NULL") : fallback + sometimes(4, " NOT NULL"))
            + sometimes(6, " CHECK (\(check))")
    }

    private func create(_ table: GeneratedTable, parents: [GeneratedTable]) -> String {
        let key = table.key.name.quoted
        let collation = table.isKeyCollated ? pick([" COLLATE NOCASE", " COLLATE RTRIM"]) : ""
        let exact = key + (table.isKeyCollated && !oneIn(20) ? " COLLATE BINARY" : "")
        var parts = table.columns.map { definition(of: $0, in: table) } + ["n INT NOT NULL"]
        parts.insert(
            "\(key) \(table.key.type)\(collation)" + (oneIn(30) ? "" : " NOT NULL"),
            at: below(parts.count))
        let number = table.isNumbered ? ", n" + sometimes(4, " DESC") : ""
        parts.append(
            "PRIMARY KEY (\(exact)\(sometimes(4, " DESC"))\(number))"
                + sometimes(8, pick([" ON CONFLICT REPLACE", " ON CONFLICT IGNORE"])))
        // A foreign key compares by its parent's collation, so it would join the rows of several keys.
        let parents = parents.filter { !$0.isKeyCollated }
        if !parents.isEmpty, oneIn(2) {
            let parent = pick(parents)
            let actions = [
                "CASCADE", "CASCADE", "RESTRICT", "NO ACTION", "SET NULL", "SET DEFAULT",
            ]
            parts.append(
                "FOREIGN KEY (\(key)\(parent.isNumbered ? ", n" : "")) REFERENCES \(parent.name.quoted) "
                    + "ON DELETE \(pick(actions)) ON UPDATE \(pick(actions))"
                    + sometimes(3, " DEFERRABLE INITIALLY DEFERRED"))
        }
        let options = (table.isStrict ? ["STRICT"] : []) + (oneIn(2) ? ["WITHOUT ROWID"] : [])
        return "CREATE TABLE \(table.name.quoted) (\(parts.joined(separator: ", "))) "
            + options.joined(separator: ", ")
    }

    private func addTable() -> String {
        let isStrict = oneIn(3)
        let type = oneIn(30) ? pick(["INT", "ANY", "VARCHAR(36)"]) : pick(["TEXT", "BLOB"])
        let table = GeneratedTable(
            name: name(), key: Column(name: name(), type: type), isStrict: isStrict,
            columns: (0...below(3)).map { _ in column(isStrict: isStrict) },
            isKeyCollated: oneIn(3), isNumbered: !oneIn(4))
        defer { tables.append(table) }
        return create(table, parents: tables)
    }

    private func indexOrTrigger() -> String {
        let (table, other) = (pick(tables), pick(tables))
        let (target, key) = (table.name.quoted, table.key.name.quoted)
        let column = pick(["n"] + table.columns.map(\.name)).quoted
        if oneIn(2) {
            let term = pick([
                column, "\(column) DESC", "\(column) COLLATE NOCASE", "length(\(column))",
            ])
            let isUnique = oneIn(2)
            let terms =
                isUnique && !oneIn(15)
                ? ["\(key) COLLATE BINARY, \(term)", "\(term), \(key) COLLATE BINARY"]
                : [term, "\(key), \(term)"]
            return
                "CREATE \(isUnique ? "UNIQUE " : "")INDEX \(name().quoted) ON \(target) (\(pick(terms)))"
                + sometimes(3, " WHERE n > 0")
        }
        let body = pick([
            "BEFORE DELETE ON \(target) WHEN old.n = 1 BEGIN SELECT RAISE(ABORT, 'kept')",
            "BEFORE INSERT ON \(target) WHEN new.n = 2 BEGIN SELECT RAISE(IGNORE)",
            "AFTER INSERT ON \(target) BEGIN INSERT OR IGNORE INTO \(other.name.quoted) "
                + "(\(other.key.name.quoted), n) VALUES (new.\(key), new.n + 1)",
            "AFTER UPDATE ON \(target) BEGIN DELETE FROM \(other.name.quoted) "
                + "WHERE \(other.has(key: "old.\(key)")) AND n = 2",
        ])
        return "CREATE TRIGGER \(name().quoted) \(body); END"
    }

    // MARK: Steps

    func step() -> Step {
        let (kind, index) = (pick(Step.Kind.allCases), below(tables.count))
        let key = tables[index].key.name.quoted
        guard let sql = change(kind, at: index) else { return step() }
        let mistake = "\(sql) CHECK (hex(\(key)) \(pick(["<", ">"])) '5')"
        return Step(
            kind: kind, sql: sql, mistake: kind == .replacement ? mistake : nil, tables: tables)
    }

    /// Nil if there is nothing to drop.
    private func change(_ kind: Step.Kind, at index: Int) -> String? {
        let (table, fresh) = (tables[index], name())
        let (target, key) = (table.name.quoted, table.key.name.quoted)
        let (alter, position) = ("ALTER TABLE \(target)", below(table.columns.count))
        switch kind {
        case .addColumn, .backfill:
            let added = column(isStrict: table.isStrict)
            tables[index].columns.append(added)
            let sql = "\(alter) ADD \(definition(of: added, in: table))"
            guard kind == .backfill, !added.isGenerated else { return sql }
            return
                "\(sql); UPDATE \(target) SET \(added.name.quoted) = \(value(for: added.type)) WHERE n = 0"
        case .replacement:
            tables[index].columns.append(Column(name: fresh, type: "INT"))
            return "\(alter) ADD \(fresh.quoted) INT DEFAULT 5"
        case .dropColumn:
            guard !table.columns.isEmpty else { return nil }
            return "\(alter) DROP \(tables[index].columns.remove(at: position).name.quoted)"
        case .renameColumn where table.columns.isEmpty || oneIn(2):
            tables[index].key.name = fresh
            return "\(alter) RENAME \(key) TO \(fresh.quoted)"
        case .renameColumn:
            tables[index].columns[position].name = fresh
            return "\(alter) RENAME \(table.columns[position].name.quoted) TO \(fresh.quoted)"
        case .addTable:
            let (sql, added) = (addTable(), tables[tables.count - 1])
            return sql
                + sometimes(
                    2,
                    "; INSERT INTO \(added.name.quoted) (\(added.key.name.quoted), n) "
                        + "SELECT \(key), n FROM \(target) WHERE n = 0")
        case .dropTable:
            return tables.count > 1 ? "DROP TABLE \(tables.remove(at: index).name.quoted)" : nil
        case .renameTable:
            tables[index].name = fresh
            return "\(alter) RENAME TO \(fresh.quoted)"
        case .rebuild: return rebuild(at: index, through: fresh)
        case .addIndexOrTrigger: return indexOrTrigger()
        case .wrongKey:
            tables.append(
                GeneratedTable(
                    name: fresh, key: Column(name: "id", type: "TEXT"), isStrict: false,
                    columns: [Column(name: "tenant", type: "")]))
            return """
                CREATE TABLE \(fresh.quoted) (tenant, id TEXT, n INT, PRIMARY KEY (id, n)) WITHOUT ROWID;
                INSERT INTO \(fresh.quoted) SELECT \(key), \(key) || typeof(\(key)), n FROM \(target) WHERE n = 1
                """
        }
    }

    private func rebuild(at index: Int, through temporary: String) -> String {
        if oneIn(3) { tables[index].key.type = pick(["TEXT", "BLOB"]) }
        if oneIn(3) { tables[index].isStrict = false }
        for position in tables[index].columns.indices where oneIn(3) {
            tables[index].columns[position].type = column(isStrict: tables[index].isStrict).type
        }
        var copy = tables[index]
        let target = copy.name.quoted
        copy.name = temporary
        let names = ([copy.key] + copy.writable).map(\.name.quoted).joined(separator: ", ")
        return """
            \(create(copy, parents: Array(tables[..<index])));
            INSERT OR ABORT INTO \(temporary.quoted) (n, \(names)) SELECT n, \(names) FROM \(target);
            DROP TABLE \(target); ALTER TABLE \(temporary.quoted) RENAME TO \(target)
            """
    }

    // MARK: Commands

    /// A statement about one key for each table, so that children often find their parents.
    func commands(about key: String, in tables: [GeneratedTable]) -> [String] {
        let blob = "CAST('\(key)' AS BLOB)"
        let (usual, number) = (
            oneIn(5) ? blob : Int(key) != nil && !oneIn(3) ? key : "'\(key)'", pick([0, 0, 1, 2])
        )
        return tables.map { table in
            let literal = table.isStrict && table.key.type == "BLOB" ? blob : usual
            let (target, rows) = (table.name.quoted, table.has(key: literal))
            let columns = table.writable.filter { _ in !oneIn(3) }
            let names = (["n", table.key.name] + columns.map(\.name)).map(\.quoted).joined(
                separator: ", ")
            let values = ([literal] + columns.map { value(for: $0.type) }).joined(separator: ", ")
            switch below(7) {
            case 0:
                return "DELETE FROM \(target) WHERE \(rows)" + sometimes(2, " AND n = \(number)")
            case 1:
                return "UPDATE \(target) SET (\(names)) = (\(below(3)), \(values)) "
                    + "WHERE \(rows) AND n = \(number)"
            default:
                return
                    "\(pick(["INSERT", "REPLACE"])) INTO \(target) (\(names)) VALUES (\(number), \(values))"
            }
        }
    }
}
