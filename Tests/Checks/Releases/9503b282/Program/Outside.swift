import Foundation

/// Runs what blocks on a thread of its own.
private func blocking<T: Sendable>(_ body: @escaping @Sendable () throws -> T) async throws -> T {
    try await withCheckedThrowingContinuation { continuation in
        Thread.detachNewThread { continuation.resume(with: Result(catching: body)) }
    }
}

/// Writes `ca.pem`, `node.pem` and `node-key.pem`. They are made for each run, so they never expire.
func makeCertificates(in folder: String) async throws {
    let request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 365"
    let script = """
        set -e
        mkdir -p "$0"
        cd "$0"
        \(request) -subj /CN=ca -keyout ca-key.pem -out ca.pem 2>/dev/null
        \(request) -subj /CN=node -keyout node-key.pem -out node.pem -CA ca.pem -CAkey ca-key.pem \
            -addext basicConstraints=CA:FALSE \
            -addext subjectAltName=URI:kraft://node,IP:127.0.0.1 2>/dev/null
        """
    let status = try await blocking {
        let shell = try Process.run(URL(filePath: "/bin/sh"), arguments: ["-c", script, folder])
        shell.waitUntilExit()
        return shell.terminationStatus
    }
    guard status == 0 else { throw Failure(description: "openssl has ended with \(status)") }
}

/// Sends a request without TLS to a port on loopback. Returns the status and the body.
func send(
    _ method: String, _ path: String, _ body: String = "", to server: String, token: String? = nil
) async throws -> (status: Int, body: String) {
    let head =
        "\(method) \(path)?timeout_ms=60000 HTTP/1.1\r\nHost: \(server)\r\nConnection: close\r\n"
        + (token.map { "Authorization: Bearer \($0)\r\n" } ?? "")
        + "Content-Length: \(body.utf8.count)\r\n\r\n"
    let answer = try await blocking {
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
        try file.write(contentsOf: Data((head + body).utf8))
        return String(decoding: try file.readToEnd() ?? Data(), as: UTF8.self)
    }
    let parts = answer.components(separatedBy: "\r\n\r\n")
    let text = parts.dropFirst().joined().trimmingCharacters(in: .newlines)
    return (Int(answer.dropFirst(9).prefix(3)) ?? 0, text)
}
