import KraftMultiRaft
import Synchronization

/// Keeps a checksum of the commands on each key.
struct Ledger: RecordStateMachine {
    struct Entry { var key: UInt32, sequence: UInt64 }
    var records = Records<Checksum>()

    static func key(of entry: Entry) -> String { "account-\(entry.key)" }
    static func key(of query: Void) -> String? { nil }

    mutating func apply(_ entry: Entry, at context: ApplyContext) -> Bool {
        records[Ledger.key(of: entry) as String, default: Checksum()].add(entry.sequence)
        return true
    }
    func answer(_ query: Void) -> Checksum { records.reduce(into: Checksum()) { $0 += $1.value } }
}

/// A load on a group with a `Ledger`.
struct LedgerLoad: Codable, Sendable {
    /// The groups: a plain one, and the only ones of two keyspaces.
    static let (plain, few, many) = ("ledger", "ledger-few.1", "ledger-many.1")
    static let groups = [plain, few, many]

    var group: String
    var keyCount: Int
    var tasks: Int
    /// Whether each call is a transaction on two keys, and not a proposal.
    var isTransaction: Bool
}

/// Carries out the orders about ledgers on one node.
final class LedgerHost: Sendable {
    private let kraft: KraftMultiRaft
    /// By the name of their group.
    private let keyspaces = Mutex<[String: Keyspace<Ledger>]>([:])

    init(_ kraft: KraftMultiRaft) { self.kraft = kraft }

    func open() async throws {
        _ = try await kraft.createGroup(LedgerLoad.plain) { Ledger() }
        for group in [LedgerLoad.few, LedgerLoad.many] {
            let name = String(group.prefix { $0 != "." })
            let keyspace = try await kraft.keyspace(name, .range(borders: [])) { Ledger() }
            keyspaces.withLock { $0[group] = keyspace }
        }
    }

    /// Writes each key of a keyspace once.
    func fill(_ load: LedgerLoad) async throws -> ClientTally {
        guard let keyspace = keyspaces.withLock({ $0[load.group] }) else {
            throw BenchFailure("\(load.group) is in no keyspace")
        }
        var tally = ClientTally(group: load.group)
        for start in stride(from: 0, to: load.keyCount, by: 500) {
            let keys = start..<min(load.keyCount, start + 500)
            _ = try await keyspace.transaction(keys.map { .init(key: UInt32($0), sequence: 0) })
            for _ in keys { tally.acknowledged.add(0) }
        }
        return tally
    }

    func begin(_ load: LedgerLoad) throws -> AsyncClients {
        let keyspace = keyspaces.withLock { $0[load.group] }
        let plain = try kraft.group(LedgerLoad.plain, of: Ledger.self)
        let clients = AsyncClients(executor: nil)
        clients.start(load.tasks, on: load.group, commandCount: load.isTransaction ? 2 : 1) {
            sequence throws(KraftError) in
            func entry(_ sequence: UInt64) -> Ledger.Entry {
                .init(
                    key: UInt32(Checksum.mix(sequence) % UInt64(load.keyCount)), sequence: sequence)
            }
            if let keyspace, load.isTransaction {
                _ = try await keyspace.transaction([entry(sequence), entry(sequence + 1)])
            } else if let keyspace {
                _ = try await keyspace.propose(entry(sequence))
            } else {
                _ = try await plain.propose(entry(sequence))
            }
        }
        return clients
    }

    func look(_ group: String) async throws -> ReplicaTally {
        let applied =
            if let keyspace = keyspaces.withLock({ $0[group] }) {
                try await keyspace.readAll((), .local, into: Checksum()) { $0 += $1 }
            } else {
                try await kraft.group(group, of: Ledger.self).read((), .local)
            }
        let (digest, index) = try await kraft.digest(of: group)
        return ReplicaTally(
            group: group, applied: applied, damagedCount: 0, digest: digest,
            appliedIndex: index.rawValue)
    }
}

// By hand, because the time that `Codable` takes would hide the differences that are measured.

extension Ledger.Entry: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(key)
        writer.write(sequence)
    }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(key: try reader.read(), sequence: try reader.read())
    }
}

extension Checksum: BinaryCodable {
    func encode(into writer: inout ByteWriter) {
        writer.write(count)
        writer.write(sum)
    }
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        self.init(count: try reader.read(), sum: try reader.read())
    }
}
