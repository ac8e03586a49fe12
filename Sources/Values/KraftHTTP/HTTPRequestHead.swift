/// Encodes the request line and the header fields of an HTTP/1.1 request. It validates each part,
/// so that a caller's text can't inject further fields or requests.
package enum HTTPRequestHead {
    /// Encodes a head, with `Host` and `Content-Length`.
    ///
    /// - Parameter method: The method, such as `GET`.
    /// - Parameter target: The path and query, percent-encoded.
    /// - Parameter host: The value of the `Host` field.
    /// - Parameter fields: Further header fields.
    /// - Parameter bodyCount: The body's length in bytes. Nil for a request without a body.
    /// - Returns: Nil if a part would make the request invalid, such as a line break in a field.
    package static func bytes(
        _ method: String, _ target: String, host: String, fields: [(name: String, value: String)],
        bodyCount: Int?
    ) -> [UInt8]? {
        let isSound =
            isPlain(method) && isPlain(target) && isPlain(host)
            && fields.allSatisfy { isPlain($0.name) && isValue($0.value) }
        guard isSound else { return nil }
        var text = "\(method) \(target) HTTP/1.1\r\nHost: \(host)\r\n"
        for field in fields { text += "\(field.name): \(field.value)\r\n" }
        if let bodyCount { text += "Content-Length: \(bodyCount)\r\n" }
        text += "\r\n"
        return Array(text.utf8)
    }

    private static func isPlain(_ text: String) -> Bool {
        !text.isEmpty && text.utf8.allSatisfy { (0x21...0x7E).contains($0) }
    }

    private static func isValue(_ text: String) -> Bool {
        text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F || $0 == 0x09 }
    }
}
