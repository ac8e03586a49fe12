import CKraftSQLite
import Foundation
import Synchronization

/// The SQLite VFS (file system layer) of one `Connection`. It is the default VFS, except for temporary
/// files: journals of savepoints, sorted and collected rows, temporary databases, and the copy of `VACUUM`.
///
/// They go into the connection's own folder, because the system may have no writable one, and SQLite's
/// setting for it would apply to all nodes of a process. SQLite unlinks each file as soon as it is open.
///
/// If a write finds the disk full, SQLite rolls the whole transaction back, with all commands since
/// the last checkpoint. A mere query could thus undo applied commands. SQLite doesn't roll back if
/// a read-only statement is interrupted, so this VFS reports errors of those files as
/// `SQLITE_INTERRUPT`.
final class ScratchFiles {
    static let failure = "a statement can't write its temporary files: make room in the data folder"
    /// A crash between opening and unlinking leaves an empty file with this suffix. A node removes
    /// such files from its folders of states and of snapshots.
    static let suffix: String = ".part"

    /// For tests: writes beyond this offset fail, as on a full disk.
    @TaskLocal static var sizeLimitBytes: Int64 = .max

    /// For databases that belong to no node. Nil unless it is writable.
    static var systemFolder: String? {
        let folder: String = NSTemporaryDirectory()
        return access(folder, W_OK | X_OK) == 0 ? folder : nil
    }

    /// SQLite gets the address of `own`, from which `xOpen` finds the path. One path serves all files.
    private typealias Layer = (own: sqlite3_vfs, path: UnsafePointer<CChar>)

    let name: String = "sqlite-\(UUID().uuidString)"
    private let layer: UnsafeMutablePointer<Layer>
    /// The name and the path, as C strings.
    private let texts: UnsafeMutableBufferPointer<CChar>

    /// Registers the VFS. This object must outlive the connection: see `keep(untilClosing:)`.
    init(in folder: String) throws {
        guard var own = Self.base?.pointee else {
            throw DatabaseError("SQLite has no file system", code: SQLITE_CANTOPEN)
        }
        // The program may change its working directory. SQLite wants two zeros after a path.
        let path: String = URL(fileURLWithPath: "\(folder)/\(name)\(Self.suffix)").path
        let bytes: ContiguousArray<CChar> = "\(name)\0\(path)\0".utf8CString
        let start = UnsafeMutablePointer<CChar>.allocate(capacity: bytes.count)
        texts = UnsafeMutableBufferPointer(start: start, count: bytes.count)
        _ = texts.initialize(from: bytes)
        own.zName = UnsafePointer(start)
        own.xOpen = { vfs, name, file, flags, granted in
            guard name == nil else { return ScratchFiles.open(name, file, flags, granted) }
            let layer = UnsafeRawPointer(vfs)?.assumingMemoryBound(to: Layer.self)
            // With that flag, SQLite would look for parameters around the path.
            return ScratchFiles.open(layer?.pointee.path, file, flags & ~SQLITE_OPEN_URI, granted)
        }
        layer = .allocate(capacity: 1)
        layer.initialize(to: (own, UnsafePointer(start + name.utf8.count + 1)))
        sqlite3_vfs_register(vfs, 0)
    }

    deinit {
        sqlite3_vfs_unregister(vfs)
        layer.deallocate()
        texts.deallocate()
    }

    private var vfs: UnsafeMutablePointer<sqlite3_vfs> {
        UnsafeMutableRawPointer(layer).assumingMemoryBound(to: sqlite3_vfs.self)
    }

    /// Lets SQLite hold this object, and returns a result code. A connection closes only with its last
    /// statement, and destroys its functions after it has closed its files.
    func keep(untilClosing handle: OpaquePointer) -> Int32 {
        sqlite3_create_function_v2(
            handle, "kraft_scratch_files", 0, SQLITE_UTF8, Unmanaged.passRetained(self).toOpaque(),
            { _, _, _ in }, nil, nil,
            { $0.map { Unmanaged<ScratchFiles>.fromOpaque($0).release() } })
    }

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
