import Foundation
import KraftLoop
import KraftMultiRaft
import KraftServer
import Testing

final class UnfinishedBackupTests {
    private let path: String = NSTemporaryDirectory() + "/kraft-unfinished-\(UUID())"

    deinit { try? FileManager.default.removeItem(atPath: path) }

    private func names() throws -> [String] {
        try FileManager.default.subpathsOfDirectory(atPath: path).sorted()
    }

    /// Dropping the result is like killing the backup's process.
    private func begin() throws -> UnfinishedBackup {
        let backup = try UnfinishedBackup(path)
        try backup.folder(of: "kraft-queues").begin("manifest.json").finish()
        try BackupFolder(path).begin("kv-0.snap").finish()
        _ = try BackupFolder(path).begin("kv-1.snap")
        return backup
    }

    @Test func `a backup that fails or is killed doesn't block the next`() throws {
        try Folder(path + "/lost+found").make()
        try begin().abandon()
        #expect(try names() == ["lost+found"])
        _ = try begin()
        try UnfinishedBackup(path).finish()
        #expect(try names() == ["lost+found"])
    }

    @Test func `a restore says that a backup is unfinished`() throws {
        _ = try begin()
        let error = #expect(throws: KraftError.self) { try BackupFolder(self.path).manifest() }
        #expect(error?.message.contains("the backup is unfinished") == true)
    }

    @Test func `a running backup and a whole one are kept`() throws {
        let backup: UnfinishedBackup = try begin()
        #expect(throws: KraftError.self) { try UnfinishedBackup(self.path) }
        try backup.finish(keyspaces: ["kraft-queues"])
        #expect(throws: KraftError.self) { try UnfinishedBackup(self.path) }
        #expect(
            try names() == [
                "kraft-queues", "kraft-queues/manifest.json", "kv-0.snap", "kv-1.snap.part",
            ])
    }

    @Test(arguments: [("", "manifest.json"), ("", "notes"), ("/kraft-monday", "kv-0.snap")])
    func `nothing is deleted beside another file`(folder: String, file: String) throws {
        _ = try begin()
        try Folder(path + folder).make()
        try Folder(path + folder).replace(file, by: [1])
        let before: [String] = try names()
        #expect(throws: KraftError.self) { try UnfinishedBackup(self.path) }
        #expect(try names() == before)
    }

    @Test func `a reader's lock creates nothing, and yields to a node`() throws {
        try Folder(path).make()
        #expect(FolderLock.takeIfPossible(Folder(path)) != nil)
        #expect(try names() == [])
        let lock: FolderLock? = try FolderLock.take(Folder(path))
        #expect(FolderLock.takeIfPossible(Folder(path)) == nil)
        lock?.release()
    }
}
