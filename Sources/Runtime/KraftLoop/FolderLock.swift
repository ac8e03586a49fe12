import Synchronization

/// An exclusive lock on a node's data folder, so that two processes can't write the same log. It is
/// a lock on the file `LOCK`, held while this object lives. A crash of the process releases it.
package final class FolderLock: Sendable {
    package static let fileName = "LOCK"
    private let file: Mutex<File?>

    /// Nil if the folder is already locked, by this process or another.
    package static func take(_ folder: Folder) throws(LoopError) -> FolderLock? {
        let path = folder.path(of: fileName)
        let file: File
        do {
            file = try File(path, .write)
        } catch {
            guard error.isNoSuchFile else { throw error }
            file = try File(path, .create)
        }
        return try file.lock() ? FolderLock(file) : nil
    }

    /// Locks a file if that is possible, and creates nothing. Nil only if the file is already locked.
    /// This is for folders that may be read-only, or on a file system without locks.
    package static func takeIfPossible(_ folder: Folder, name: String = fileName) -> FolderLock? {
        let path = folder.path(of: name)
        let file: File? = (try? File(path, .write)) ?? (try? File(path, .read))
        return (try? file?.lock()) == false ? nil : FolderLock(file)
    }

    private init(_ file: File?) { self.file = Mutex(file) }

    deinit { release() }

    /// Unlocks the folder, although somebody may still hold this object.
    package func release() {
        file.withLock { file in
            file?.unlock()
            file = nil
        }
    }
}
