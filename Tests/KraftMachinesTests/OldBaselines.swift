import Testing

@testable import KraftMachines

extension ReplayFingerprint {
    /// The fingerprint that a node of format 6 has noted for the same state.
    func inFormat6() throws -> ReplayFingerprint {
        let evidence: ReplayEvidence = try #require(ReplayEvidence(in: self))
        let first: [UInt8] = evidence.samples.first?.bytes ?? []
        var basis = ByteWriter()
        basis.write(evidence.summary)
        basis.write(UInt32(evidence.samples.first?.sizeBytes ?? 0))
        basis.write(raw: first.count + 12 <= 200 ? first : [first[0]])
        return ReplayFingerprint(hash: hash, basis: basis.bytes)
    }
}
