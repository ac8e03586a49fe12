import KraftMachines
import KraftRouting

/// Keeps the SQL of one call in its `KeyScope`. SQLite would otherwise answer from
/// whichever rows the group has, and the answer would change with the next split.
///
/// A statement is judged by its text and its arguments before it runs. A written key and a trigger are judged
/// before SQLite looks at their rows. So no refusal depends on the rows of other partitions. The first
/// refusal is final: all later statements throw it, and it replaces whatever the model returns.
final class PartitionBinding {
    private static let quotedLengthLimit: Int = 300

    let scope: KeyScope
    private var partitionKey: PartitionKey { scope.partitionKey }
    private(set) var refusal: String?
    /// The keys besides its own whose rows the command has written. Nil unless they are collected.
    private(set) var furtherWrites: Set<[UInt8]>?

    init(_ scope: KeyScope, collectsWrites: Bool = false) {
        self.scope = scope
        refusal = scope.partitionKey.fault
        furtherWrites = collectsWrites ? [] : nil
    }

    // MARK: Writes

    /// Refuses the call unless the key is in its scope, and returns the call's refusal.
    ///
    /// - Parameter table: One of SQLite's values, with the table's quoted name.
    func refusal(toWrite written: UnsafeRawBufferPointer, table: OpaquePointer?) -> String? {
        guard refusal == nil, !scope.contains(written) else { return refusal }
        let name = String(decoding: OperandValue.bytes(of: table), as: UTF8.self)
        if let partition = scope.partition, !partition.contains(written) {
            refuse(
                "writes \(words(for: Array(written))) in the table \(name): \(Self.remedyForKeys)",
                in: partition)
        } else {
            refusal = scope.refusal(
                of: "writes the key \(KeyAudit.quoted(written)) in the table \(name)",
                reaching: KeyInterval(key: Array(written)))
        }
        return refusal
    }

    func noteWrite(to written: UnsafeRawBufferPointer) {
        if furtherWrites != nil, !scope.key.elementsEqual(written) {
            furtherWrites?.insert(Array(written))
        }
    }

    // MARK: Reads

    /// Refuses the call unless all keys are in its scope, and returns whether they are.
    ///
    /// - Parameter keys: Those of each use of a table.
    func admit(_ keys: [KeySet], of plan: KeyPlan) -> Bool {
        for (use, keys) in zip(plan.uses, keys) {
            guard let foreign = keys.intervals.first(where: { !scope.covers($0) }) else { continue }
            let table: String =
                use.table.map { "the table \(SQLTokens.quoted($0.name))" } ?? "a table"
            let source: String = String(plan.source.prefix(Self.quotedLengthLimit)).debugDescription
            if let partition = scope.partition, !partition.covers(foreign) {
                refuse(
                    "\(fault(using: foreign, of: table, in: plan, partition)). Limit each use of the table with "
                        + "\(spelling(on: use.table?.key ?? "key", in: partition)). The SQL is \(source)",
                    in: partition)
            } else {
                let rows: String =
                    foreign.isOneKey
                    ? "uses the key \(KeyAudit.quoted(foreign.start))"
                    : foreign.end == nil ? "may use any row" : "uses \(foreign.words)"
                refusal =
                    scope.refusal(of: "\(rows) in \(table)", reaching: foreign)
                    + ". The SQL is \(source)"
            }
            return false
        }
        return true
    }

    private func fault(
        using range: KeyInterval, of table: String, in plan: KeyPlan, _ partition: KeyPartition
    ) -> String {
        guard plan.isUnderstood else {
            return
                "uses \(table) in SQL whose keys Kraft can't follow: join with JOIN or LEFT JOIN, "
                + "and put no parentheses around a join"
        }
        if range.isOneKey {
            return "uses \(words(for: range.start)) in \(table): \(Self.remedyForKeys)"
        }
        guard let end = range.end else {
            let hasLike: Bool = SQLTokens.of(plan.source).contains("LIKE")
            return "may use rows of all partitions in \(table)"
                + (hasLike ? " (LIKE ignores case, so it limits nothing)" : "")
        }
        // The range leaves the partition at one of its ends. A zero byte makes the end inclusive.
        let last: [UInt8] = end.last == 0 ? end.dropLast() : end
        let outside: [UInt8] = partition.contains(range.start) ? last : range.start
        return "uses the keys from \(KeyAudit.quoted(range.start)) to \(KeyAudit.quoted(last)) in "
            + "\(table), which reach into the partition \(partitionKey.partition(of: outside))"
    }

    private func spelling(on column: String, in partition: KeyPartition) -> String {
        guard partition.isPrefix, let end = partition.end else {
            return "`\(column) = ?` and the argument \(partition)"
        }
        return "`\(column) = ?`, with `\(column) IN ?` and a DatabaseList, or with "
            + "`\(column) >= ? AND \(column) < ?` and the arguments \(partition) and \(KeyAudit.quoted(end))"
    }

    // MARK: Messages

    private static let remedyForKeys: String =
        "give both keys one partition key, or a command each in a transaction"

    private func words(for foreign: [UInt8]) -> String {
        "the key \(KeyAudit.quoted(foreign)) of the partition \(partitionKey.partition(of: foreign))"
    }

    private func refuse(_ fault: String, in partition: KeyPartition) {
        refusal = "a call in the partition \(partition) \(fault). \(KeyScope.guide)"
    }
}

extension Connection {
    /// Runs the model's code for a call.
    ///
    /// - Throws: `KeyAudit.Violation` if the binding refuses the call, and otherwise what `body` throws.
    func run<Value>(boundBy binding: PartitionBinding?, _ body: () throws -> Value) throws -> Value
    {
        guard let binding else { return try body() }
        restrictions.binding = binding
        let result = Result(catching: body)
        restrictions.binding = nil
        if let refusal = binding.refusal { throw KeyAudit.Violation.refused(refusal) }
        return try result.get()
    }
}
