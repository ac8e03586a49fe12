import CKraftXXHash

/// The XXH3 of bytes that arrive in parts. Equals the XXH3 of all bytes at once, with seed 0.
package struct RunningChecksum: ~Copyable {
    private let state: OpaquePointer

    package init() {
        guard let state = XXH3_createState() else { fatalError("no memory for a checksum") }
        self.state = state
        XXH3_64bits_reset(state)
    }

    deinit { XXH3_freeState(state) }

    package mutating func add(_ bytes: UnsafeRawBufferPointer) {
        guard !bytes.isEmpty else { return }
        XXH3_64bits_update(state, bytes.baseAddress, bytes.count)
    }

    /// The checksum of all bytes so far.
    package var value: UInt64 { XXH3_64bits_digest(state) }

    /// The checksum of these bytes.
    package static func of(_ bytes: some Collection<UInt8>) -> UInt64 {
        Array(bytes).withUnsafeBytes { LogFormat.checksum($0, seed: 0) }
    }
}
