import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// An open file. Calls block, so make them on the loop's thread pool.
///
/// Can be used from several threads, because each call names its position in the file.
package final class File: Sendable {
    package let path: String
    private let descriptor: Int32

    package enum Mode: Sendable { case read, write, create, createPrivate, createPublic, reuse }

    /// Opens or creates a file. `write` also allows reading. `create` creates the file or empties
    /// it. `reuse` creates the file or keeps its content. `createPrivate` fails if the file exists.
    ///
    /// Only its owner can read a file that is created. `createPublic` is `create` for a file that
    /// all may read.
    package init(_ path: String, _ mode: Mode) throws(LoopError) {
        let flags =
            switch mode {
            case .read: O_RDONLY
            case .write: O_RDWR
            case .create, .createPublic: O_RDWR | O_CREAT | O_TRUNC
            case .createPrivate: O_RDWR | O_CREAT | O_EXCL
            case .reuse: O_RDWR | O_CREAT
            }
        self.path = path
        descriptor = OpenFiles.open {
            kraft_open(path, flags, mode == .createPublic ? 0o644 : 0o600)
        }
        guard descriptor >= 0 else { throw LoopError(opening: descriptor, "open \(path)") }
    }

    deinit { if descriptor >= 0 { OpenFiles.close(descriptor) } }

    /// Whether the path leads to no file, or to another one. False if that can't be found out.
    package var isDeleted: Bool {
        var (own, named) = (stat(), stat())
        guard stat(path, &named) == 0 else { return errno == ENOENT || errno == ENOTDIR }
        return fstat(descriptor, &own) == 0 && own.st_ino != named.st_ino
    }

    /// False if that can't be found out. Needs no descriptor.
    package static func isMissing(_ path: String) -> Bool {
        access(path, F_OK) != 0 && (errno == ENOENT || errno == ENOTDIR)
    }

    package func size() throws(LoopError) -> Int {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw LoopError(-errno, "look at \(path)") }
        return Int(status.st_size)
    }

    func truncate(to sizeBytes: Int) throws(LoopError) {
        guard ftruncate(descriptor, off_t(sizeBytes)) == 0 else {
            throw LoopError(-errno, "cut \(path)")
        }
    }

    /// Writes all pieces one after the other, in as many system calls as necessary.
    package func write(_ pieces: [UnsafeRawBufferPointer], at offset: Int) throws(LoopError) {
        var pieces = PieceList(pieces)
        try write(&pieces, at: offset)
    }

    package func write(_ bytes: [UInt8], at offset: Int) throws(LoopError) {
        // Typed throws don't pass through `withUnsafeBytes` of an array.
        let result = bytes.withUnsafeBytes { bytes -> Result<Void, LoopError> in
            do throws(LoopError) {
                return .success(try write([bytes], at: offset))
            } catch {
                return .failure(error)
            }
        }
        try result.get()
    }

    func write(_ pieces: inout PieceList, at offset: Int) throws(LoopError) {
        var offset = offset
        while !pieces.isEmpty {
            let count = pieces.write(to: descriptor, at: offset)
            guard count >= 0 else { throw LoopError(Int32(count), "write \(path)") }
            // Otherwise a write that makes no progress would be repeated forever.
            guard count > 0 else { throw LoopError(LoopError.ioError, "write \(path)") }
            pieces.advance(by: count)
            offset += count
        }
    }

    /// Fills `buffer` from the file and returns the number of bytes, which is lower only at the end
    /// of the file.
    package func read(
        into buffer: UnsafeMutableRawBufferPointer, at offset: Int
    ) throws(LoopError) -> Int {
        var count = 0
        while count < buffer.count, let base = buffer.baseAddress {
            let got = pread(descriptor, base + count, buffer.count - count, off_t(offset + count))
            if got < 0 {
                if errno == EINTR { continue }
                throw LoopError(-errno, "read \(path)")
            }
            if got == 0 { break }
            count += got
        }
        return count
    }

    /// Makes everything written so far durable. After an error the file's content is unknown: don't
    /// retry.
    package func syncData() throws(LoopError) {
        let status = kraft_sync_data(descriptor)
        guard status == 0 else { throw LoopError(status, "sync \(path)", isOfSync: true) }
    }

    /// Like `syncData`, and also syncs the file's size and times.
    package func syncAll() throws(LoopError) {
        let status = kraft_sync_all(descriptor)
        guard status == 0 else { throw LoopError(status, "sync \(path)", isOfSync: true) }
    }

    /// Locks the file for this process. Returns false if another process has locked it.
    func lock() throws(LoopError) -> Bool {
        let status = kraft_lock(descriptor)
        if status == LoopError.again { return false }
        guard status == 0 else { throw LoopError(status, "lock \(path)") }
        return true
    }

    func unlock() { kraft_unlock(descriptor) }
}
