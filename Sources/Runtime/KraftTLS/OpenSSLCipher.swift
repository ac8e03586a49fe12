import CKraftOpenSSL
import KraftLoop

/// One end of a TLS connection, implemented with OpenSSL. `TCPConnection` feeds it received bytes
/// and sends its output. OpenSSL touches no socket: a custom BIO (`streamMethod`) reads `input` and
/// appends to `output`.
///
/// Two nodes can *renew* a connection to exchange their current certificates without losing a byte.
/// If they have agreed on `TLSContext.renewalProtocol`, the alert `close_notify` ends only the TLS
/// session. The other end answers with its own, and a full handshake follows on the same stream.
final class OpenSSLCipher: Cipher {
    /// The most plaintext that one TLS record holds.
    private static let recordBytes = 16 << 10

    private let files: WatchedFiles<TLSContext>
    private let role: TLSRole
    /// What the other end's certificate was last checked against.
    private var context: TLSContext
    /// Unchecked: it changes only between calls of OpenSSL, and each record uses it.
    @exclusivity(unchecked) private var ssl: OpaquePointer
    // Valid only during a call. Unchecked: OpenSSL's callbacks use them while no access is open.
    @exclusivity(unchecked) fileprivate var input = UnsafeRawBufferPointer(start: nil, count: 0)
    @exclusivity(unchecked) fileprivate var output: ScratchBytes?
    /// Why a valid certificate was refused.
    private var refusal: String?
    /// This end has ended its session for a renewal, and reads until the other end has, too.
    private var isEndingSession = false

    private(set) var isOpen = false
    private(set) var hasEnded = false

    init(_ files: WatchedFiles<TLSContext>, _ role: TLSRole) {
        let context = files.value
        (self.files, self.role) = (files, role)
        self.context = context
        ssl = made(SSL_new(context.handle))
        prepareSession()
    }

    deinit { SSL_free(ssl) }

    private func prepareSession() {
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
        guard case .node(let dials) = role else { return }
        // A session must not take the first bytes of the next one.
        SSL_set_read_ahead(ssl, 0)
        let offer = TLSContext.renewalProtocol
        if dials { SSL_set_alpn_protos(ssl, offer, UInt32(offer.count)) }
    }

    func open(
        _ bytes: UnsafeRawBufferPointer, plain: ScratchBytes, output: ScratchBytes
    ) throws(CipherError) {
        (input, self.output) = (bytes, output)
        defer { input = UnsafeRawBufferPointer(start: nil, count: 0) }
        while true {
            let size = OpenSSLCipher.recordBytes
            ERR_clear_error()
            let count = SSL_read(ssl, plain.room(for: size), Int32(size))
            let status = count > 0 ? SSL_ERROR_NONE : SSL_get_error(ssl, count)
            if !isOpen, !isEndingSession { isOpen = SSL_is_init_finished(ssl) == 1 }
            switch status {
            case SSL_ERROR_NONE:
                plain.count += Int(count)
                if input.isEmpty, SSL_has_pending(ssl) == 0 { return }
            case SSL_ERROR_WANT_READ: return
            case SSL_ERROR_ZERO_RETURN where isOpen || isEndingSession:
                guard isRenewable else {
                    hasEnded = true
                    return
                }
                beginNextSession()
            default: throw failure(status)
            }
        }
    }

    func seal(_ bytes: UnsafeRawBufferPointer, output: ScratchBytes) throws(CipherError) {
        self.output = output
        var written = 0
        ERR_clear_error()
        let result = SSL_write_ex(ssl, bytes.baseAddress, bytes.count, &written)
        guard result == 1 else { throw failure(SSL_get_error(ssl, result)) }
    }

    /// Sends `close_notify`, unless the peer would take that for a renewal. Then the end of the TCP
    /// stream is the only signal.
    func end(output: ScratchBytes) {
        self.output = output
        if !isRenewable { endSession() }
    }

    private func endSession() {
        ERR_clear_error()
        if SSL_shutdown(ssl) < 0 { ERR_clear_error() }
    }

    // MARK: Renewing

    /// Whether both nodes have agreed on renewals. They need TLS 1.3: in earlier versions,
    /// `close_notify` lets the other end drop what it has yet to send.
    private var isRenewable: Bool {
        guard case .node = role, SSL_version(ssl) >= TLS1_3_VERSION else { return false }
        var name: UnsafePointer<UInt8>?
        var count: UInt32 = 0
        SSL_get0_alpn_selected(ssl, &name, &count)
        return count > 0
    }

    func recheck() -> String? {
        let current = files.value
        guard isOpen, current !== context, case .node(let dials) = role,
            let own = SSL_get1_peer_certificate(ssl)
        else { return nil }
        context = current
        let chain = [Certificate(own)] + Certificate.all(inStack: SSL_get_peer_cert_chain(ssl))
        do throws(CipherError) {
            _ = try current.verified(
                chain, for: dials ? X509_PURPOSE_SSL_SERVER : X509_PURPOSE_SSL_CLIENT)
            return nil
        } catch {
            return "the other end's certificate is refused: \(error.reason)"
        }
    }

    func renew(output: ScratchBytes) -> Bool {
        guard isRenewable else { return false }
        self.output = output
        endSession()
        (isOpen, isEndingSession) = (false, true)
        return true
    }

    /// Starts the next handshake, after the other end has ended its session.
    private func beginNextSession() {
        if !isEndingSession { endSession() }
        (isOpen, isEndingSession) = (false, false)
        SSL_free(ssl)
        context = files.value
        ssl = made(SSL_new(context.handle))
        prepareSession()
    }

    // MARK: Refusing

    /// - Parameter status: The answer of `SSL_get_error`.
    private func failure(_ status: Int32) -> CipherError {
        let (queued, verdict) = (lastOpenSSLError(), SSL_get_verify_result(ssl))
        let error = status == SSL_ERROR_ZERO_RETURN ? "the other end ended the handshake" : queued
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
            let flags = UInt32(
                X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT)
            if certificate.nodeNames.isDisjoint(with: names ?? []),
                X509_check_ip_asc(certificate.handle, host, 0) != 1,
                X509_check_host(certificate.handle, host, 0, flags, nil) != 1
            {
                refusal =
                    "the other end's certificate isn't for the host \(host): it lacks the "
                    + "alternative name \(Certificate.alternativeName(for: host))"
            }
        }
        return refusal == nil
    }
}

// MARK: Callbacks

private func cipher(of bio: OpaquePointer?) -> OpenSSLCipher {
    Unmanaged<OpenSSLCipher>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
}

/// OpenSSL calls this for each certificate of the other end's chain. The leaf (depth 0) comes last,
/// and must also name the expected party.
private func verifies(_ isValid: Int32, _ check: OpaquePointer?) -> Int32 {
    guard isValid == 1, X509_STORE_CTX_get_error_depth(check) == 0 else { return isValid }
    let ssl = OpaquePointer(X509_STORE_CTX_get_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx()))
    guard let own = X509_STORE_CTX_get0_cert(check), X509_up_ref(own) == 1 else { return 0 }
    if cipher(of: SSL_get_rbio(ssl)).accepts(Certificate(own)) { return 1 }
    X509_STORE_CTX_set_error(check, X509_V_ERR_CERT_REJECTED)
    return 0
}

/// The BIO that connects OpenSSL to a cipher's buffers. Unsafe, but never changed once it is made.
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
