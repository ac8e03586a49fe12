import CKraftUV
import Synchronization

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A file whose writes are durable when they return, for the segments of the Raft log. Calls block;
/// one write at a time.
///
/// If the file system supports it, aligned writes bypass the page cache and are durable by
/// themselves: no copy, and one disk command instead of two. Otherwise data is written and then
/// synced.
package final class DurableFile: Sendable {
    package let file: File
    /// A second descriptor, for direct and synchronous IO. Negative if it couldn't be opened.
    private let direct: Int32
    /// Whether `direct` is in use. Turned off if the file system refuses a direct write.
    private let isDirect: Atomic<Bool>

    /// Opens an existing file.
    package init(_ path: String) throws(LoopError) {
        file = try File(path, .write)
        direct = OpenFiles.open { kraft_open_direct(path, 1) }
        isDirect = Atomic(direct >= 0)
    }

    deinit { if direct >= 0 { OpenFiles.close(direct) } }

    /// The descriptor on which each write is durable by itself. Nil if the file system doesn't
    /// support that.
    var directDescriptor: Int32? { isDirect.load(ordering: .relaxed) ? direct : nil }

    /// Writes all pieces one after the other. After an error the content of that part of the file
    /// is unknown: don't write there again.
    package func write(_ pieces: [UnsafeRawBufferPointer], at offset: Int) throws(LoopError) {
        var pieces = PieceList(pieces)
        var offset = offset
        while isDirect.load(ordering: .relaxed), pieces.isAligned(at: offset) {
            let count = pieces.write(to: direct, at: offset)
            if count == Int(LoopError.invalid) {
                isDirect.store(false, ordering: .relaxed)
                break
            }
            guard count > 0 else {
                throw LoopError(count < 0 ? Int32(count) : LoopError.ioError, "write \(file.path)")
            }
            pieces.advance(by: count)
            if pieces.isEmpty { return }
            offset += count
        }
        try file.write(&pieces, at: offset)
        try file.syncData()
    }
}
