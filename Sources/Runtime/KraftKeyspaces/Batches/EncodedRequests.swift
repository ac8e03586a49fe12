/// Commands or queries with their keys, encoded into one buffer.
package struct EncodedRequests: Sendable {
    private static let sizeLimitBytes: Int = 4 << 20

    private var bytes: ByteWriter
    /// Where each key and then its request end in `bytes`, after a 0.
    private var borders: [Int] = [0]

    package init(capacity: Int) {
        let capacity: Int = min(capacity, 1_024)
        bytes = ByteWriter(capacity: 64 * capacity)
        borders.reserveCapacity(2 * capacity + 1)
    }

    package var count: Int { borders.count / 2 }
    /// Whether further requests should wait for the next batch. This bounds a call's memory, and the
    /// bytes that share one deadline.
    package var isFull: Bool { bytes.count >= Self.sizeLimitBytes }

    package mutating func append(on key: [UInt8], _ encode: (inout ByteWriter) -> Void) {
        key.withUnsafeBytes { bytes.write(raw: $0) }
        borders.append(bytes.count)
        encode(&bytes)
        borders.append(bytes.count)
    }

    /// Lends all requests at once, as a function of their indexes.
    @inline(__always)
    func withAll(_ body: ((Int) -> UnsafeRawBufferPointer) -> Void) {
        bytes.bytes.withUnsafeBytes { bytes in
            body { .init(rebasing: bytes[borders[2 * $0 + 1]..<borders[2 * $0 + 2]]) }
        }
    }

    @inline(__always)
    func with<Value>(
        _ index: Int,
        _ body: (_ key: UnsafeRawBufferPointer, _ request: UnsafeRawBufferPointer) -> Value
    ) -> Value {
        bytes.bytes.withUnsafeBytes { bytes in
            let middle: Int = borders[2 * index + 1]
            return body(
                .init(rebasing: bytes[borders[2 * index]..<middle]),
                .init(rebasing: bytes[middle..<borders[2 * index + 2]]))
        }
    }
}
