import CKraftOpenSSL
import Foundation
import KraftBase
import KraftLoop

// Swift wrappers that own OpenSSL's certificates and private keys. `TLSContext` loads them from PEM
// files, and `CertificateAuthority` creates them.

/// An X.509 certificate. `@unchecked Sendable`: nothing changes it once it is signed.
final class Certificate: @unchecked Sendable {
    /// The alternative name that marks a node, perhaps followed by a slash and a cluster's name.
    static let nodeName = "kraft://node"

    let handle: OpaquePointer

    /// Takes ownership of one reference to an `X509`.
    init(_ handle: OpaquePointer) { self.handle = handle }

    deinit { X509_free(handle) }

    /// All certificates in a file. Throws if there is none, or if one is damaged or cut off.
    static func all(in file: WatchedFile) throws(KraftError) -> [Certificate] {
        let (all, isWhole) = file.withBIO { bio in
            var all: [Certificate] = []
            while let next = PEM_read_bio_X509_AUX(bio, nil, noPassword, nil) {
                all.append(Certificate(next))
            }
            return (all, kraft_is_end_of_pem(ERR_peek_last_error()) != 0)
        }
        guard isWhole else {
            throw file.fault("certificate \(all.count + 1) is damaged or cut off")
        }
        guard !all.isEmpty else { throw file.fault("has no certificate in PEM") }
        return all
    }

    /// The certificates in one of OpenSSL's stacks, each with a reference of its own.
    static func all(inStack stack: OpaquePointer?) -> [Certificate] {
        (0..<max(0, OPENSSL_sk_num(stack))).map { index in
            let certificate = made(OpaquePointer(OPENSSL_sk_value(stack, index)))
            X509_up_ref(certificate)
            return Certificate(certificate)
        }
    }

    /// The alternative name that a certificate needs for a host, as `openssl` writes it.
    static func alternativeName(for host: String) -> String {
        let isAddress = host != "localhost" && NetworkAddress(host: host, port: 0).isLiteral
        return isAddress ? "IP:\(host)" : "DNS:\(host)"
    }

    /// The certificate's alternative names that mark it as a node's: see `nodeName`.
    var nodeNames: Set<String> {
        let uris = alternativeNames(GEN_URI).map { String(decoding: $0, as: UTF8.self) }
        return Set(uris.filter { "\($0)/".hasPrefix("\(Certificate.nodeName)/") })
    }

    /// A short hash of the public key, for warnings only.
    var keyHash: UInt32 {
        var digest = [UInt8](repeating: 0, count: 32)
        X509_pubkey_digest(handle, EVP_sha256(), &digest, nil)
        return digest.prefix(4).reduce(0) { $0 << 8 | UInt32($1) }
    }

    /// The host names among its alternative names, then the addresses.
    var hosts: [String] {
        let names = alternativeNames(GEN_DNS).map { String(decoding: $0, as: UTF8.self) }
        let addresses = alternativeNames(GEN_IPADD).compactMap { (bytes: [UInt8]) -> String? in
            guard bytes.count == 4 || bytes.count == 16 else { return nil }
            var text = [CChar](repeating: 0, count: 64)
            guard inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &text, 64) != nil else {
                return nil
            }
            return String(decoding: text.prefix { $0 != 0 }.map { UInt8($0) }, as: UTF8.self)
        }
        return names + addresses
    }

    /// - Parameter kind: A type of name whose value is an ASN.1 string, such as `GEN_DNS`.
    private func alternativeNames(_ kind: Int32) -> [[UInt8]] {
        guard let list = X509_get_ext_d2i(handle, NID_subject_alt_name, nil, nil) else { return [] }
        let names = OpaquePointer(list)
        defer { GENERAL_NAMES_free(names) }
        var found: [[UInt8]] = []
        for index in 0..<max(0, OPENSSL_sk_num(names)) {
            guard
                let name = OPENSSL_sk_value(names, index)?.assumingMemoryBound(
                    to: GENERAL_NAME.self
                ).pointee, name.type == kind, let value = name.d.ia5?.pointee
            else { continue }
            found.append(Array(UnsafeBufferPointer(start: value.data, count: Int(value.length))))
        }
        return found
    }

    var term: CertificateTerm {
        func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int {
            var parts = tm()
            return ASN1_TIME_to_tm(time, &parts) == 1 ? Int(timegm(&parts)) : 0
        }
        return CertificateTerm(
            subject: written { X509_NAME_print_ex($0, X509_get_subject_name(handle), 0, 0) },
            start: seconds(X509_get0_notBefore(handle)), end: seconds(X509_get0_notAfter(handle)))
    }

    var pem: String { written { PEM_write_bio_X509($0, handle) } }
}

/// A private key. `@unchecked Sendable`: nothing changes it.
final class PrivateKey: @unchecked Sendable {
    let handle: OpaquePointer

    init() {
        startOpenSSL()
        handle = made(kraft_new_key())
    }

    init(in file: WatchedFile) throws(KraftError) {
        guard let handle = file.withBIO({ PEM_read_bio_PrivateKey($0, nil, noPassword, nil) })
        else { throw file.fault("has no private key in PEM, or one that needs a password") }
        self.handle = handle
    }

    deinit { EVP_PKEY_free(handle) }

    var pem: String { written { PEM_write_bio_PrivateKey($0, handle, nil, nil, 0, nil, nil) } }
}

// MARK: Calling OpenSSL

/// Keeps OpenSSL usable while the process exits. The C function also runs before `main`, but only
/// because of this call: Swift compiles a function of a header only if something uses it.
func startOpenSSL() { kraft_start_openssl() }

/// Unwraps an object that OpenSSL has allocated. Traps if it is out of memory.
func made(_ object: OpaquePointer?) -> OpaquePointer {
    guard let object else { preconditionFailure("OpenSSL is out of memory: \(lastOpenSSLError())") }
    return object
}

/// Returns why the last OpenSSL call on this thread has failed, and clears the error queue.
func lastOpenSSLError() -> String {
    defer { ERR_clear_error() }
    return ERR_reason_error_string(ERR_peek_error()).map { String(cString: $0) } ?? "unknown error"
}

/// A password callback that refuses. Without it, OpenSSL would prompt on the terminal.
private func noPassword(
    _: UnsafeMutablePointer<CChar>?, _: Int32, _: Int32, _: UnsafeMutableRawPointer?
) -> Int32 { -1 }

/// The text that `write` writes to a stream.
private func written(_ write: (OpaquePointer) -> Int32) -> String {
    let bio = made(BIO_new(BIO_s_mem()))
    defer { BIO_free(bio) }
    _ = write(bio)
    var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(bio))
    BIO_read(bio, &bytes, Int32(bytes.count))
    return String(decoding: bytes, as: UTF8.self)
}

extension WatchedFile {
    fileprivate func withBIO<Result>(_ body: (OpaquePointer) -> Result) -> Result {
        startOpenSSL()
        // Append a line feed, because an empty array may have no address.
        return (bytes + [10]).withUnsafeBytes { bytes in
            let bio = made(BIO_new_mem_buf(bytes.baseAddress, Int32(bytes.count)))
            ERR_clear_error()
            defer {
                BIO_free(bio)
                ERR_clear_error()
            }
            return body(bio)
        }
    }
}
