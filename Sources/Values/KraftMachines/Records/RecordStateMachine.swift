import KraftRouting

/// A state machine whose whole state is one `Records` value. You write the keys of commands,
/// `apply` and `answer`. Snapshots, the digest, the size, splits, merges and transactions come from
/// the records.
///
/// A command or query uses its own key, or all keys of its partition if the machine declares a
/// `PartitionKey`. It waits for the locks on the keys that it uses: see docs/guides/choosing-keys.md. `apply` may
/// throw, which undoes the command. The machine must be a struct. Its other properties must be
/// constants, because they are neither stored nor sent to other nodes.
///
/// ```swift
/// struct Accounts: RecordStateMachine {
///     struct Deposit: Codable, BinaryCodable { var account: String, amount: Int }
///     var records = Records<Int>()
///
///     static func key(of deposit: Deposit) -> String { deposit.account }
///     mutating func apply(_ deposit: Deposit, at context: ApplyContext) -> Int {
///         records[deposit.account, default: 0] += deposit.amount
///         return records[deposit.account, default: 0]
///     }
///     func answer(_ account: String) -> Int? { records[account] }
/// }
/// ```
public protocol RecordStateMachine: KeyedStateMachine, ThrowingApply {
    /// The type of a record's value.
    associatedtype RecordValue: BinaryCodable
    /// `String` or `[UInt8]`.
    associatedtype CommandKey: RecordKey

    /// The machine's whole state.
    var records: Records<RecordValue> { get set }

    /// The key by which the command is routed. In a transaction, it may use only this key's partition,
    /// or only its record if no partition key is declared.
    static func key(of command: Command) -> CommandKey

    /// The key that the query is about. Nil if the query is about several keys: then only
    /// `Keyspace.readAll` answers it. By default, a query of the same type as the keys is itself
    /// the key.
    static func key(of query: Query) -> CommandKey?
}

extension RecordStateMachine where Query == CommandKey {
    @inlinable
    public static func key(of query: Query) -> CommandKey? { query }
}

// Only for string keys. With byte keys, these methods would satisfy the very requirements that they
// call, and recurse forever.
extension RecordStateMachine where CommandKey == String {
    /// The UTF-8 of the command's key, for a machine whose keys are strings.
    @inlinable
    public static func key(of command: Command) -> [UInt8] { (key(of: command) as String).keyBytes }
    @inlinable
    public static func key(of query: Query) -> [UInt8]? { (key(of: query) as String?)?.keyBytes }
}

extension RecordStateMachine {
    public static var isDigestCheap: Bool { true }
    /// The digest of `records`, by which replicas are compared.
    public func digest() -> UInt64 { records.digest }
    public var stateSize: StateSize? { records.size }

    /// Captures `records` for a snapshot.
    public func snapshot() -> RecordsSnapshot {
        noteDefault(.snapshot)
        let forms: RecordForms = Self.recordForms
        // Only records that footprints watch can be set aside.
        let isChecked: Bool = records.storage.isWatched && forms.hasCustomValues
        return RecordsSnapshot(
            records.storage, newestForm: forms.newest, checkedForms: isChecked ? forms : nil)
    }

    public mutating func restore(from pieces: inout SnapshotPieces) throws {
        noteDefault(.restore)
        // Free the old records first, so that both states aren't in memory at once.
        records = Records()
        records = try Records(from: &pieces, Self.recordForms)
        guard try pieces.next() == nil else { throw ByteReader.Malformed() }
    }

    /// Applies a transaction's command in a group without a partition key. Returns nil if the command
    /// throws, or uses another record than its own.
    @inlinable
    public mutating func applyInTransaction(_ command: Command, at context: ApplyContext) -> Reply?
    {
        RecordStorage.makeUnique(&records.storage)
        let watch: RecordWatch = (Self.key(of: command) as CommandKey).withKeyBytes {
            records.storage.beginWatch(allowing: $0)
        }
        let reply: Reply
        do { reply = try applyOrThrow(command, at: context) } catch {
            // These records are a copy, which is dropped once the reason has been read.
            watch.note(thrown: error)
            return nil
        }
        guard !watch.isRefused else { return nil }
        defer { records.watch = nil }
        // A command that has replaced `records` as a whole has dropped the watch, and fails too.
        return records.watch === watch && !watch.hasSeenOthers ? reply : nil
    }

    public mutating func split(off part: KeyPart) -> Self { taking { $0.split(off: part) } }
    public mutating func split(off keys: [[UInt8]]) -> Self {
        noteDefault(.split)
        return taking { $0.split(off: keys) }
    }
    public mutating func absorb(_ part: Self) {
        noteDefault(.absorb)
        records.absorb(part.records)
    }

    private func noteDefault(_ method: RecordWatch.Method) {
        records.storage.watch?.lastDefault = (Self.self, method)
    }

    public func middle(of part: KeyPart) -> [UInt8]? { records.middle(of: part) }
    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        records.borders(in: part, every: byteCount)
    }

    /// Returns a copy of this machine that has only the records that `take` removes from it.
    private mutating func taking(_ take: (inout Records<RecordValue>) -> Records<RecordValue>)
        -> Self
    {
        precondition(!(Self.self is AnyObject.Type), "\(Self.self) must be a struct")
        // Take the records out before copying the machine: a page that changes while a copy shares
        // it has to be copied.
        let taken = take(&records)
        var other = self
        other.records = taken
        return other
    }
}

/// Makes a class fail to conform at compile time.
extension RecordStateMachine where Self: AnyObject {
    @available(*, unavailable, message: "a RecordStateMachine must be a struct")
    public mutating func absorb(_ part: Self) {}
}
