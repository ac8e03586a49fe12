import CKraftUV

/// A parsed `host:port`. The host of an IPv6 address is written in brackets.
package struct NetworkAddress: Hashable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: UInt16

    /// Nil if the text isn't `host:port`. Doesn't look up hosts.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        let digits = text[text.index(after: colon)...]
        guard !digits.isEmpty, digits.utf8.allSatisfy({ (48...57).contains($0) }),
            let port = UInt16(digits)
        else { return nil }
        var host = text[..<colon]
        if host.first == "[", host.last == "]" {
            host = host.dropFirst().dropLast()
            guard host.contains(":") else { return nil }
        } else if host.contains(where: { $0 == ":" || $0 == "[" || $0 == "]" }) {
            return nil
        }
        // A DNS name has at most 253 characters.
        guard (1...253).contains(host.utf8.count), host.utf8.allSatisfy({ (33...126).contains($0) })
        else { return nil }
        (self.host, self.port) = (String(host), port)
    }

    package init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }

    enum End { case own, peer }

    /// One end of a socket.
    init?(of tcp: UnsafeMutablePointer<uv_tcp_t>, _ end: End) {
        var text = [CChar](repeating: 0, count: 64)
        port = 0
        guard kraft_uv_address_of(tcp, end == .peer ? 1 : 0, &text, text.count, &port) == 0 else {
            return nil
        }
        host = String(decoding: text.prefix { $0 != 0 }.map(UInt8.init), as: UTF8.self)
    }

    /// Whether only programs on this machine can reach it.
    package var isLoopback: Bool {
        isLiteral && ["127.", "::ffff:127."].contains(where: host.hasPrefix)
            || ["localhost", "::1"].contains(host)
    }

    package var description: String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// The socket address if the host is a literal address or `localhost`; nil if it must be
    /// resolved.
    var literal: sockaddr_storage? {
        var storage = sockaddr_storage()
        let host = host == "localhost" ? "127.0.0.1" : host
        return kraft_uv_address_parse(host, port, &storage) == 0 ? storage : nil
    }

    /// The same address with a literal host, after looking it up if necessary. Blocks. Nil if the
    /// name is unknown.
    package func resolved() -> NetworkAddress? {
        guard !isLiteral else { return self }
        var hints = addrinfo()
        hints.ai_socktype = kraft_uv_stream_type()
        var list: UnsafeMutablePointer<addrinfo>?
        guard getaddrinfo(host, nil, &hints, &list) == 0 else { return nil }
        defer { freeaddrinfo(list) }
        var storage = sockaddr_storage()
        guard kraft_uv_address_resolved(list, port, &storage) == 0 else { return nil }
        return withUnsafeTemporaryAllocation(of: CChar.self, capacity: 64) { text in
            guard let base = text.baseAddress,
                uv_ip_name(kraft_uv_sockaddr(&storage), base, text.count) == 0
            else { return nil }
            return NetworkAddress(host: String(cString: base), port: port)
        }
    }

    /// Whether it can be used for listening without a resolver.
    package var isLiteral: Bool { literal != nil }
}
