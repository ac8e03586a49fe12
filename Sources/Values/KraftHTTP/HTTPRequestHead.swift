/// The bytes of a request's head.
public enum HTTPRequestHead {
    /// - Parameter target: path and query, encoded.
    /// - Parameter bodyCount: nil for a request without a body.
    ///
    /// Returns nil if a part would make the request invalid, such as a line break in a field.
    public static func bytes(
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
