import CKraftOpenSSL
import KraftBase
import KraftLoop

/// An OpenSSL context with the trusted CAs and, on a node, its certificate and key. `init` checks
/// the certificate as a peer would, so a bad file is reported before any connection uses it.
/// `TLSSource` makes another context when the files change.
///
/// `@unchecked Sendable`: nothing changes it after `init`, and OpenSSL lets threads share a
/// context.
final class TLSContext: @unchecked Sendable {
    /// The ALPN name, with its length in front, that nodes offer if they can repeat the handshake
    /// on an open connection. See `OpenSSLCipher`.
    static let renewalProtocol: [UInt8] = [7] + Array("kraft/1".utf8)

    let handle: OpaquePointer
    /// This node's `kraft://node` names. Another node's certificate must have one of them. Empty
    /// for clients.
    private(set) var nodeNames: Set<String> = []
    /// See `CipherSource.hosts`.
    private(set) var hosts: [String] = []
    /// The validity period of the certificate in the node's chain that expires first. Nil for
    /// clients.
    private(set) var term: CertificateTerm?
    /// See `CipherSource.authorities`. Their order in the file doesn't matter.
    private(set) var authorities: String = ""

    /// - Parameter files: The CAs, then a node's certificate and its key. Without any, the system's
    ///   CAs are trusted.
    /// - Parameter earlier: The context that this one replaces. Both must share a node name.
    init(_ files: [WatchedFile], replacing earlier: TLSContext?) throws(KraftError) {
        startOpenSSL()
        handle = made(SSL_CTX_new(TLS_method()))
        ERR_clear_error()
        defer { ERR_clear_error() }
        guard kraft_ssl_restrict(handle) == 1 else {
            throw KraftError(.configuration, "tls: \(lastOpenSSLError())")
        }
        guard let authorities = files.first else {
            SSL_CTX_set_default_verify_paths(handle)
            return
        }
        let store = SSL_CTX_get_cert_store(handle)
        let trusted: [Certificate] = try Certificate.all(in: authorities)
        for authority in trusted { X509_STORE_add_cert(store, authority.handle) }
        let hashes: Set<UInt32> = Set(trusted.map(\.keyHash))
        self.authorities = "\(hashes.count).\(String(hashes.reduce(0, ^), radix: 16))"
        // The file may have only an intermediate CA, so that other children of its root aren't
        // trusted.
        X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
        guard files.count == 3 else { return }
        SSL_CTX_set_alpn_select_cb(handle, selectsProtocol, nil)
        try use(files[1], key: files[2], authorities: authorities)
        if let earlier, earlier.nodeNames.isDisjoint(with: nodeNames) {
            throw files[1].fault(
                "other nodes would refuse it: it lacks the name \(earlier.nodeNames.min() ?? "")")
        }
    }

    deinit { SSL_CTX_free(handle) }

    private func use(
        _ file: WatchedFile, key keyFile: WatchedFile, authorities: WatchedFile
    ) throws(KraftError) {
        let (chain, key) = (try Certificate.all(in: file), try PrivateKey(in: keyFile))
        guard X509_check_private_key(chain[0].handle, key.handle) == 1 else {
            throw keyFile.fault("isn't the key of the first certificate in \(file.path)")
        }
        guard SSL_CTX_use_certificate(handle, chain[0].handle) == 1,
            SSL_CTX_use_PrivateKey(handle, key.handle) == 1,
            chain.dropFirst().allSatisfy({ kraft_ssl_add_issuer(handle, $0.handle) == 1 })
        else { throw file.fault(lastOpenSSLError()) }
        (nodeNames, hosts) = (chain[0].nodeNames, chain[0].hosts)
        guard !nodeNames.isEmpty else {
            throw file.fault(
                "isn't a node's certificate: it needs the alternative name URI:\(Certificate.nodeName)"
            )
        }
        for purpose in [X509_PURPOSE_SSL_SERVER, X509_PURPOSE_SSL_CLIENT] {
            do throws(CipherError) {
                term = try verified(chain, for: purpose).map(\.term).min { $0.end < $1.end }
            } catch {
                throw file.fault("nodes that trust \(authorities.path) refuse it: \(error.reason)")
            }
        }
    }

    /// Checks a certificate as another node would. Returns it with all its issuers.
    func verified(
        _ chain: [Certificate], for purpose: Int32
    ) throws(CipherError) -> [Certificate] {
        let (check, issuers) = (made(X509_STORE_CTX_new()), made(OPENSSL_sk_new_null()))
        defer {
            X509_STORE_CTX_free(check)
            OPENSSL_sk_free(issuers)
            ERR_clear_error()
        }
        for issuer in chain.dropFirst() {
            OPENSSL_sk_push(issuers, UnsafeRawPointer(issuer.handle))
        }
        ERR_clear_error()
        X509_STORE_CTX_init(check, SSL_CTX_get_cert_store(handle), chain[0].handle, issuers)
        X509_STORE_CTX_set_purpose(check, purpose)
        guard X509_verify_cert(check) == 1 else {
            let code = X509_STORE_CTX_get_error(check)
            let hint =
                code == X509_V_ERR_INVALID_PURPOSE ? "; it needs serverAuth and clientAuth" : ""
            throw CipherError(String(cString: X509_verify_cert_error_string(Int(code))) + hint)
        }
        return Certificate.all(inStack: X509_STORE_CTX_get0_chain(check))
    }
}

/// Agrees to `renewalProtocol`, and ignores the protocols that other clients offer.
private func selectsProtocol(
    _: OpaquePointer?, _ selected: UnsafeMutablePointer<UnsafePointer<UInt8>?>?,
    _ selectedCount: UnsafeMutablePointer<UInt8>?, _ offered: UnsafePointer<UInt8>?,
    _ offeredCount: UInt32, _: UnsafeMutableRawPointer?
) -> Int32 {
    let list = UnsafeBufferPointer(start: offered, count: Int(offeredCount))
    guard let offered, list.starts(with: TLSContext.renewalProtocol) else {
        return SSL_TLSEXT_ERR_NOACK
    }
    selected?.pointee = offered + 1
    selectedCount?.pointee = offered.pointee
    return SSL_TLSEXT_ERR_OK
}
