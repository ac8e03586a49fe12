import Foundation

/// Runs what blocks on a thread of its own.
private func blocking<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
    try await withCheckedThrowingContinuation { continuation in
        Thread.detachNewThread { continuation.resume(with: Result(catching: body)) }
    }
}

/// Sends a text to a port on loopback. Returns all that arrives until the server closes.
func exchange(_ text: String, with server: String) async throws -> String {
    try await blocking {
        #if os(Linux)
            let stream = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        #else
            let stream = socket(AF_INET, SOCK_STREAM, 0)
        #endif
        let file = FileHandle(fileDescriptor: stream, closeOnDealloc: true)
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = UInt16(server.split(separator: ":")[1])!.bigEndian
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let result = withUnsafeBytes(of: address) {
            connect(stream, $0.bindMemory(to: sockaddr.self).baseAddress!, socklen_t($0.count))
        }
        try expect(result, is: 0)
        try file.write(contentsOf: Data(text.utf8))
        return String(decoding: try file.readToEnd() ?? Data(), as: UTF8.self)
    }
}
