import CKraftUV

#if canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#else
    import Darwin
#endif

/// A few numbers that record what a thread was doing when the process trapped (crashed). A node
/// writes here which log entry it is applying, so that after a restart it knows which group's state
/// machine has crashed it. See `TrappedGroups`.
///
/// Setting a number is an ordinary memory write. A signal handler saves the numbers to a file only
/// after a trap inside `watch`.
///
/// `@unchecked Sendable`: used by one thread at a time.
package final class CrashRecord: @unchecked Sendable {
    private static let wordCount = 512
    /// How many numbers the owner can use. They are initially zero.
    package static let count = wordCount - 1

    /// The first word says whether there was a trap.
    private let words: UnsafeMutablePointer<UInt64>
    private let record: UnsafeMutablePointer<kraft_crash_record>
    private let file: Int32
    /// The record that owns the file, if this record shares another's.
    private var owner: CrashRecord?
    /// Whether the last process that used the file trapped in watched code. The numbers are then
    /// those at that moment.
    package let hasTrapped: Bool

    /// Opens the file or creates it.
    package init(_ path: String) throws(LoopError) {
        file = kraft_open(path, O_RDWR | O_CREAT, 0o600)
        guard file >= 0 else { throw LoopError(file, "open \(path)") }
        words = .allocate(capacity: CrashRecord.wordCount)
        words.initialize(repeating: 0, count: CrashRecord.wordCount)
        record = .allocate(capacity: 1)
        record.initialize(
            to: kraft_crash_record(words: words, count: CrashRecord.wordCount, file: file))
        _ = pread(file, words, CrashRecord.wordCount * 8, 0)
        hasTrapped = words[0] == 1
        words[0] = 0
        kraft_trap_install()
    }

    /// A record for another thread. After a trap, its numbers replace the first ones of `other`.
    package init(first count: Int, of other: CrashRecord) {
        (file, owner, hasTrapped) = (other.file, other, false)
        words = .allocate(capacity: 1 + count)
        words.initialize(repeating: 0, count: 1 + count)
        record = .allocate(capacity: 1)
        record.initialize(to: kraft_crash_record(words: words, count: 1 + count, file: file))
    }

    deinit {
        if owner == nil { _ = close(file) }
        record.deallocate()
        words.deallocate()
    }

    package subscript(index: Int) -> UInt64 {
        get { words[1 + index] }
        set { words[1 + index] = newValue }
    }

    /// The address of a number. Valid as long as the record exists.
    package func pointer(to index: Int) -> UnsafeMutablePointer<UInt64> { words + 1 + index }

    /// Writes the numbers to the file, so that they also survive an ordinary end of the process. A
    /// power cut may lose them.
    package func save() {
        // If this fails, the next process may trap once more.
        _ = pwrite(file, words, CrashRecord.wordCount * 8, 0)
    }

    /// Runs code on this thread that may trap.
    @inline(__always)
    package func watch<Result>(_ body: () -> Result) -> Result {
        kraft_trap_watch(record)
        defer { kraft_trap_watch(nil) }
        return body()
    }
}
