import CKraftSQLite
import KraftMachines
import RaftCore

/// Hashes of the rows that commands have written since a checkpoint. They are sums, so they don't
/// depend on the order in which SQLite visits rows.
///
/// Other SQL may have the same result, so rows count as different only if both sums differ. Logs
/// contain the sums, so their calculation must never change.
struct WrittenRows {
    private enum Event: Int32 { case written, deleted, overwritten }

    /// A function takes at most 127 arguments.
    private static let columnLimit: Int = 100

    /// The checkpoint, or zero if there has been none. Nil from a restore to the next checkpoint.
    private let since: LogIndex?
    /// The written rows minus the deleted ones. `REPLACE` and an upsert give the same sum.
    private var gross: UInt64 = 0
    /// Also minus the overwritten rows. One `UPDATE` and two give the same sum.
    private(set) var net: UInt64 = 0

    init(since: LogIndex? = .zero) { self.since = since }

    /// The statement with which a trigger on a table notes its row.
    static func statement(after event: String, on table: Table, number: Int) -> String {
        func call(_ event: Event, _ row: String) -> String {
            let values: [String] = table.columns.prefix(columnLimit).map { "\(row).\($0)" }
            return "kraft_note_row(\(event.rawValue), \(number), \(values.joined(separator: ",")))"
        }
        return switch event {
        case "INSERT": "SELECT \(call(.written, "new"))"
        case "DELETE": "SELECT \(call(.deleted, "old"))"
        default: "SELECT \(call(.overwritten, "old")), \(call(.written, "new"))"
        }
    }

    /// Takes the arguments of `kraft_note_row`.
    mutating func note(_ arguments: UnsafeBufferPointer<OpaquePointer?>) {
        var hash = StableHash()
        func add(_ number: Int64) {
            withUnsafeBytes(of: number.littleEndian) { hash.combine(bytes: $0) }
        }
        for value in arguments.dropFirst() {
            switch sqlite3_value_type(value) {
            case SQLITE_NULL: add(.min)
            case SQLITE_INTEGER: add(sqlite3_value_int64(value))
            case SQLITE_FLOAT:
                // SQLite may hand a whole number of a REAL column over as an integer.
                let number: Double = sqlite3_value_double(value)
                add(Int64(exactly: number) ?? Int64(bitPattern: number.bitPattern))
            default:
                let start: UnsafeRawPointer? = sqlite3_value_blob(value)
                hash.combine(
                    bytes: .init(
                        start: start, count: start == nil ? 0 : Int(sqlite3_value_bytes(value))))
            }
        }
        switch Event(rawValue: sqlite3_value_int(arguments[0])) {
        case .written: self.add(hash.value)
        case .deleted: self.add(0 &- hash.value)
        case .overwritten, nil: net &-= hash.value
        }
    }

    /// Adds a row's hash. Where there are no triggers, a statement adds the number of its rows.
    mutating func add(_ number: UInt64) { (gross, net) = (gross &+ number, net &+ number) }

    func fingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        guard let since else { return nil }
        var basis = ByteWriter(capacity: 16)
        basis.write(since.rawValue)
        basis.write(gross)
        if let earlier {
            guard earlier.basis.starts(with: basis.bytes.prefix(8)) else { return nil }
            if earlier.basis == basis.bytes { return earlier }
        }
        return ReplayFingerprint(hash: net, basis: basis.bytes)
    }
}

extension SQLiteMachine: CustomFingerprinting {
    package func customFingerprint(comparableTo earlier: ReplayFingerprint?) -> ReplayFingerprint? {
        guard failure == nil else { return nil }
        return (store?.connection.restrictions.written ?? WrittenRows()).fingerprint(
            comparableTo: earlier)
    }
}
