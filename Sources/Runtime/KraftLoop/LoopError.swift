import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// The error of a failed system call on a file or socket. Such errors are expected, never a bug.
package struct LoopError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The negative errno, as libuv reports it.
    package var code: Int32
    /// The operation that failed, for humans: `write data/wal/0001.seg`.
    package var operation: String
    /// Whether a sync failed. Earlier writes may then be lost, and the file can't be trusted.
    package var isOfSync = false
    /// Whether a file couldn't be opened for lack of descriptors. Nothing was written, so the
    /// operation can be repeated.
    package private(set) var isOutOfFiles = false

    /// A description that is more specific than the code.
    var detail: String?
    /// Whether the other end doesn't speak TLS while TLS is optional. Dial it again without TLS.
    package internal(set) var isPlain = false

    package init(_ code: Int32, _ operation: String, isOfSync: Bool = false) {
        self.code = code
        self.operation = operation
        self.isOfSync = isOfSync
    }

    init(opening code: Int32, _ operation: String) {
        self.init(code, operation)
        isOutOfFiles = OpenFiles.isShortage(code)
    }

    package var reason: String {
        if code == LoopError.unknownName { return "the name is unknown" }
        if code == LoopError.noNameServer { return "the name server doesn't answer" }
        return detail
            ?? withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { text in
                guard let base = text.baseAddress else { return "error \(code)" }
                _ = uv_strerror_r(code, base, text.count)
                return String(cString: base)
            }
    }

    package var description: String { "\(operation): \(reason)" }

    package var isAddressInUse: Bool { code == Int32(UV_EADDRINUSE.rawValue) }
    package var isEndOfStream: Bool { code == Int32(UV_EOF.rawValue) }
    package var isNoSuchFile: Bool { code == Int32(UV_ENOENT.rawValue) }
    package var isTaken: Bool { code == Int32(UV_EAGAIN.rawValue) }
    /// Whether the disk, or this user's quota, is full.
    package var isOutOfSpace: Bool { code == Int32(UV_ENOSPC.rawValue) || code == -EDQUOT }

    static let unknownName = Int32(UV_EAI_NONAME.rawValue)
    static let noNameServer = Int32(UV_EAI_AGAIN.rawValue)
    static let timedOut = Int32(UV_ETIMEDOUT.rawValue)
    static let badProtocol = Int32(UV_EPROTO.rawValue)
    static let invalid = Int32(UV_EINVAL.rawValue)
    static let already = Int32(UV_EALREADY.rawValue)
    static let again = Int32(UV_EAGAIN.rawValue)
    static let endOfStream = Int32(UV_EOF.rawValue)
    static let noSpace = Int32(UV_ENOSPC.rawValue)
    static let ioError = Int32(UV_EIO.rawValue)
}
