import CKraftOpenSSL
import Foundation
import KraftTLS
import Testing

@Suite struct SharedOpenSSLTests {
    @Test func `OpenSSL stays usable during the exit of a program that used it first`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            // Handlers run in reverse order, so this one would follow OpenSSL's own.
            atexit { _ = Cryptography.random(byteCount: 16) }
            SSL_CTX_free(SSL_CTX_new(TLS_method()))
            _ = Cryptography.sha256([1])
            exit(7)
        }
    }
}
