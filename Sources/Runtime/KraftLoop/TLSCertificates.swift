/// Certificates and keys for TLS. The module `KraftTLS` makes one from files.
///
/// Without that module a program has no way to make one, and links no cryptography. For that reason
/// this module has only the protocols of TLS, and `KraftTLS` implements them with OpenSSL.
public final class TLSCertificates: Sendable {
    package let source: any CipherSource

    package init(_ source: any CipherSource) { self.source = source }
}

/// Which end of a connection this is, and whom it accepts.
package enum TLSRole: Hashable, Sendable {
    /// Accepts anybody.
    case server
    /// Accepts a certificate for this host, or that of a node of this cluster.
    case client(host: String, clusterID: String? = nil)
    /// Both ends are nodes of the same cluster.
    case node(dials: Bool)
}

/// The validity period of a certificate, in seconds since 1970.
package struct CertificateTerm: Hashable, Sendable {
    package var subject: String
    package var start: Int
    package var end: Int

    package init(subject: String, start: Int, end: Int) {
        (self.subject, self.start, self.end) = (subject, start, end)
    }
}

/// The connections that have come without TLS to a port where it is optional.
package struct PlainConnections: Sendable {
    package var total = 0
    package var open = 0

    package init() {}
}

/// Makes the ciphers of connections. Can be called from any thread.
package protocol CipherSource: AnyObject, Sendable {
    /// The validity of whichever certificate in the node's chain expires first. Nil for clients.
    var term: CertificateTerm? { get }
    /// The host names and addresses in the node's certificate.
    var hosts: [String] { get }
    /// Why changed certificate files are refused, so that the earlier ones stay in use; else nil.
    var fault: String? { get }
    /// The number of trusted CAs and a short hash of them, such as `2.9f3c01aa`.
    var authorities: String { get }
    var failedHandshakeCount: UInt64 { get }

    func makeCipher(_ role: TLSRole) -> any Cipher
    func handshakeFailed(_ role: TLSRole, with address: String, _ reason: String)
    /// Reports that the current CAs no longer trust the certificate of a connected node.
    func distrusted(_ address: String, _ reason: String, isRenewing: Bool)

    func plainConnections(on port: String) -> PlainConnections
    func plainConnectionOpened(on port: String)
    func plainConnectionClosed(on port: String)
}

/// One end of a TLS connection, without IO. Each method appends the bytes to be sent to `output`.
package protocol Cipher: AnyObject {
    /// Whether the handshake has succeeded. False again during a renewal, which either end may
    /// begin.
    var isOpen: Bool { get }
    /// Whether the other end has said that it sends nothing more.
    var hasEnded: Bool { get }

    /// Decrypts received bytes, and appends the result to `plain`. Pass no bytes to begin the
    /// handshake.
    func open(
        _ bytes: UnsafeRawBufferPointer, plain: ScratchBytes, output: ScratchBytes
    ) throws(CipherError)
    /// Encrypts bytes.
    func seal(_ bytes: UnsafeRawBufferPointer, output: ScratchBytes) throws(CipherError)
    /// Tells the other end that nothing more will be sent.
    func end(output: ScratchBytes)

    /// Checks the other node's certificate against the current CAs, and returns why they refuse it.
    /// Nil if they accept it, or haven't changed since the last check.
    func recheck() -> String?
    /// Ends the session and begins another handshake on the same stream, with the files in force.
    /// No byte is lost. Returns false if the other end doesn't support that.
    func renew(output: ScratchBytes) -> Bool
}

package struct CipherError: Error {
    package var reason: String

    package init(_ reason: String) { self.reason = reason }
}

/// Bytes that are needed only during one call. All connections of a loop share the memory.
package final class ScratchBytes {
    /// Enough for one read of a socket. More is given back after use.
    private static let keptBytes = 512 << 10

    // Unchecked: no method calls out, and each record makes several accesses.
    @exclusivity(unchecked) private var memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    @exclusivity(unchecked) package var count = 0

    deinit { memory.deallocate() }

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: memory[..<count]) }

    /// Returns room for this many more bytes. After writing there, add their number to `count`.
    package func room(for byteCount: Int) -> UnsafeMutableRawPointer {
        if memory.count < count + byteCount {
            let larger = UnsafeMutableRawBufferPointer.allocate(
                byteCount: max(ScratchBytes.keptBytes, 2 * (count + byteCount)), alignment: 64)
            larger.copyMemory(from: bytes)
            memory.deallocate()
            memory = larger
        }
        guard let start = memory.baseAddress else { preconditionFailure("room for nothing") }
        return start + count
    }

    func removeAll() {
        count = 0
        guard memory.count > ScratchBytes.keptBytes else { return }
        memory.deallocate()
        memory = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    }
}
