import Foundation
import KraftMultiRaft

/// `Accounts` in a file. Its disk fails while its folder has a file `fail`.
struct DiskAccounts: KeyedStateMachine, DiskStateMachine {
    enum Query: Codable, BinaryCodable {
        case accounts(Accounts.Query)
        /// By this machine, since it was made.
        case appliedCount
    }

    private struct Stored: Codable {
        var index: UInt64
        var bytes: [UInt8]
        var accounts: Accounts
    }

    private var accounts = Accounts()
    private var folder: URL?
    private var appliedCount = 0
    private(set) var failure: (any Error)?

    static func key(of deposit: Accounts.Deposit) -> [UInt8] { Accounts.key(of: deposit) }
    static func key(of query: Query) -> [UInt8]? {
        if case .accounts(let query) = query { Accounts.key(of: query) } else { nil }
    }

    mutating func apply(_ deposit: Accounts.Deposit, at context: ApplyContext) -> Int {
        if let folder, FileManager.default.fileExists(atPath: folder.path + "/fail") {
            failure = CocoaError(.fileWriteOutOfSpace)
            return -1
        }
        appliedCount += 1
        return accounts.apply(deposit, at: context)
    }

    func answer(_ query: Query) -> Int {
        if case .accounts(let query) = query { accounts.answer(query) } else { appliedCount }
    }

    func digest() -> UInt64 { accounts.digest() }
    func snapshot() -> some StateSnapshot { accounts.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try accounts.restore(from: &pieces)
    }

    mutating func split(off part: KeyPart) -> DiskAccounts {
        DiskAccounts(accounts: accounts.split(off: part))
    }
    mutating func absorb(_ part: DiskAccounts) { accounts.absorb(part.accounts) }

    init(accounts: Accounts = Accounts()) { self.accounts = accounts }

    mutating func open(in path: String) throws -> DiskCheckpoint? {
        folder = URL(filePath: path)
        guard let data = FileManager.default.contents(atPath: path + "/state") else { return nil }
        let stored = try JSONDecoder().decode(Stored.self, from: data)
        accounts = stored.accounts
        return DiskCheckpoint(index: LogIndex(stored.index), bytes: stored.bytes)
    }

    func persist(_ checkpoint: DiskCheckpoint) throws {
        guard let folder else { throw CocoaError(.fileNoSuchFile) }
        let stored = Stored(
            index: checkpoint.index.rawValue, bytes: checkpoint.bytes, accounts: accounts)
        try JSONEncoder().encode(stored).write(
            to: folder.appending(path: "state"), options: .atomic)
    }

    mutating func close() { folder = nil }
}
