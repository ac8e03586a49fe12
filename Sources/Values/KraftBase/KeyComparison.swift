/// Whether `a` comes before `b` in byte order. It compares eight bytes at a time.
@inlinable @inline(__always)
package func precedes(_ a: [UInt8], _ b: [UInt8]) -> Bool {
    a.withUnsafeBytes { a in b.withUnsafeBytes { precedes(a, $0) } }
}

@inlinable @inline(__always)
package func precedes(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Bool {
    let common: Int = min(a.count, b.count)
    var offset: Int = 0
    while offset + 8 <= common {
        let left: UInt64 = a.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        let right: UInt64 = b.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        if left != right { return left.bigEndian < right.bigEndian }
        offset += 8
    }
    while offset < common, a[offset] == b[offset] { offset += 1 }
    return offset < common ? a[offset] < b[offset] : a.count < b.count
}

extension KeyBytes {
    package func precedes(_ other: KeyBytes) -> Bool { KraftBase.precedes(bytes, other.bytes) }
}
