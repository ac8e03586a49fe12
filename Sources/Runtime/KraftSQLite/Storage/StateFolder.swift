import CKraftSQLite
import Foundation

/// The folder in which a `SQLiteMachine` keeps one replica's files. It holds the replica's
/// database, and perhaps *parts*: databases with the rows that a split has moved out. A part stays
/// here until its group has a folder, and adopts it.
struct StateFolder {
    private static let (databaseName, partPrefix) = ("state.sqlite", "part-")

    let path: String

    var databasePath: String { "\(path)/\(StateFolder.databaseName)" }
    var hasDatabase: Bool { access(databasePath, F_OK) == 0 || errno != ENOENT }

    /// Returns a unique path, because a part may outlive the machine that it came from.
    func makePartPath() -> String { "\(path)/\(StateFolder.partPrefix)\(UUID().uuidString)" }

    /// Removes the parts and the temporary files that a crash has left.
    func removeLeftovers() throws {
        try remove { $0.hasPrefix(StateFolder.partPrefix) || $0.hasSuffix(ScratchFiles.suffix) }
    }

    /// Removes the database with its `-wal` and `-shm` files. The reverse order of names removes
    /// those first, so that a crash can't leave them behind for a later database.
    func removeDatabase() throws { try remove { $0.hasPrefix(StateFolder.databaseName) } }

    private func remove(where isSelected: (String) -> Bool) throws {
        for name in try FileManager.default.contentsOfDirectory(atPath: path).sorted(by: >)
        where isSelected(name) {
            guard unlink("\(path)/\(name)") == 0 || errno == ENOENT else {
                throw StateFolder.lastError("removing \(path)/\(name)")
            }
        }
    }

    /// Makes a part's file this folder's database. False if it is gone, or on another file system.
    func adopt(_ part: String) throws -> Bool {
        guard access(part, F_OK) == 0 else { return false }
        // Otherwise a power cut could leave a damaged database under the final name.
        try StateFolder.sync(part)
        return rename(part, databasePath) == 0
    }

    /// Makes the directory entries of the files, and of the folder itself, durable.
    func syncEntries() throws {
        try StateFolder.sync(path)
        try StateFolder.sync("\(path)/..")
    }

    static func freeBytes(at path: String) -> Int? {
        var status: statvfs = statvfs()
        return statvfs(path, &status) == 0 ? Int(status.f_bavail) * Int(status.f_frsize) : nil
    }

    static func removeFile(_ path: String) { unlink(path) }

    private static func sync(_ path: String) throws {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw lastError("opening \(path)") }
        defer { close(file) }
        guard fsync(file) == 0 else { throw lastError("syncing \(path)") }
    }

    private static func lastError(_ action: String) -> DatabaseError {
        DatabaseError("\(action): \(String(cString: strerror(errno)))", code: SQLITE_IOERR)
    }
}
