import Foundation
import KraftMultiRaft

/// A load of `kraft-bench spread`.
struct SpreadLoad: Codable, Sendable {
    static let keyCount: UInt64 = 100_000

    var groupCount: Int = 8
    /// Nil for the README's deposits.
    var valueSizeBytes: Int?
}

private struct Files: RecordStateMachine {
    struct Put: Codable, BinaryCodable { var name: String, content: Data }
    struct File: Codable, BinaryCodable { var content: Data }
    var records = Records<File>()

    static func key(of put: Put) -> String { put.name }
    mutating func apply(_ put: Put, at context: ApplyContext) -> Int {
        records[put.name] = File(content: put.content)
        return put.content.count
    }
    func answer(_ name: String) -> Int? { records[name]?.content.count }
}

/// Runs a `SpreadLoad` on one node, with public calls only.
struct SpreadHost: Sendable {
    /// Writes to a key, and returns whether the reply can be right.
    private typealias Write = @Sendable (String) async throws -> Bool

    let kraft: KraftMultiRaft
    let load: SpreadLoad

    func begin(tasks: Range<Int>) async throws -> AsyncClients {
        let write: Write = try await open()
        let clients = AsyncClients(executor: nil)
        clients.start(tasks, on: "spread", step: 1) { sequence, tally in
            let number: UInt64 = Checksum.mix(sequence) % SpreadLoad.keyCount
            guard (try? await write("user:\(10_000_000 + number)")) == true else {
                tally.refusedCount += 1
                return 0
            }
            return 1
        }
        return clients
    }

    private func open() async throws -> Write {
        guard let size = load.valueSizeBytes else {
            let accounts: Keyspace<Balances> = try await open(Balances())
            return { try await accounts.propose(.init(account: $0, amount: 1)) > 0 }
        }
        let files: Keyspace<Files> = try await open(Files())
        let content = Data((0..<size).map { _ in UInt8.random(in: 0...255) })
        return { try await files.propose(.init(name: $0, content: content)) == size }
    }

    /// Returns when all groups answer.
    private func open<State: RecordStateMachine>(_ empty: State) async throws -> Keyspace<State>
    where State.Query == String {
        let keyspace: Keyspace<State> = try await kraft.keyspace(
            "spread", .hash(groups: load.groupCount)
        ) { empty }
        _ = try await keyspace.readEachGroup("", timeout: .seconds(30))
        return keyspace
    }
}
