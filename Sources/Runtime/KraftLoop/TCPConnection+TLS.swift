// TLS for `TCPConnection`. The connection passes its bytes through a `Cipher`, which does no IO
// itself; to *seal* is to encrypt. Writes wait while a handshake is in progress.
//
// If TLS is optional on a port, the first bytes decide whether a connection uses it. Nodes can also
// *renew* a connection: they repeat the handshake on the same stream, to show another certificate.

/// The TLS settings of a listener, or of an outgoing connection.
package struct Encryption: Sendable {
    /// How long the other end may take for the handshake.
    static let handshakeMilliseconds: UInt64 = 10_000

    let source: any CipherSource
    let role: TLSRole
    /// If set, a listener also accepts plain connections. An outgoing connection to a peer without
    /// TLS fails with `LoopError.isPlain`, so that its owner can dial again without TLS.
    package let isOptional: Bool
    /// The name under which a listener's plain connections are counted.
    let port: String

    package init(
        _ tls: TLSCertificates, _ role: TLSRole, isOptional: Bool = false, port: String = ""
    ) {
        (source, self.role, self.isOptional, self.port) = (tls.source, role, isOptional, port)
    }
}

/// The state of a TLS handshake in progress.
struct Handshake {
    let encryption: Encryption
    /// The first bytes of the other end, until they show whether it speaks TLS.
    var first: [UInt8] = []
    var hasHeardTLS = false
    /// Whether the connection was open before, so that its delegate isn't told again.
    var isRenewal = false

    /// Whether the first bytes begin a TLS record: type 21 (alert) or 22 (handshake), and a version
    /// from 3.1 to 3.4. Nil if more bytes are needed.
    ///
    /// No plain protocol of Kraft begins like that. A client's plain hello of 790 bytes comes
    /// closest: its length field begins with 22, 3, 0.
    var beginsLikeTLS: Bool? {
        if let kind = first.first, kind != 21, kind != 22 { return false }
        return first.count < 3 ? nil : first[1] == 3 && (1...4).contains(first[2])
    }
}

extension TCPConnection {
    /// Whether the bytes on the wire are encrypted.
    package var isEncrypted: Bool { cipher != nil }

    func beginHandshake(_ encryption: Encryption) {
        self.encryption = encryption
        handshake = Handshake(encryption: encryption)
        limitTime(milliseconds: Encryption.handshakeMilliseconds)
        guard isDialled else { return }
        cipher = encryption.source.makeCipher(encryption.role)
        // Without input, the cipher produces the first message of the handshake.
        decrypt(UnsafeRawBufferPointer(start: nil, count: 0))
    }

    /// Handles received bytes of a connection that uses TLS, or hasn't shown yet whether it does.
    func receiveEncrypted(_ bytes: UnsafeRawBufferPointer) {
        guard var pending = handshake, !pending.hasHeardTLS else { return decrypt(bytes) }
        pending.first += bytes
        handshake = pending
        guard let isTLS = pending.beginsLikeTLS else { return }
        handshake = Handshake(encryption: pending.encryption, hasHeardTLS: isTLS)
        if isTLS {
            cipher = cipher ?? pending.encryption.source.makeCipher(pending.encryption.role)
            pending.first.withUnsafeBytes(decrypt)
        } else if pending.encryption.isOptional, !isDialled {
            isCountedAsPlain = true
            pending.encryption.source.plainConnectionOpened(on: pending.encryption.port)
            endHandshake()
            pending.first.withUnsafeBytes(deliver)
        } else {
            failHandshake("the other end doesn't speak TLS")
        }
    }

    private func decrypt(_ bytes: UnsafeRawBufferPointer) {
        guard let cipher else { return }
        let plain = loop.plainBytes
        defer { plain.removeAll() }
        do throws(CipherError) {
            // Send the cipher's output even after an error: it is the alert that tells the peer
            // why.
            defer { sendSealed(for: []) }
            try cipher.open(bytes, plain: plain, output: loop.sealedBytes)
        } catch {
            return handshake == nil ? fail(error) : failHandshake(error.reason)
        }
        if handshake != nil, cipher.isOpen { endHandshake() }
        if handshake == nil, !cipher.isOpen { awaitRenewal() }
        if plain.count > 0 { deliver(plain.bytes) }
        if cipher.hasEnded { peerEnded() }
    }

    /// Checks the other node's certificate again if the files have changed. If it is refused now,
    /// that node must show another one in a handshake on this connection. Returns false if it
    /// can't, and the connection was closed.
    package func recheckCertificate() -> Bool {
        guard handshake == nil, let cipher, let encryption, let reason = cipher.recheck() else {
            return true
        }
        let isRenewing = cipher.renew(output: loop.sealedBytes)
        encryption.source.distrusted(peerAddress, reason, isRenewing: isRenewing)
        if isRenewing {
            awaitRenewal()
            sendSealed(for: [])
        } else {
            fail(CipherError(reason))
        }
        return isRenewing
    }

    private func awaitRenewal() {
        guard let encryption else { return }
        handshake = Handshake(encryption: encryption, hasHeardTLS: true, isRenewal: true)
        limitTime(milliseconds: Encryption.handshakeMilliseconds)
    }

    private func endHandshake() {
        let isRenewal = handshake?.isRenewal == true
        handshake = nil
        limitTime(milliseconds: nil)
        flush()
        if isDialled, !isRenewal { announce() }
    }

    /// Ends a handshake because the other end has closed the connection, or the time is up.
    func abandonHandshake(_ reason: String) {
        // A port probe connects and sends nothing. Don't report that as a failed handshake.
        guard isDialled || cipher != nil else { return closeQuietly() }
        let hint = isDialled && handshake?.hasHeardTLS == false ? "; does it speak TLS?" : ""
        failHandshake(reason + hint)
    }

    private func failHandshake(_ reason: String) {
        guard let pending = handshake.take() else { return }
        error.isPlain = isDialled && pending.encryption.isOptional && !pending.hasHeardTLS
        if !error.isPlain {
            pending.encryption.source.handshakeFailed(
                pending.encryption.role, with: peerAddress, reason)
        }
        fail(CipherError(reason))
    }

    private func fail(_ failure: CipherError) {
        error.detail = "TLS: \(failure.reason)"
        terminate(LoopError.badProtocol)
    }

    // MARK: Writing

    /// Encrypts pieces, and sends them with one system call. Their owners are released when all has
    /// been sent.
    func seal(_ pieces: [Piece], with cipher: any Cipher) {
        do throws(CipherError) {
            for piece in pieces { try cipher.seal(piece.bytes, output: loop.sealedBytes) }
        } catch {
            loop.sealedBytes.removeAll()
            return fail(error)
        }
        sendSealed(for: pieces)
    }

    func seal(_ bytes: UnsafeRawBufferPointer, with cipher: any Cipher) {
        defer { loop.sealedBytes.removeAll() }
        do throws(CipherError) { try cipher.seal(bytes, output: loop.sealedBytes) } catch {
            return fail(error)
        }
        transmit(loop.sealedBytes.bytes)
    }

    /// Sends the cipher's output, and reports `pieces` as written once all of it has been sent.
    func sendSealed(for pieces: [Piece]) {
        let rest = transmit(loop.sealedBytes.bytes)
        // Clear the shared buffer first, because the delegate may send more.
        loop.sealedBytes.removeAll()
        guard let rest else {
            for piece in pieces { report(written: piece.owner) }
            return
        }
        rest.owners = pieces.map(\.owner)
    }
}
