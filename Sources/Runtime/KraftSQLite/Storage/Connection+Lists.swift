import CKraftSQLite

/// Gives SQLite the values of a `DatabaseList`. A parameter for each value would need another statement for
/// each length, and JSON can't hold blobs. So `IN ?` becomes a subquery that fetches the values one by one,
/// and its parameter gets the list's index in `lists`.
extension Connection {
    /// The only functions of Kraft that a model's statement may call.
    static let listFunctions: [String] = ["kraft_list_count", "kraft_list_value"]

    static func hasList(_ arguments: [any DatabaseValueConvertible]?) -> Bool {
        arguments?.contains { $0.databaseValue == .null && $0 is DatabaseList } == true
    }

    /// Prepares a statement in which each `IN ?` takes a list.
    func prepare(withLists sql: String) throws -> Statement {
        let expanded: String = Self.expandingLists(in: sql)
        let statement: Statement = try prepare(sql, as: expanded)
        guard expanded.utf8.count > sql.utf8.count else { return statement }
        let count = Int(sqlite3_bind_parameter_count(statement.handle))
        guard let nodes = try? SQLNodeParser.parse(sql, parameterCount: count) else {
            throw DatabaseError(
                "a statement with a list is nested too deeply, or has a `#`: \(sql)")
        }
        let (lists, others): (Set<Int>, Set<Int>) = Self.parameters(in: nodes)
        guard lists.isDisjoint(with: others) else { throw Self.misuseOfList(in: sql) }
        statement.listParameters = lists.sorted()
        return statement
    }

    /// The value to bind for an argument that may be a list, or that must be one.
    func value(
        ofPossibleList argument: any DatabaseValueConvertible, isAfterIn: Bool, _ sql: String
    )
        throws -> DatabaseValue
    {
        let list = argument as? DatabaseList
        guard isAfterIn == (list != nil) else { throw Self.misuseOfList(in: sql) }
        guard let values = list?.values else { return argument.databaseValue }
        guard values.count <= DatabaseList.countLimit else {
            throw DatabaseError(
                "a list has \(values.count) values, and at most \(DatabaseList.countLimit) are allowed: \(sql)",
                code: SQLITE_TOOBIG)
        }
        lists.append(values)
        return .integer(Int64(lists.count - 1))
    }

    func defineListFunctions() throws {
        try define("kraft_list_count") { call, count, values in
            let list: [DatabaseValue] = count == 1 ? Connection.of(call).list(at: values?[0]) : []
            sqlite3_result_int64(call, Int64(list.count))
        }
        try define("kraft_list_value") { call, count, values in
            guard count == 2 else { return }
            let list: [DatabaseValue] = Connection.of(call).list(at: values?[0])
            let index = Int(sqlite3_value_int(values?[1]))
            if list.indices.contains(index) { Statement.return(list[index], from: call) }
        }
    }

    private func list(at value: OpaquePointer?) -> [DatabaseValue] {
        let index = Int(sqlite3_value_int(value))
        return lists.indices.contains(index) ? lists[index] : []
    }

    private static func misuseOfList(in sql: String) -> DatabaseError {
        DatabaseError(
            "a DatabaseList must be the argument of `IN ?`, without parentheses, and `IN ?` takes "
                + "nothing else: \(sql)")
    }

    /// The numbers of the parameters that follow `IN`, and of those in other places.
    private static func parameters(in nodes: SQLNodes) -> (lists: Set<Int>, others: Set<Int>) {
        var found: (lists: Set<Int>, others: Set<Int>) = ([], [])
        for (previous, node) in zip([.symbol(",")] + nodes, nodes) {
            if let inner = node.children.map(parameters) {
                found.lists.formUnion(inner.lists)
                found.others.formUnion(inner.others)
            }
            guard let number = node.parameter else { continue }
            if previous == .word("IN") {
                found.lists.insert(number)
            } else {
                found.others.insert(number)
            }
        }
        return found
    }

    /// Each parameter still occurs once, so all keep their numbers.
    private static func expandingLists(in sql: String) -> String {
        var bytes = Array(sql.utf8)
        let tokens: [(text: String, range: Range<Int>)] = SQLTokens.withRanges(of: sql)
        for (previous, token) in zip(tokens, tokens.dropFirst()).reversed()
        where previous.text == "IN" && token.text == "?" {
            let digits: ArraySlice<UInt8> = bytes[token.range.upperBound...].prefix {
                ("0"..."9").contains(Unicode.Scalar($0))
            }
            let subquery: String = """
                (WITH RECURSIVE positions (list, i) AS (\
                SELECT ?\(String(decoding: digits, as: UTF8.self)), 0 UNION ALL \
                SELECT list, i + 1 FROM positions WHERE i < kraft_list_count(list)) \
                SELECT kraft_list_value(list, i) FROM positions WHERE i < kraft_list_count(list))
                """
            bytes.replaceSubrange(token.range.lowerBound..<digits.endIndex, with: subquery.utf8)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
