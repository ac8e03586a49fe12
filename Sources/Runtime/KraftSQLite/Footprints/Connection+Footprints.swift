import CKraftSQLite
import KraftMachines
import KraftRouting

/// Tells the thread's `FootprintRecorder` which keys the model's statements read. If the call has a
/// `PartitionBinding`, it first checks that they are all in the call's scope.
extension Connection {
    /// Returns the value of a parameter. The first is 1.
    typealias Arguments = (Int) -> OperandValue

    private var isInCall: Bool { restrictions.caller == .command || restrictions.caller == .query }
    private var recorder: UnsafeMutablePointer<FootprintRecorder>? {
        isInCall ? FootprintRecorder.current : nil
    }
    private var binding: PartitionBinding? { isInCall ? restrictions.binding : nil }
    private var isRecording: Bool { recorder != nil || binding != nil }

    /// Runs Kraft's own statements in the middle of a command or query.
    func asKraft<Value>(_ body: () throws -> Value) rethrows -> Value {
        let caller: Restrictions.Caller = restrictions.caller
        restrictions.caller = .kraft
        defer { restrictions.caller = caller }
        return try body()
    }

    /// Whether the SQL that runs gets the exact analysis. Only old entries without a partition key don't.
    var isExact: Bool { bindsCommands || restrictions.caller == .query }

    func catalog() throws -> Catalog {
        let isExact: Bool = isExact
        if let known = cachedCatalogs.first(where: { $0.isExact == isExact }) { return known }
        let catalog: Catalog = try asKraft { try Catalog(self, isExact: isExact) }
        cachedCatalogs.append(catalog)
        return catalog
    }

    /// Call this before the statement runs, because a statement that fails has read rows too.
    /// Throws if the call is refused, for this statement or for an earlier one.
    func noteReads(
        of statement: Statement, _ sql: String, _ arguments: [any DatabaseValueConvertible]
    ) throws {
        guard isRecording else { return }
        if statement.hasExactPlan != isExact {
            (statement.keyPlan, statement.hasExactPlan) = (nil, isExact)
        }
        let plan: KeyPlan =
            try statement.keyPlan
            ?? KeyAnalysis.plan(of: sql, parameterCount: arguments.count, in: catalog())
        if statement.keyPlan == nil { statement.keyPlan = plan }
        note(plan) { number in
            guard statement.listParameters.contains(number),
                let list = arguments[number - 1] as? DatabaseList
            else { return .plain(arguments[number - 1].databaseValue) }
            return .list(list.values)
        }
        if let refusal = binding?.refusal { throw DatabaseError(refusal, code: SQLITE_AUTH) }
    }

    /// Defines the functions that `ReadTriggers` call.
    func defineReadFunctions() throws {
        try define("kraft_is_recording") { call, _, _ in
            sqlite3_result_int(call, Connection.of(call).isRecording ? 1 : 0)
        }
        try define("kraft_note_key") { call, count, values in
            guard count == 2, sqlite3_value_type(values?[0]) != SQLITE_NULL else { return }
            let connection: Connection = Connection.of(call)
            let key: UnsafeRawBufferPointer = OperandValue.bytes(of: values?[0])
            if let refusal = connection.binding?.refusal(toWrite: key, table: values?[1]) {
                return sqlite3_result_error(call, refusal, -1)
            }
            connection.recorder?.pointee.note(key)
        }
        try define("kraft_note_reads") { call, count, values in
            let connection: Connection = Connection.of(call)
            guard connection.isRecording, count > 0, let values else { return }
            let number = Int(sqlite3_value_int(values[0]))
            guard connection.readTriggers.plans.indices.contains(number) else { return }
            connection.note(connection.readTriggers.plans[number]) {
                $0 < count ? OperandValue(values[$0]) : .plain(.null)
            }
            if let refusal = connection.binding?.refusal { sqlite3_result_error(call, refusal, -1) }
        }
    }

    private func note(_ plan: KeyPlan, _ arguments: Arguments) {
        if let binding {
            if binding.refusal == nil { note(plan, arguments, boundBy: binding) }
        } else if plan.hasSeveralPatterns, let owned = narrowingKeys {
            note(plan, arguments, narrowedWithin: owned)
        } else {
            for pattern in plan.patterns { visit(pattern, arguments, key: note, range: note) }
        }
    }

    /// Notes nothing outside the scope, so that a refused call waits for no lock there.
    private func note(_ plan: KeyPlan, _ arguments: Arguments, boundBy binding: PartitionBinding) {
        // Most statements name their keys, and need no intersection.
        var isBound: Bool = plan.patterns.allSatisfy(\.namesKeys)
        for pattern in plan.patterns where isBound {
            visit(
                pattern, arguments,
                key: { if binding.scope.contains($0) { note($0) } else { isBound = false } },
                range: { _ in isBound = false })
        }
        guard !isBound else { return }
        let keys: [KeySet] = intersectedKeys(of: plan, arguments)
        guard binding.admit(keys, of: plan) else { return }
        for range in keys.flatMap(\.intervals) { note(range) }
    }

    /// Notes what the first limits name, without the keys that other limits exclude.
    ///
    /// This is for old entries without a partition key. A wide range may count as a scan where a narrower one would be refused.
    /// So an open range stays as it is, and another one shrinks only to keys that the group owns.
    private func note(_ plan: KeyPlan, _ arguments: Arguments, narrowedWithin owned: KeyPart) {
        for (use, keys) in zip(plan.uses, intersectedKeys(of: plan, arguments)) {
            func narrow(_ range: KeyInterval) {
                guard !range.isEmpty else { return }
                let parts: [KeyInterval] = keys.intersection(KeySet([range])).intervals
                let shrinks: Bool = range.end != nil && parts.allSatisfy(owned.hasAllKeys)
                for part in shrinks ? parts : [range] { note(part) }
            }
            for pattern in use.patterns {
                visit(
                    pattern, arguments, key: { if keys.contains(Array($0)) { note($0) } },
                    range: narrow)
            }
        }
    }

    private func note(_ key: UnsafeRawBufferPointer) { recorder?.pointee.note(key) }

    private func note(_ range: KeyInterval) {
        if range.isOneKey {
            range.start.withUnsafeBytes { note($0) }
        } else {
            recorder?.pointee.note(range)
        }
    }
}

extension KeyPart {
    fileprivate func hasAllKeys(of range: KeyInterval) -> Bool {
        guard canLookUpKeys, contains(range.start) else { return false }
        return range.isOneKey
            || placement == .key
                && !borders.contains { $0 != range.start && $0.withUnsafeBytes(range.contains) }
    }
}
