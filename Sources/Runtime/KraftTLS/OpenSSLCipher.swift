import COpenSSL
import KraftLoop

/// One end of a TLS connection. OpenSSL reads and writes the loop's buffers through a stream of ours.
final class OpenSSLCipher: Cipher {
    /// The most that one record holds.
    private static let recordBytes = 16 << 10

    private let context: TLSContext
    private let role: TLSRole
    private let ssl: OpaquePointer
    // Valid only during a call. Unchecked: OpenSSL's callbacks use them while no access is open.
    @exclusivity(unchecked) fileprivate var input = UnsafeRawBufferPointer(start: nil, count: 0)
    @exclusivity(unchecked) fileprivate var output: ScratchBytes?
    /// Why a valid certificate was refused.
    private var refusal: String?

    private(set) var isOpen = false
    private(set) var hasEnded = false

    init(_ context: TLSContext, _ role: TLSRole) {
        (self.context, self.role, ssl) = (context, role, made(SSL_new(context.handle)))
        let bio = made(BIO_new(streamMethod))
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(ssl, bio, bio)
        switch role {
        case .server, .node(dials: false): SSL_set_accept_state(ssl)
        case .client, .node(dials: true): SSL_set_connect_state(ssl)
        }
        if role != .server {
            SSL_set_verify(ssl, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, verifies)
        }
        if case .client(let host, _) = role,
            host == "localhost" || !NetworkAddress(host: host, port: 0).isLiteral
        {
            _ = kraft_ssl_set_host_name(ssl, host)
        }
    }

    deinit { SSL_free(ssl) }

    func open(
        _ bytes: UnsafeRawBufferPointer, plain: ScratchBytes, output: ScratchBytes
    ) throws(CipherError) {
        (input, self.output) = (bytes, output)
        defer { input = UnsafeRawBufferPointer(start: nil, count: 0) }
        repeat {
            let size = OpenSSLCipher.recordBytes
            let count = SSL_read(ssl, plain.room(for: size), Int32(size))
            if !isOpen { isOpen = SSL_is_init_finished(ssl) == 1 }
            guard count > 0 else { return try stopped(count) }
            plain.count += Int(count)
        } while !input.isEmpty || SSL_has_pending(ssl) == 1
    }

    /// OpenSSL has stopped reading. `SSL_get_error` would also report what others have left on this thread.
    private func stopped(_ result: Int32) throws(CipherError) {
        if SSL_want(ssl) == SSL_READING { return }
        guard isOpen, SSL_get_error(ssl, result) == SSL_ERROR_ZERO_RETURN else { throw failure() }
        hasEnded = true
    }

    func seal(_ bytes: UnsafeRawBufferPointer, output: ScratchBytes) throws(CipherError) {
        self.output = output
        var written = 0
        guard SSL_write_ex(ssl, bytes.baseAddress, bytes.count, &written) == 1 else {
            throw failure()
        }
    }

    func end(output: ScratchBytes) {
        self.output = output
        if SSL_shutdown(ssl) < 0 { ERR_clear_error() }
    }

    private func failure() -> CipherError {
        let (error, verdict) = (lastOpenSSLError(), SSL_get_verify_result(ssl))
        if let refusal { return CipherError(refusal) }
        guard verdict != X509_V_OK else { return CipherError(error) }
        let reason = String(cString: X509_verify_cert_error_string(verdict))
        return CipherError("the other end's certificate is refused: \(reason)")
    }

    /// Whether a certificate of a trusted CA is that of the expected party.
    fileprivate func accepts(_ certificate: Certificate) -> Bool {
        switch role {
        case .server: break
        case .node:
            if certificate.nodeNames.isDisjoint(with: context.nodeNames) {
                refusal =
                    "the other end's certificate isn't that of a node of this cluster: it lacks "
                    + "the name \(context.nodeNames.min() ?? "")"
            }
        case .client(let host, let clusterID):
            let names = clusterID.map { [Certificate.nodeName, "\(Certificate.nodeName)/\($0)"] }
            let flags = UInt32(X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS)
            if certificate.nodeNames.isDisjoint(with: names ?? []),
                X509_check_ip_asc(certificate.handle, host, 0) != 1,
                X509_check_host(certificate.handle, host, 0, flags, nil) != 1
            {
                refusal = "the other end's certificate isn't for the host \(host)"
            }
        }
        return refusal == nil
    }
}

// MARK: Callbacks

private func cipher(of bio: OpaquePointer?) -> OpenSSLCipher {
    Unmanaged<OpenSSLCipher>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
}

/// Called for each certificate of the other end's chain, its own last.
private func verifies(_ isValid: Int32, _ check: OpaquePointer?) -> Int32 {
    guard isValid == 1, X509_STORE_CTX_get_error_depth(check) == 0 else { return isValid }
    let ssl = OpaquePointer(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()))
    guard let own = X509_STORE_CTX_get0_cert(check), X509_up_ref(own) == 1 else { return 0 }
    if cipher(of: SSL_get_rbio(ssl)).accepts(Certificate(own)) { return 1 }
    X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED)
    return 0
}

/// Unsafe, but never changed once it is made.
nonisolated(unsafe) private let streamMethod: OpaquePointer = {
    let method = made(BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "kraft"))
    BIO_meth_set_read(method) { bio, target, capacity in
        let cipher = cipher(of: bio)
        let count = min(Int(capacity), cipher.input.count)
        kraft_bio_clear_retry(bio)
        guard count > 0, let target, let source = cipher.input.baseAddress else {
            kraft_bio_retry_read(bio)
            return -1
        }
        UnsafeMutableRawPointer(target).copyMemory(from: source, byteCount: count)
        cipher.input = UnsafeRawBufferPointer(rebasing: cipher.input[count...])
        return Int32(count)
    }
    BIO_meth_set_write(method) { bio, source, count in
        guard count > 0, let source, let output = cipher(of: bio).output else { return 0 }
        output.room(for: Int(count)).copyMemory(from: source, byteCount: Int(count))
        output.count += Int(count)
        return count
    }
    BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
    return method
}()
