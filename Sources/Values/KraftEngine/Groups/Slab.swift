/// A growing array whose elements are used in place. The engine keeps its groups and peers in
/// slabs.
///
/// Reading from an `Array` copies the element. For a large element that holds references, the copy
/// costs more than the work it is made for. Here neither reads nor calls copy. Elements may be
/// non-copyable, so that the compiler rejects accidental copies.
struct Slab<Element: ~Copyable>: ~Copyable {
    private var base: UnsafeMutablePointer<Element>
    private var capacity: Int
    private(set) var count = 0

    init() {
        capacity = 0
        base = .allocate(capacity: 0)
    }

    deinit {
        base.deinitialize(count: count)
        base.deallocate()
    }

    var indices: Range<Int> { 0..<count }

    subscript(index: Int) -> Element {
        @inline(__always)
        unsafeAddress {
            precondition(index >= 0 && index < count, "beyond the slab")
            return UnsafePointer(base + index)
        }
        @inline(__always)
        unsafeMutableAddress {
            precondition(index >= 0 && index < count, "beyond the slab")
            return base + index
        }
    }

    /// For types that wrap a slab and give access to its elements in place.
    @inline(__always)
    func pointer(to index: Int) -> UnsafeMutablePointer<Element> {
        precondition(index >= 0 && index < count, "beyond the slab")
        return base + index
    }

    mutating func append(_ element: consuming Element) {
        if count == capacity { grow() }
        (base + count).initialize(to: element)
        count += 1
    }

    /// The elements behind it move up.
    mutating func remove(at index: Int) {
        pointer(to: index).deinitialize(count: 1)
        count -= 1
        (base + index).moveInitialize(from: base + index + 1, count: count - index)
    }

    private mutating func grow() {
        capacity = max(8, capacity * 2)
        let larger = UnsafeMutablePointer<Element>.allocate(capacity: capacity)
        larger.moveInitialize(from: base, count: count)
        base.deallocate()
        base = larger
    }
}
