import KraftMultiRaft

/// A program in one of its releases, which differ in their migrations.
protocol TenantRelease: Sendable {
    static var migrations: [Migration] { get }
}

enum FirstRelease: TenantRelease { static let migrations: [Migration] = [Migration("first")] }
enum SecondRelease: TenantRelease {
    static let migrations: [Migration] = FirstRelease.migrations + [Migration("second")]
}

/// Counts the commands for each key.
struct TenantCounts<Release: TenantRelease>: RecordStateMachine {
    static var typeName: String { "TenantCounts" }
    static var migrations: [Migration] { Release.migrations }
    var records = Records<Int>()

    static func key(of key: String) -> String { key }
    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        records[key, default: 0] += 1
        return records[key, default: 0]
    }
    func answer(_ key: String) -> Int? { records[key] }
}

/// A call on each of some tenants, which have a keyspace each.
struct TenantCalls: Codable, Sendable {
    enum Call: Codable, Sendable {
        case open, write, read, setSettings, explainGroup, explainKey, schemaPlan, backup, isolate
        case restore(from: Int)
        case delete, plans, awaitMigration
    }

    var call: Call
    var numbers: Range<Int>
    /// Where backups go.
    var folder: String
    var tasks: Int = 1
    var isUpgraded: Bool = false

    static func name(_ number: Int) -> String { "tenant-\(number)" }

    func run(on kraft: KraftMultiRaft) async throws {
        let failures: [(any Error)?] = await Array(numbers).mapAtOnce(limit: tasks) { number in
            do {
                if isUpgraded {
                    try await make(number, SecondRelease.self, on: kraft)
                } else {
                    try await make(number, FirstRelease.self, on: kraft)
                }
            } catch { return error }
            return nil
        }
        for case let failure? in failures { throw failure }
    }

    private func make<Release: TenantRelease>(
        _ number: Int, _: Release.Type, on kraft: KraftMultiRaft
    ) async throws {
        let name: String = TenantCalls.name(number)
        func open() async throws -> Keyspace<TenantCounts<Release>> {
            try await kraft.keyspace(name, .range(borders: [])) { TenantCounts<Release>() }
        }
        switch call {
        case .open: _ = try await open()
        case .write: _ = try await open().propose("key")
        case .read:
            guard try await open().read("key") != nil else {
                throw BenchFailure("\(name) has lost its write")
            }
        case .setSettings: try await kraft.cluster.setSettings(of: name, to: KeyspaceSettings())
        case .explainGroup: _ = try await kraft.cluster.explain(group: "\(name).1")
        case .explainKey: _ = try await kraft.cluster.explain(key: "key", in: name)
        case .schemaPlan: _ = try await kraft.cluster.schemaPlan(of: name).status()
        case .backup: try await kraft.backup(of: open(), to: "\(folder)/\(name)")
        case .restore(let source):
            try await kraft.restore(open(), from: "\(folder)/\(TenantCalls.name(source))")
        case .isolate: try await kraft.cluster.isolate(prefix: "large/", in: name)
        case .delete: try await kraft.deleteKeyspace(name, force: true).wait()
        case .plans: _ = await kraft.cluster.plans()
        case .awaitMigration:
            try await kraft.cluster.schemaPlan(of: name).wait(timeout: .seconds(280))
        }
    }
}
