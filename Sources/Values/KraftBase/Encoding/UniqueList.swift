/// A growing list that has one owner. Unlike an `Array`, it counts no references and doesn't check
/// for uniqueness, which would cost more than the coding of an item. It does check each index.
struct UniqueList<Element>: ~Copyable {
    /// The pointer is safe because the list owns its memory, and lends it only to closures. The first
    /// `count` elements are initialized.
    private var storage = UnsafeMutableBufferPointer<Element>(start: nil, count: 0)
    private(set) var count: Int = 0

    /// The size of the first allocation. `malloc` keeps blocks up to this size for each thread.
    private static var firstSizeBytes: Int { 1_024 }
    private static var keptSizeBytes: Int { 16 << 10 }

    deinit { storage.baseAddress?.deinitialize(count: count).deallocate() }

    var indices: Range<Int> { 0..<count }

    subscript(index: Int) -> Element {
        @inline(__always) unsafeAddress { UnsafePointer(address(of: index)) }
        @inline(__always) unsafeMutableAddress { address(of: index) }
    }

    @inline(__always)
    private func address(of index: Int) -> UnsafeMutablePointer<Element> {
        precondition(UInt(bitPattern: index) < UInt(bitPattern: count), "an index is out of range")
        return storage.baseAddress.unsafelyUnwrapped + index
    }

    @inline(__always)
    mutating func append(_ element: Element) {
        if count == storage.count { grow(by: 1) }
        storage.initializeElement(at: count, to: element)
        count += 1
    }

    /// Keeps the memory, unless it is unusually large.
    @inline(__always)
    mutating func removeAll() {
        guard storage.count <= Self.keptSizeBytes / MemoryLayout<Element>.stride else {
            self = UniqueList()
            return
        }
        if count > 0 { storage.baseAddress?.deinitialize(count: count) }
        count = 0
    }

    @inline(never)
    private mutating func grow(by extra: Int) {
        let least: Int = Self.firstSizeBytes / MemoryLayout<Element>.stride
        let capacity: Int = max(2 * (count + extra), least)
        let larger: UnsafeMutablePointer<Element> = .allocate(capacity: capacity)
        if let smaller = storage.baseAddress {
            larger.moveInitialize(from: smaller, count: count)
            smaller.deallocate()
        }
        storage = UnsafeMutableBufferPointer(start: larger, count: capacity)
    }
}

extension UniqueList<UInt8> {
    @inline(__always)
    mutating func append(contentsOf bytes: UnsafeRawBufferPointer) {
        guard let source = bytes.baseAddress else { return }
        if bytes.count > storage.count - count { grow(by: bytes.count) }
        UnsafeMutableRawPointer(storage.baseAddress)?.advanced(by: count)
            .copyMemory(from: source, byteCount: bytes.count)
        count += bytes.count
    }

    mutating func removeLast(_ removed: Int) {
        precondition(removed >= 0 && removed <= count, "more bytes are removed than there are")
        count -= removed
    }

    mutating func insert(_ byte: UInt8, at index: Int) {
        append(byte)
        let gap: UnsafeMutablePointer<UInt8> = address(of: index)
        (gap + 1).update(from: gap, count: count - 1 - index)
        gap.pointee = byte
    }

    func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        body(UnsafeRawBufferPointer(start: storage.baseAddress, count: count))
    }
}
