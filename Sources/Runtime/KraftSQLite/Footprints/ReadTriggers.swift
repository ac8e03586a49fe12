/// Temporary triggers that note the keys which a statement's text doesn't show.
///
/// An insertion reads its key, even if it is then ignored or fails. And each trigger of the model gets
/// a twin that notes what it reads. SQLite runs temporary triggers first.
struct ReadTriggers {
    /// A function takes at most 127 arguments.
    private static let argumentLimit: Int = 100

    /// What follows each trigger's name.
    private var definitions: [String] = []
    /// What each trigger notes, in terms of the values that it passes to `kraft_note_reads`.
    private(set) var plans: [KeyPlan] = []

    init() {}

    /// Creates the triggers.
    init(for tables: [Table], on connection: Connection) throws {
        for table in tables {
            let call: String = "kraft_note_key(new.\(table.key), \(table.nameLiteral))"
            for event in ["INSERT", "UPDATE OF \(table.key)"] {
                definitions.append(
                    "BEFORE \(event) ON main.\(table.name) BEGIN SELECT \(call); END")
            }
        }
        let triggers: [(String, String)] = try connection.database.rows(
            "SELECT tbl_name, sql FROM sqlite_schema WHERE type = 'trigger' ORDER BY name",
            as: (String, String).self)
        for (table, sql) in triggers { addTwin(of: sql, on: table, in: try connection.catalog()) }
        for (number, definition) in definitions.enumerated() {
            try connection.run(script: "CREATE TEMP TRIGGER \(Self.name(number)) \(definition)")
        }
    }

    private static func name(_ number: Int) -> String {
        "\(Restrictions.keyTriggerPrefix)read_\(number)"
    }

    func drop(on connection: Connection) throws {
        for number in definitions.indices {
            try connection.run(script: "DROP TRIGGER temp.\(Self.name(number))")
        }
    }

    private mutating func addTwin(of sql: String, on table: String, in catalog: Catalog) {
        let text = SQLText(sql)
        let times: [String] = ["BEFORE", "AFTER", "INSTEAD", "INSERT", "UPDATE", "DELETE"]
        // SQLite stores each trigger as CREATE TRIGGER and its name.
        guard let start = text.indices.dropFirst(3).first(where: { times.contains(text[$0]) }),
            let on = text.positions(of: "ON").first
        else { preconditionFailure("a trigger has an event and a table") }
        var found = KeyPlan(notUnderstanding: sql, table: catalog.firstTable(in: sql))
        var values: [SQLNodes] = []
        var filter: String = "1"
        if let (condition, body) = try? Self.conditionAndBody(of: catalog.parse(sql)) {
            let statements: SQLNodes = [.word("SELECT"), .group(condition), .symbol(";")] + body
            let replaced: SQLNodes = Self.replacingRowValues(in: statements, &values) {
                !catalog.mayCollate($0, of: SQLNode.folded(table))
            }
            found = KeyAnalysis.plan(of: replaced, from: sql, in: catalog, isInTrigger: true)
            // A condition that reads tables has a footprint even if it is false.
            let reads: KeyPlan = KeyAnalysis.plan(of: statements.prefix(2), from: sql, in: catalog)
            if reads.patterns.isEmpty, !condition.isEmpty,
                let when = text.positions(of: "WHEN").first,
                let begin = text.positions(of: "BEGIN").first(where: {
                    $0 > when && text[$0 - 1] != "."
                })
            {
                filter = text.part(when + 1..<begin).spelling
            }
        }
        guard !found.patterns.isEmpty else { return }
        // `new` may be an alias in a trigger that isn't understood.
        if !found.isUnderstood { values = [] }
        let arguments: String = (["\(plans.count)"] + values.map(\.sql)).joined(separator: ",")
        plans.append(found)
        definitions.append(
            """
            \(text.part(start..<on).spelling) ON main.\(SQLTokens.quoted(table))
            WHEN kraft_is_recording()
            BEGIN SELECT kraft_note_reads(\(arguments)) WHERE \(filter); END
            """)
    }

    private static func conditionAndBody(of trigger: SQLNodes) throws -> (SQLNodes, SQLNodes) {
        var rest: SQLNodes = trigger.drop { $0 != .word("ON") }.dropFirst()
        _ = try rest.popName()
        while rest.skip("FOR", "EACH", "ROW", "WHEN") {}
        let begin: Int? = rest.indices.first {
            rest[$0] == .word("BEGIN") && rest[..<$0].last != .symbol(".")
        }
        guard let begin else { throw UnknownSQL() }
        return (rest[..<begin], rest[begin...].dropFirst().dropLast())
    }

    /// Makes parameters of `new.column` and `old.column`, and appends those to `values`.
    private static func replacingRowValues(
        in nodes: SQLNodes, _ values: inout [SQLNodes], isExact: (String) -> Bool
    ) -> SQLNodes {
        var (rest, result): (SQLNodes, SQLNodes) = (nodes, [])
        while let node = rest.popFirst() {
            if let inner = node.children {
                result.append(.group(replacingRowValues(in: inner, &values, isExact: isExact)))
            } else if ["NEW", "OLD"].contains(node.name), rest.first == .symbol("."),
                let column = rest.dropFirst().first?.name, isExact(column),
                values.count < argumentLimit
            {
                let value: SQLNodes = [node, rest.removeFirst(), rest.removeFirst()]
                if !values.contains(value) { values.append(value) }
                result.append(.parameter(values.prefix { $0 != value }.count + 1))
            } else {
                result.append(node)
            }
        }
        return result
    }
}
