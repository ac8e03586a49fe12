/// Holds a copy of a reply until the task that awaits it resumes. The loop's own buffer is valid
/// only during the callback.
///
/// A reply of up to 24 bytes is stored inline, and so needs no allocation.
package struct ReplyBytes {
    private var short: (UInt64, UInt64, UInt64) = (0, 0, 0)
    private var shortCount = 0
    private var long: [UInt8] = []

    package init() {}

    /// Copies the reply. Call it at most once.
    package mutating func keep(_ bytes: UnsafeRawBufferPointer) {
        guard bytes.count <= MemoryLayout.size(ofValue: short) else {
            long = Array(bytes)
            return
        }
        shortCount = bytes.count
        withUnsafeMutableBytes(of: &short) { $0.copyMemory(from: bytes) }
    }

    package func withBytes<Value, Failure: Error>(
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Value
    ) throws(Failure) -> Value {
        guard long.isEmpty else {
            return try long.withUnsafeBufferPointer { bytes throws(Failure) in
                try body(UnsafeRawBufferPointer(bytes))
            }
        }
        return try withUnsafePointer(to: short) { bytes throws(Failure) in
            try body(UnsafeRawBufferPointer(start: bytes, count: shortCount))
        }
    }
}
