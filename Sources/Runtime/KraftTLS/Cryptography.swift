import CKraftOpenSSL

/// Hashes, HMAC and secure random numbers from OpenSSL, for access tokens and signed requests.
package enum Cryptography {
    /// Returns cryptographically secure random bytes. Traps if the system has none.
    package static func random(byteCount: Int) -> [UInt8] {
        startOpenSSL()
        var bytes = [UInt8](repeating: 0, count: byteCount)
        guard RAND_bytes(&bytes, Int32(byteCount)) == 1 else {
            preconditionFailure("the system has no random numbers: \(lastOpenSSLError())")
        }
        return bytes
    }

    /// Looked up once, which saves half of the time of each hash. Unsafe, but never changed.
    nonisolated(unsafe) private static let sha256Digest = made(digest(named: "SHA256"))
    nonisolated(unsafe) private static let md5Digest = digest(named: "MD5", properties: "-fips")
    nonisolated(unsafe) private static let sha1Digest = made(digest(named: "SHA1"))

    private static func digest(named name: String, properties: String? = nil) -> OpaquePointer? {
        startOpenSSL()
        return EVP_MD_fetch(nil, name, properties)
    }

    /// SHA-256.
    package static func sha256(_ bytes: [UInt8]) -> [UInt8] {
        var hash = [UInt8](repeating: 0, count: 32)
        guard EVP_Digest(bytes, bytes.count, &hash, nil, sha256Digest, nil) == 1 else {
            preconditionFailure("no hash: \(lastOpenSSLError())")
        }
        return hash
    }

    /// MD5, for protocols that have it as a checksum. Empty where the system forbids it.
    package static func md5(_ bytes: [UInt8]) -> [UInt8] {
        var sum = [UInt8](repeating: 0, count: 16)
        guard let md5Digest, EVP_Digest(bytes, bytes.count, &sum, nil, md5Digest, nil) == 1 else {
            return []
        }
        return sum
    }

    /// SHA-1, by which Redis' clients name their scripts.
    package static func sha1(_ bytes: [UInt8]) -> [UInt8] {
        var hash = [UInt8](repeating: 0, count: 20)
        guard EVP_Digest(bytes, bytes.count, &hash, nil, sha1Digest, nil) == 1 else {
            preconditionFailure("no hash: \(lastOpenSSLError())")
        }
        return hash
    }

    /// HMAC with SHA-256.
    package static func hmac(of bytes: [UInt8], key: [UInt8]) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: 32)
        guard HMAC(sha256Digest, key, Int32(key.count), bytes, bytes.count, &code, nil) != nil
        else {
            preconditionFailure("no signature: \(lastOpenSSLError())")
        }
        return code
    }

    /// Compares two hashes in constant time, so that the timing doesn't reveal where they differ.
    package static func areEqual(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.count == b.count && CRYPTO_memcmp(a, b, a.count) == 0
    }
}

extension [UInt8] {
    package var hex: String {
        let digits = Array("0123456789abcdef".utf8)
        return String(
            decoding: flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
    }
}
