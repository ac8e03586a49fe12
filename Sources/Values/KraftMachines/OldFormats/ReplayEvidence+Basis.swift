extension ReplayEvidence {
    /// Reads the `ReplayFingerprint.basis` that a baseline of format 6 has in place of evidence: the summary
    /// (8 bytes), the size of one value (4 bytes), and that value, or its first byte if it is too large.
    init(oldBasis bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        self.init(summary: try reader.read())
        let sizeBytes = Int(try reader.read(UInt32.self))
        if sizeBytes > 0 { samples = [Sample(sizeBytes: sizeBytes, bytes: Array(bytes[12...]))] }
    }
}
