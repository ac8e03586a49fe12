import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The buffers of one vectored write (`pwritev`) that are still to be written, in order. A system
/// call may write only some of them, so the owner alternates `write` and `advance`. The list
/// doesn't own the memory.
struct PieceList {
    /// The limit of pieces in one system call.
    private static let pieceLimit = 512
    /// Writes that bypass the page cache must be aligned to this, in memory and in the file.
    static let directAlignment = 4_096

    private var rest: ArraySlice<iovec>

    init(_ pieces: [UnsafeRawBufferPointer]) {
        rest =
            pieces.compactMap { piece in
                guard let base = piece.baseAddress, piece.count > 0 else { return nil }
                return iovec(
                    iov_base: UnsafeMutableRawPointer(mutating: base), iov_len: piece.count)
            }[...]
    }

    var isEmpty: Bool { rest.isEmpty }

    /// Writes as much as one system call takes. Returns the number of bytes, or a negative errno.
    func write(to descriptor: Int32, at offset: Int) -> Int {
        while true {
            let count = rest.withUnsafeBufferPointer { pieces in
                pwritev(
                    descriptor, pieces.baseAddress,
                    Int32(min(pieces.count, PieceList.pieceLimit)), off_t(offset))
            }
            if count >= 0 { return count }
            if errno != EINTR { return -Int(errno) }
        }
    }

    /// Submits the write as asynchronous IO. Returns 0 or a negative errno.
    ///
    /// - Parameter mayWait: Whether the call may block, instead of failing with `EAGAIN`.
    func submit(to aio: kraft_aio, _ descriptor: Int32, at offset: Int, mayWait: Bool) -> Int32 {
        rest.withUnsafeBufferPointer { pieces in
            kraft_aio_write(
                aio, descriptor, pieces.baseAddress,
                Int32(min(pieces.count, PieceList.pieceLimit)), Int64(offset), mayWait ? 1 : 0)
        }
    }

    /// Removes what has been written.
    mutating func advance(by count: Int) {
        var count = count
        while let first = rest.first, count >= first.iov_len {
            count -= first.iov_len
            rest.removeFirst()
        }
        guard count > 0, let first = rest.first, let base = first.iov_base else { return }
        rest[rest.startIndex] = iovec(iov_base: base + count, iov_len: first.iov_len - count)
    }

    /// Whether the pieces can be written past the page cache.
    func isAligned(at offset: Int) -> Bool {
        let mask = PieceList.directAlignment - 1
        return offset & mask == 0
            && rest.allSatisfy { (Int(bitPattern: $0.iov_base) | Int($0.iov_len)) & mask == 0 }
    }
}
