import CKraftSQLite

/// Keeps the start of SQLite's sub-journal in memory. That temporary file holds the pages that a
/// rollback to a savepoint restores.
///
/// SQLite opens the file when one command has changed 64 KiB, and uses it until the transaction ends.
/// Every later command would thus make two system calls for each page that it changes. Each command
/// writes from the start again, so only large commands reach the disk. SQLite reads only what it has
/// written, and never asks for this file's size.
enum SavepointJournal {
    private static let headSizeBytes: Int = 256 << 10

    /// SQLite gets the address of `own`, from which its methods find the rest.
    private typealias State = (
        own: sqlite3_io_methods, usual: sqlite3_io_methods, head: UnsafeMutableRawPointer
    )

    /// Replaces the methods of a file that was just opened. Closing it frees the memory.
    static func buffer(_ file: UnsafeMutablePointer<sqlite3_file>) {
        let usual: sqlite3_io_methods = file.pointee.pMethods.pointee
        var own: sqlite3_io_methods = usual
        own.xRead = { file, bytes, count, offset in
            let state: State = SavepointJournal.state(of: file).pointee
            let held: Int = SavepointJournal.heldCount(of: count, at: offset)
            if held > 0 { bytes?.copyMemory(from: state.head + Int(offset), byteCount: held) }
            guard held < count else { return SQLITE_OK }
            return state.usual.xRead(
                file, bytes?.advanced(by: held), count - Int32(held), offset + Int64(held))
        }
        own.xWrite = { file, bytes, count, offset in
            let state: State = SavepointJournal.state(of: file).pointee
            let held: Int = SavepointJournal.heldCount(of: count, at: offset)
            if held > 0, let bytes {
                (state.head + Int(offset)).copyMemory(from: bytes, byteCount: held)
            }
            guard held < count else { return SQLITE_OK }
            return state.usual.xWrite(
                file, bytes?.advanced(by: held), count - Int32(held), offset + Int64(held))
        }
        own.xClose = { file in
            let state: UnsafePointer<State> = SavepointJournal.state(of: file)
            defer { state.deallocate() }
            state.pointee.head.deallocate()
            return state.pointee.usual.xClose(file)
        }
        let state = UnsafeMutablePointer<State>.allocate(capacity: 1)
        state.initialize(to: (own, usual, .allocate(byteCount: headSizeBytes, alignment: 1)))
        file.pointee.pMethods = UnsafeRawPointer(state).assumingMemoryBound(
            to: sqlite3_io_methods.self)
    }

    /// How many of these bytes belong in memory.
    private static func heldCount(of count: Int32, at offset: Int64) -> Int {
        max(0, min(Int(count), headSizeBytes - Int(offset)))
    }

    private static func state(of file: UnsafeMutablePointer<sqlite3_file>?) -> UnsafePointer<State>
    {
        guard let methods = file?.pointee.pMethods else { preconditionFailure("the file is open") }
        return UnsafeRawPointer(methods).assumingMemoryBound(to: State.self)
    }
}
