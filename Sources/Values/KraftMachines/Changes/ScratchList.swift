/// A list that is filled and emptied for each command. It uses unsafe memory, because an array's
/// checks for sharing and its reference counts would cost more than the work itself.
struct ScratchList<Element: BitwiseCopyable>: ~Copyable {
    /// More memory than this is freed when the list is emptied.
    private static var keptBytes: Int { 64 << 10 }

    private var start: UnsafeMutablePointer<Element> = .allocate(capacity: 1)
    private var capacity: Int = 1
    /// `0 <= count <= capacity`.
    private(set) var count: Int = 0

    init() {}

    deinit { start.deallocate() }

    /// Valid until the list changes.
    var elements: UnsafeMutableBufferPointer<Element> { .init(start: start, count: count) }

    /// Adds elements, which the caller must initialize. Returns the first of them.
    @inline(__always)
    mutating func extend(by added: Int) -> UnsafeMutablePointer<Element> {
        if count + added > capacity { resize(to: 2 * count + added) }
        defer { count += added }
        return start + count
    }

    @inline(__always)
    mutating func removeAll() {
        count = 0
        if capacity > Self.keptBytes / MemoryLayout<Element>.stride { resize(to: 1) }
    }

    @inline(never)
    private mutating func resize(to capacity: Int) {
        let resized: UnsafeMutablePointer<Element> = .allocate(capacity: capacity)
        resized.initialize(from: start, count: count)
        start.deallocate()
        (start, self.capacity) = (resized, capacity)
    }
}
