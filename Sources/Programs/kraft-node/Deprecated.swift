import Foundation
import KraftHTTPClient

// What earlier releases accepted on the command line, and the help doesn't mention.

/// Requests to `https://` addresses, that is, to a proxy in front of a node. This program has no TLS, so
/// `curl` sends them.
enum DeprecatedHTTPS {
    struct Failure: Error, CustomStringConvertible { var description: String }

    private static let answerSizeLimitBytes = 64 << 20
    /// `curl` writes the status after the body.
    private static let statusDigits = 3

    static func covers(_ url: some StringProtocol) -> Bool { url.hasPrefix("https://") }

    /// Blocks until the answer is there. It has no header fields.
    static func send(_ request: HTTPClientRequest, timeout: Duration) throws -> NodeClient.Answer {
        var arguments = [
            "curl", "--disable", "--silent", "--show-error", "--globoff", "--path-as-is",
            "--noproxy", "*", "--max-time", "\(timeout / .seconds(1))",
            "--max-filesize", "\(answerSizeLimitBytes)", "--write-out", "%{http_code}",
            "--request", request.method.rawValue, "--url", request.url,
        ]
        var body: [UInt8] = []
        if case .bytes(let bytes) = request.body {
            body = bytes
            arguments += ["--data-binary", "@-"]
        }
        let (process, input, output, errors) = (Process(), Pipe(), Pipe(), Pipe())
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = arguments
        (process.standardInput, process.standardOutput) = (input, output)
        process.standardError = errors
        // If curl is missing, nobody reads the body.
        signal(SIGPIPE, SIG_IGN)
        try process.run()
        try? input.fileHandleForWriting.write(contentsOf: body)
        try input.fileHandleForWriting.close()
        let bytes = try output.fileHandleForReading.readToEnd() ?? Data()
        let reason = try errors.fileHandleForReading.readToEnd() ?? Data()
        process.waitUntilExit()
        guard process.terminationStatus == 0,
            let status = Int(String(decoding: bytes.suffix(statusDigits), as: UTF8.self))
        else {
            let line = String(decoding: reason.prefix { $0 != UInt8(ascii: "\n") }, as: UTF8.self)
            throw Failure(description: "https:// is deprecated, and needs curl: \(line)")
        }
        return NodeClient.Answer(
            status: status, headers: HTTPFields(), body: Array(bytes.dropLast(statusDigits)))
    }
}
