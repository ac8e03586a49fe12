import KraftRouting

/// All that a keyed group keeps beside the program's machine.
///
/// `TransactionalMachine` is generic, and isn't specialized for the program's machine, so its code is slow.
/// This value isn't generic, and a `KeyStorage` can change it while it also changes the machine.
struct KeyedGroupState: Sendable {
    var admission = KeyAdmission()
    /// The highest time that a step of a transaction has carried. Other commands don't advance it.
    var time = GroupTime.zero
    var program = ProgramState()

    // These aren't replicated.
    /// See `MigratingState`.
    var migrationEntryCount: Int = 0
    var cache = StorageCache()
    /// Set while a storage judges a batch by its footprints, and runs its deadlines itself.
    var isInJudgedBatch: Bool = false
    /// That of the entries which are being applied. The engine keeps it, and tells it with each batch.
    private(set) var level: AuditLevel = .current
    /// The group's keys; nil unless they may include only a part of some partition.
    private(set) var dividingKeys: KeyPart?
    /// What the program declares. It holds for queries and splits at once, and for commands when it is logged.
    let declaration: PartitionKey
    private let firstStage: MigrationStage

    init(of machine: (some StateMachine).Type) {
        firstStage = MigrationStage(of: machine)
        declaration = machine.traits.partitionKey
        admission.partitionKey = declaration
    }

    /// What commands are judged by.
    var partitionKey: PartitionKey { admission.partitionKey }

    /// Whether each command is kept in its `KeyScope`.
    var hasScopes: Bool { level >= .positions || partitionKey.isDeclared }

    /// Takes the rules of the next batch from the log, so that old entries replay as they did.
    @inline(__always)
    mutating func follow(_ ownership: KeyOwnership?) {
        level = ownership?.auditLevel ?? .off
        admission.partitionKey = ownership?.partitionKey ?? .undeclared
        if dividingKeys != nil { dividingKeys = nil }
        if ownership?.dividesPartitions == true { dividingKeys = ownership?.part }
        if level >= .positions { program.dropLinks() }
    }

    /// The rule for a query. Nil keys stand for a query that sees the whole group.
    func rule(owning owned: KeyPart?) -> KeyRule {
        KeyRule(owned: owned, partitionKey: owned == nil ? .undeclared : declaration)
    }

    /// What `ApplyContext.hasMigrated` answers from.
    var stage: MigrationStage {
        var stage: MigrationStage = firstStage
        stage.step = program.step
        return stage
    }

    /// Bounds the deadline in a decision. A coordinator gives an attempt ten seconds. But programs outside the cluster
    /// send steps too, and a faulty one could fill the primary's memory with decisions that are kept for good.
    func latestDeadline(at now: GroupTime) -> GroupTime { max(time, now) + .seconds(60) }

    var lockedKeys: [[UInt8]] { admission.transactions.locks.map(\.key.bytes) }

    /// Lends the admission and the links to an audit while `body` runs, and keeps what the run has linked.
    @inline(__always)
    mutating func whileAuditing<Result>(by audit: KeyAudit?, _ body: () -> Result) -> Result {
        guard let audit else { return body() }
        let isContended: Bool = admission.isContended
        if isContended { audit.admission = admission }
        if program.binding != nil { audit.rule.binding = program.binding }
        if program.partedLinks != nil { audit.rule.partedLinks = program.partedLinks }
        defer {
            if audit.links != nil { program.links = audit.links.take()?.union(program.links) }
            if audit.rule.binding != nil { program.binding = audit.rule.binding.take() }
            if program.partedLinks != nil { audit.rule.partedLinks = nil }
            if isContended { audit.admission = nil }
        }
        return body()
    }

    // MARK: Parts

    /// Takes out what belongs to these keys. Both sides keep the time and the program's state.
    mutating func split(off part: KeyPart) -> KeyedGroupState {
        var other: KeyedGroupState = self
        other.admission = admission.split(off: part)
        return other
    }

    /// Call it after the storage has absorbed the part's keys, and has taken the part's migrations.
    ///
    /// - Parameter valueKind: That of the group's values.
    mutating func absorb(_ part: KeyedGroupState, valueKind: String?) {
        time = max(time, part.time)
        admission.absorb(part.admission)
        if part.program.recordKind != nil { program.recordKind = valueKind }
        if part.program.checksWrites != nil { program.checksWrites = true }
        program.absorbLinks(of: part.program)
    }

    // MARK: Bytes

    private enum Flag {
        static let isSealed: UInt8 = 1
        static let hasProgramState: UInt8 = 2
    }

    private var stored: StoredProgramState { StoredProgramState(program, admission) }

    /// Whether a snapshot needs no header. The time counts too, because attempts that have expired could
    /// otherwise still be committed.
    var isEmpty: Bool {
        time == .zero && admission.transactions.isEmpty && !admission.isSealed && stored.isEmpty
    }

    /// The time, the locks and decisions, a byte with flags unless that is 0, and the `StoredProgramState`
    /// unless that is empty.
    var header: [UInt8] {
        var writer = ByteWriter()
        writer.write(time.milliseconds)
        admission.transactions.encode(into: &writer)
        let stored: StoredProgramState = stored
        let flags: UInt8 =
            (admission.isSealed ? Flag.isSealed : 0) | (stored.isEmpty ? 0 : Flag.hasProgramState)
        if flags != 0 { writer.write(flags) }
        if !stored.isEmpty { stored.encode(into: &writer) }
        return writer.bytes
    }

    /// Replaces the state with that in a `header`. Throws if this program can't go on from it.
    ///
    /// - Parameter header: Nil for an empty state.
    /// - Parameter valueKind: Gives the `ValueKind` that this program has at a step.
    mutating func restore<Machine: StateMachine>(
        _ header: [UInt8]?, of machine: Machine.Type, valueKind: (Int) -> String?
    ) throws {
        admission = KeyAdmission(partitionKey: partitionKey)
        time = .zero
        program = ProgramState()
        migrationEntryCount = 0
        try header?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            time = GroupTime(milliseconds: try reader.read())
            admission.transactions = try TransactionTable(from: &reader)
            let flags: UInt8 = reader.remaining > 0 ? try reader.read() : 0
            admission.isSealed = flags & Flag.isSealed != 0
            if flags & Flag.hasProgramState != 0 {
                let stored = try StoredProgramState(from: &reader)
                program = try ProgramState(stored, of: machine)
                stored.restore(&admission)
            }
            guard reader.remaining == 0, flags <= Flag.isSealed | Flag.hasProgramState,
                admission.isValid
            else { throw ByteReader.Malformed() }
        }
        guard let stored = program.recordKind, let kind = valueKind(program.step), stored != kind
        else { return }
        throw ByteReader.Malformed(
            because: "the records of \(Machine.typeName) are stored as \(stored), and this program "
                + "reads them as \(kind): keep the type, or convert them with a Migration")
    }

    /// Reads only the locks and decisions of a `header`.
    static func transactions(inHeader header: [UInt8]?) throws -> TransactionTable {
        try header?.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            _ = try reader.read(UInt64.self)
            return try TransactionTable(from: &reader)
        } ?? TransactionTable()
    }
}
