/// The basis of a fingerprint that is a hash of encoded values. It tells a later program whether it
/// still encodes them in the same way. If it doesn't, another hash proves nothing.
struct EncodingSample {
    private static let limitBytes: Int = ReplayFingerprint.basisLimitBytes - 12

    /// A fact about the state that is found in another way: a digest, or the number of records.
    let summary: UInt64
    private let sizeBytes: UInt32
    /// One encoded value. If it is too large, only its first byte, where its version stands.
    private let bytes: [UInt8]

    init(_ encoded: [UInt8], summary: UInt64) {
        (self.summary, sizeBytes) = (summary, UInt32(clamping: encoded.count))
        bytes = encoded.count <= Self.limitBytes ? encoded : [encoded[0]]
    }

    init?(basis: [UInt8]) {
        guard basis.count >= 12 else { return nil }
        (summary, sizeBytes) = basis.withUnsafeBytes {
            (
                $0.loadUnaligned(as: UInt64.self).littleEndian,
                $0.loadUnaligned(fromByteOffset: 8, as: UInt32.self).littleEndian
            )
        }
        bytes = Array(basis[12...])
    }

    var basis: [UInt8] {
        var writer = ByteWriter(capacity: 12 + bytes.count)
        writer.write(summary)
        writer.write(sizeBytes)
        writer.write(raw: bytes)
        return writer.bytes
    }

    /// False if this program may encode the same values otherwise than the one that took the sample.
    ///
    /// - Parameter present: What this program would take as its sample.
    /// - Parameter type: The type that reads the sample, if there is one.
    func hasEncoding(of present: [UInt8], type: (any BinaryCodable.Type)?) -> Bool {
        if let type {
            // A program that can't read the sample would refuse a snapshot too.
            if bytes.count == sizeBytes { return type.reproduces(bytes) ?? true }
            guard type.reproduces(present) == true else { return false }
            // Kraft encodes the standard library's types.
            if type is any Encodable.Type, String(reflecting: type).hasPrefix("Swift.") {
                return true
            }
        }
        return present.first == bytes.first
            && (present.count == sizeBytes || ContentHash.isCodable(present))
    }
}

extension BinaryCodable {
    /// Whether the type writes the same content again. Nil if it can't read these bytes.
    fileprivate static func reproduces(_ bytes: [UInt8]) -> Bool? {
        bytes.withUnsafeBytes { stored in
            var (reader, writer): (ByteReader, ByteWriter) = (ByteReader(stored), ByteWriter())
            reader.content = .snapshot
            guard let value = try? Self(from: &reader) else { return nil }
            value.encode(into: &writer)
            return ContentHash.of(writer.bytes) == ContentHash.of(bytes)
        }
    }
}
