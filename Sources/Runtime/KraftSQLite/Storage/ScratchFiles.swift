import CKraftSQLite
import Foundation
import Synchronization

/// A SQLite VFS (file system layer) that every `Connection` uses. It is the default VFS, except for
/// `SavepointJournal`, and errors of the temporary files in which statements sort and collect rows.
///
/// If a write finds the disk full, SQLite rolls the whole transaction back, with all commands since
/// the last checkpoint. A mere query could thus undo applied commands. SQLite doesn't roll back if
/// a read-only statement is interrupted, so this VFS reports errors of those files as
/// `SQLITE_INTERRUPT`.
enum ScratchFiles {
    static let failure =
        "a statement can't write to the temporary folder: make room there, or set SQLITE_TMPDIR"

    /// Where SQLite puts temporary files.
    static var folder: String {
        let named: [String] = ["SQLITE_TMPDIR", "TMPDIR"].compactMap {
            ProcessInfo.processInfo.environment[$0]
        }
        return (named + ["/var/tmp", "/usr/tmp"]).first { access($0, W_OK | X_OK) == 0 } ?? "/tmp"
    }

    /// For tests: writes beyond this offset fail, as on a full disk.
    @TaskLocal static var sizeLimitBytes: Int64 = .max

    /// Registers the VFS on first use, and returns its name. Nil if that fails.
    static let vfs: String? = {
        guard let base else { return nil }
        let own = UnsafeMutablePointer<sqlite3_vfs>.allocate(capacity: 1)
        own.initialize(to: base.pointee)
        own.pointee.zName = UnsafePointer(strdup("kraft"))
        own.pointee.xOpen = { ScratchFiles.open($1, $2, $3, $4) }
        return sqlite3_vfs_register(own, 0) == SQLITE_OK ? "kraft" : nil
    }()

    /// The default VFS. Unsafe: SQLite never frees it, and changes only its position in the list.
    nonisolated(unsafe) private static let base = sqlite3_vfs_find(nil)

    /// A copy of a file's method table with `xWrite` replaced, followed by a pointer to the
    /// original. SQLite gets the address of `own`, from which the replacement finds `usual`.
    private typealias Methods = (own: sqlite3_io_methods, usual: UnsafePointer<sqlite3_io_methods>)

    /// Maps the address of an original method table to that of its `Methods`. They are never freed;
    /// SQLite has only a handful of tables.
    private static let methods = Mutex<[Int: Int]>([:])

    private static func open(
        _ name: UnsafePointer<CChar>?, _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32,
        _ granted: UnsafeMutablePointer<Int32>?
    ) -> Int32 {
        let code = base?.pointee.xOpen(base, name, file, flags, granted) ?? SQLITE_CANTOPEN
        if code == SQLITE_OK, flags & SQLITE_OPEN_SUBJOURNAL != 0, let file {
            SavepointJournal.buffer(file)
        }
        guard flags & (SQLITE_OPEN_TEMP_JOURNAL | SQLITE_OPEN_TRANSIENT_DB) != 0 else {
            return code
        }
        guard code == SQLITE_OK, let file, let usual = file.pointee.pMethods else {
            return SQLITE_INTERRUPT
        }
        let key = Int(bitPattern: usual)
        let address = methods.withLock { known in
            let address = known[key] ?? Int(bitPattern: replacement(of: usual))
            known[key] = address
            return address
        }
        file.pointee.pMethods = UnsafePointer(bitPattern: address)
        return SQLITE_OK
    }

    private static func replacement(
        of usual: UnsafePointer<sqlite3_io_methods>
    ) -> UnsafeMutablePointer<Methods> {
        let methods = UnsafeMutablePointer<Methods>.allocate(capacity: 1)
        methods.initialize(to: (usual.pointee, usual))
        methods.pointee.own.xWrite = { file, bytes, count, offset in
            guard offset < ScratchFiles.sizeLimitBytes,
                let methods = UnsafeRawPointer(file?.pointee.pMethods)?
                    .assumingMemoryBound(to: Methods.self),
                methods.pointee.usual.pointee.xWrite(file, bytes, count, offset) == SQLITE_OK
            else { return SQLITE_INTERRUPT }
            return SQLITE_OK
        }
        return methods
    }
}
