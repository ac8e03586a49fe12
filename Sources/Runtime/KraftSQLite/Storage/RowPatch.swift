import KraftMachines
import KraftRouting

/// What a transaction's commands do to the rows of one key. A lock holds this instead of commands
/// that read other keys, because those keys may have moved or migrated before the commit.
///
/// It is encoded as `TransactionMark`, the number of removed rows (4 bytes), and then the removed and
/// the added rows as blobs. Rows are encoded as in `RowCursor`. A locked key keeps its schema.
struct RowPatch {
    private(set) var removed: [[UInt8]] = []
    private(set) var added: [[UInt8]] = []

    init(from old: [[UInt8]], to new: [[UInt8]]) {
        let kept: Set<[UInt8]> = Set(old).intersection(new)
        removed = old.filter { !kept.contains($0) }
        added = new.filter { !kept.contains($0) }
    }

    init(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        guard reader.skipTransactionMark() else { throw ByteReader.Malformed() }
        for _ in 0..<(try reader.read(UInt32.self)) { removed.append(Array(try reader.readBlob())) }
        while reader.remaining > 0 { added.append(Array(try reader.readBlob())) }
    }

    var bytes: [UInt8] {
        var writer = ByteWriter()
        TransactionMark.write(to: &writer)
        writer.write(UInt32(removed.count))
        for row in removed + added { writer.writeBlob(row) }
        return writer.bytes
    }
}

extension Store {
    /// Makes a patch for each key. They are the same whether they come from the touched rows or from all
    /// rows, so replicas agree however their SQLite was built.
    ///
    /// - Parameter attempt: Runs commands, calls its argument for the result, and rolls them back.
    func patches<Failure>(
        of keys: [[UInt8]],
        by attempt: (() throws -> [[[UInt8]]]) throws -> Result<[[[UInt8]]], Failure>
    ) throws -> Result<[RowPatch], Failure> {
        let touched = TouchedRows(in: modelTables, on: connection)
        defer { touched.stop() }
        if try keys.contains(where: { try waitingStep(of: $0) != nil }) { touched.giveUp() }
        func read() throws -> [[[UInt8]]] { try touched.read(of: keys) ?? keys.map(rows) }
        switch try attempt(read) {
        case .success(let new): return .success(zip(try read(), new).map(RowPatch.init))
        case .failure(let failure): return .failure(failure)
        }
    }

    /// The rows of a key, in an order that doesn't depend on the query plan.
    func rows(of key: [UInt8]) throws -> [[UInt8]] {
        if let step = try waitingStep(of: key) {
            return try withWaitingRows(of: key, at: step) { try $0.rows(of: key) }
        }
        let cursor = RowCursor(connection, modelTables, in: KeyPart(only: [key]))
        var (ordered, unordered): ([[UInt8]], [[UInt8]]) = ([], [])
        while try cursor.advance() {
            let row: [UInt8] = cursor.row.bytes
            let table: Table = try row.withUnsafeBytes {
                try RowCursor.table(of: $0, among: tables)
            }
            if table.hasRowIDs { ordered.append(row) } else { unordered.append(row) }
        }
        return ordered + unordered.sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// See `absorbRows` for the last two parameters.
    func apply(
        _ patch: RowPatch, to key: [UInt8], keepsDuplicates: Bool = false,
        replaced: (String, String) -> Void
    ) throws {
        guard !patch.removed.isEmpty || !patch.added.isEmpty else { return }
        if let step = try waitingStep(of: key) {
            return try withWaitingRows(of: key, at: step) {
                try $0.apply(patch, to: key, keepsDuplicates: keepsDuplicates, replaced: replaced)
            }
        }
        try removingRows {
            for row in patch.removed { try row.withUnsafeBytes(delete) }
            for row in patch.added {
                try row.withUnsafeBytes {
                    try absorb($0, keepsDuplicates: keepsDuplicates, replaced: replaced)
                }
            }
        }
        key.withUnsafeBytes { connection.restrictions.changes.add($0, isDeletion: true) }
    }

    private func delete(_ row: UnsafeRawBufferPointer) throws {
        let table: Table = try RowCursor.table(of: row, among: modelTables)
        // Each column needs a parameter, but only the primary key is compared.
        let sql: String = """
            DELETE FROM \(table.name) WHERE \(table.conditionOnPrimaryKey(among: table.columns)) \
            AND (1 OR ?\(table.columns.count))
            """
        try connection.withStatement(sql, nil) { statement in
            try RowCursor.bind(row, to: statement, on: connection)
            _ = try connection.step(statement)
        }
    }
}
