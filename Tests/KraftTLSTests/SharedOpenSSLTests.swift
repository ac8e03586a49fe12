import Foundation
import KraftTLS
import Testing

/// Starts OpenSSL as a program would that has its own binding of it.
private func startOpenSSL() -> Bool {
    typealias Start = @convention(c) (UInt64, UnsafeRawPointer?) -> Int32
    guard let symbol = dlsym(dlopen(nil, RTLD_NOW), "OPENSSL_init_ssl") else { return false }
    return unsafeBitCast(symbol, to: Start.self)(0, nil) == 1
}

@Suite struct SharedOpenSSLTests {
    @Test func `OpenSSL stays usable during the exit of a program that used it first`() async {
        await #expect(processExitsWith: .exitCode(7)) {
            // Handlers run in reverse order, so this one would follow OpenSSL's own.
            atexit { _ = Cryptography.random(byteCount: 16) }
            let isStarted = startOpenSSL()
            _ = Cryptography.sha256([1])
            exit(isStarted ? 7 : 1)
        }
    }
}
