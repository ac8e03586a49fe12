import COpenSSL

/// What tokens need of OpenSSL.
package enum Secrets {
    package static func random(byteCount: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: byteCount)
        guard RAND_bytes(&bytes, Int32(byteCount)) == 1 else {
            preconditionFailure("the system has no random numbers: \(lastOpenSSLError())")
        }
        return bytes
    }

    /// Looked up once, which saves half of the time of each hash. Unsafe, but never changed.
    nonisolated(unsafe) private static let sha256 = made(EVP_MD_fetch(nil, "SHA256", nil))

    /// SHA-256.
    package static func hash(_ bytes: [UInt8]) -> [UInt8] {
        var hash = [UInt8](repeating: 0, count: 32)
        guard EVP_Digest(bytes, bytes.count, &hash, nil, sha256, nil) == 1 else {
            preconditionFailure("no hash: \(lastOpenSSLError())")
        }
        return hash
    }

    /// HMAC with SHA-256.
    package static func signature(of bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: 32)
        guard HMAC(sha256, key, Int32(key.count), bytes, bytes.count, &code, nil) != nil else {
            preconditionFailure("no signature: \(lastOpenSSLError())")
        }
        return code
    }

    /// Takes the same time wherever two hashes differ.
    package static func areEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.count == b.count && CRYPTO_memcmp(a, b, a.count) == 0
    }
}

extension [UInt8] {
    package var hex: String {
        map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }
}
