import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// Preallocates a file by filling it with zeros, as the Raft log does for its next segment. The
/// owner calls `advance` repeatedly, so that other writes can use the disk in between.
///
/// The file begins with a header. It appears under its name only when it and its directory entry
/// are durable. If the preparation fails, nothing is left behind; if it is abandoned, its temporary
/// file remains. Calls block, one at a time.
///
/// `@unchecked Sendable`: its owner makes one call at a time, on any thread.
package final class FilePreparation: @unchecked Sendable {
    /// The size of one write. Other writes wait no longer than the disk needs for this much.
    private static let pieceSize = 256 << 10
    private static nonisolated(unsafe) let zeros: UnsafeRawBufferPointer = {
        let zeros = UnsafeMutableRawBufferPointer.allocate(
            byteCount: pieceSize, alignment: PieceList.directAlignment)
        zeros.initializeMemory(as: UInt8.self, repeating: 0)
        return UnsafeRawBufferPointer(zeros)
    }()

    private let folder: Folder
    private let path: String
    private let temporary: String
    private let sizeBytes: Int
    private let spareBytes: Int
    private let header: [UInt8]
    private let recycled: String?
    private var file: File?
    /// A descriptor that bypasses the page cache. Negative if the file system doesn't support that.
    private var direct: Int32 = -1
    private var offset = 0
    /// Whether the recycled file has been renamed to the temporary name.
    private var isRecycled = false
    /// Whether the file has its final name. The name may not be durable yet.
    private var isNamed = false

    /// Does nothing until `advance` is called.
    ///
    /// - Parameter old: An unneeded file to reuse. It loses its name before its content changes.
    ///   Its disk space is kept, so this works on a full disk. The file may be missing.
    /// - Parameter spareBytes: How much space must stay free after a new file was created.
    ///   Otherwise the preparation fails for lack of space.
    package init(
        _ name: String, in folder: Folder, sizeBytes: Int, header: [UInt8],
        recycling old: String? = nil, spareBytes: Int = 0
    ) {
        self.folder = folder
        (path, temporary) = (folder.path(of: name), folder.path(of: name + Folder.temporarySuffix))
        (self.sizeBytes, self.spareBytes, self.header) = (sizeBytes, spareBytes, header)
        recycled = old.map(folder.path)
    }

    deinit { closeDirect() }

    /// Writes about this many more bytes. Returns true when the file is complete.
    ///
    /// After an error with `isOutOfFiles`, the call can be repeated.
    package func advance(by byteCount: Int) throws(LoopError) -> Bool {
        if !isNamed { isNamed = try fill(by: byteCount) }
        if isNamed { try folder.sync() }
        return isNamed
    }

    /// Returns true when the file has got its name.
    private func fill(by byteCount: Int) throws(LoopError) -> Bool {
        do throws(LoopError) {
            if file == nil { try begin() }
            guard let file else { preconditionFailure("there is no file to continue") }
            let end = min(sizeBytes, offset + byteCount)
            while offset < end { try writeZeros(to: file, min(end - offset, Self.pieceSize)) }
            guard offset == sizeBytes else { return false }
            try file.write(header, at: 0)
            try file.syncAll()
            guard rename(temporary, path) == 0 else {
                throw LoopError(-errno, "rename \(temporary)")
            }
        } catch {
            // Otherwise the unfinished file would keep a full disk full.
            if !error.isOutOfFiles { _ = unlink(temporary) }
            throw error
        }
        return true
    }

    private func begin() throws(LoopError) {
        if !isRecycled, let recycled { isRecycled = rename(recycled, temporary) == 0 }
        // Check the space first. Otherwise each retry would fill what little space is left.
        if !isRecycled, let free = folder.freeSizeBytes, free < sizeBytes + spareBytes {
            throw LoopError(LoopError.noSpace, "make \(path)")
        }
        let file = try File(temporary, .reuse)
        if try file.size() > sizeBytes { try file.truncate(to: sizeBytes) }
        direct = OpenFiles.open { kraft_open_direct(temporary, 0) }
        self.file = file
    }

    private func writeZeros(to file: File, _ count: Int) throws(LoopError) {
        var pieces = PieceList([UnsafeRawBufferPointer(rebasing: Self.zeros[..<count])])
        if direct >= 0, pieces.isAligned(at: offset) {
            let written = pieces.write(to: direct, at: offset)
            if written > 0 {
                offset += written
                return
            }
            // Fall back to a normal write, which reports the real error.
            closeDirect()
        }
        try file.write(&pieces, at: offset)
        offset += count
    }

    private func closeDirect() {
        if direct >= 0 { OpenFiles.close(direct) }
        direct = -1
    }
}
