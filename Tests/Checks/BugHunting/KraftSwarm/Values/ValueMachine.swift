import KraftControl
import KraftTestKit

/// Stores any `DrawnRecord`. An update replies with the number that it has found.
struct ValueMachine<Record: DrawnRecord>: RecordStateMachine {
    static var typeName: String { "Values" }
    static var migrations: [Migration] { Record.migrations }
    var records = Records<Record>()
    var mistake: ValueWrite.Mistake?

    static func key(of write: ValueWrite) -> String { write.key }

    mutating func apply(_ write: ValueWrite, at context: ApplyContext) -> Int {
        guard let operation = write.operation(with: mistake) else { return 0 }
        let record: Record? = write.isBlind ? nil : records[write.key]
        let earlier: RecordContent? = record?.content
        let later: RecordContent? = operation.applied(to: earlier)
        if let object = record?.object, let later {
            object.content = later
        } else {
            records[write.key] = later.map(Record.init(content:))
        }
        return earlier?.number ?? 0
    }

    func answer(_ key: String) -> RecordContent? { records[key]?.content }
}

/// What the program with this type of record does with its keyspace.
extension DrawnRecord {
    static func definition(_ name: String, borders: [String], mistake: ValueWrite.Mistake? = nil)
        throws(KraftError) -> KeyspaceDefinition
    {
        try KeyspaceDefinition(name, .range(borders: borders)) {
            ValueMachine<Self>(mistake: mistake)
        }
    }

    /// Several writes make a transaction.
    static func send(_ writes: [ValueWrite], to keyspace: LoopKeyspace, timeout: Duration)
        async throws(KraftError) -> [Int]
    {
        let values = Keyspace<ValueMachine<Self>>(keyspace.table, keyspace.caller)
        guard writes.count > 1 else {
            return [try await values.propose(writes[0], timeout: timeout)]
        }
        return try await values.transaction(writes, timeout: timeout)
    }

    static func read(_ key: String, in keyspace: LoopKeyspace) async throws(KraftError)
        -> RecordContent?
    {
        try await Keyspace<ValueMachine<Self>>(keyspace.table, keyspace.caller).read(
            key, timeout: .seconds(10))
    }

    static func restore(_ backup: MemoryBackup, into nodes: SimulatedBackupNodes)
        async throws(KraftError)
    {
        let contents = try backup.contents { TransactionalMachine(ValueMachine<Self>()) }
        try await ClusterRestore(contents, into: nodes, timeout: .seconds(5)).run()
    }

    static func hasMigrated(_ machine: AnyMachine?) -> Bool {
        machine?.value(as: TransactionalMachine<ValueMachine<Self>>.self)?.migrationState.step == 1
    }

    /// The part of the content that this type stores.
    static func kept(_ content: RecordContent?) -> RecordContent? {
        content.map { Self(content: $0).content }
    }
}
