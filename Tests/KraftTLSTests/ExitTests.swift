import Foundation
import KraftTLS
import Testing

@Suite struct ExitTests {
    @Test func `OpenSSL stays usable while the process exits`() async {
        await #expect(processExitsWith: .success) {
            // Handlers run in reverse order, so this one would follow OpenSSL's own.
            atexit { _ = Cryptography.random(byteCount: 16) }
            _ = Cryptography.sha256([1])
        }
    }
}
