import KraftHTTP
import KraftLoop

/// Keeps web pages from using the HTTP port through their visitor's browser.
///
/// Any page can make a browser send requests to a node that the browser can reach. So the server
/// checks `Origin`, `Host` and `Sec-Fetch-Site` before it looks at a request's token or route.
public struct BrowserPolicy: Hashable, Sendable {
    /// Pages that may use the port, beside its own: `https://app.example.com`. `*` allows all.
    public var origins: [String]
    /// Names that a request's `Host` may have, without a port. Addresses and `localhost` always pass.
    ///
    /// A port that needs no token also accepts names without a dot and the node's own names, and no
    /// others. On a port that needs a token, nil allows all names.
    public var hosts: [String]?

    /// Creates a policy. By default, only the port's own pages may use it.
    public init(origins: [String] = [], hosts: [String]? = nil) {
        (self.origins, self.hosts) = (origins, hosts)
    }

    /// Headers for every answer. With them, a browser gives an answer to a foreign page only by
    /// CORS, and never runs a value as a script. They are needed because browsers send
    /// `Sec-Fetch-Site` only with TLS or to `localhost`.
    static let answerFields =
        "Cross-Origin-Resource-Policy: same-origin\r\nX-Content-Type-Options: nosniff\r\n"

    /// Throws `forbidden` if a page may not send this request. Returns the page's origin if the
    /// answer needs CORS headers, and otherwise nil.
    ///
    /// - `openPort`: nil if the port needs a token.
    func check(_ head: HTTPHead, openPort: OpenPort?) throws(HTTPFault) -> String? {
        let origin = head["origin"]
        // A tag such as `script`, `img` or `object` sends no `Origin`, so `Sec-Fetch-Site` must
        // show that another site asks. A link that opens a page is harmless.
        if origin == nil, let site = head["sec-fetch-site"], site != "same-origin", site != "none",
            head["sec-fetch-dest"] != "document"
        {
            throw HTTPFault(
                .forbidden, "Origin: missing; a page of another site must ask by CORS")
        }
        if openPort != nil || hosts != nil, !head.hasNumericHost {
            try checkHost(of: head, openPort)
        }
        guard let page = origin?.lowercased() else { return nil }
        if origins.contains(where: { $0 == "*" || $0.lowercased() == page }) { return origin }
        guard BrowserPolicy.isOwnPage(page, host: head["host"] ?? "") else {
            throw HTTPFault(
                .forbidden, "Origin: \(page.prefix(100)) isn't among the allowed origins")
        }
        return nil
    }

    /// Whether a page with this origin has come from the host that its request names.
    package static func isOwnPage(_ origin: String, host: String) -> Bool {
        ["http://", "https://"].contains { $0 + host.lowercased() == origin.lowercased() }
    }

    /// A page can point its own name at this node (DNS rebinding), and then looks like one of the
    /// node's own. Only its name gives it away. Nobody can register a name without a dot.
    private func checkHost(of head: HTTPHead, _ openPort: OpenPort?) throws(HTTPFault) {
        guard let host = head["host"]?.lowercased(), !host.isEmpty else { return }
        if let address = NetworkAddress(host) ?? NetworkAddress("\(host):0") {
            if openPort != nil, !address.host.utf8.contains(UInt8(ascii: ".")) { return }
            let name = String(address.host.dropLast(address.host.hasSuffix(".") ? 1 : 0))
            if NetworkAddress(host: name, port: 0).isLiteral || openPort?.isCalled(name) == true
                || hosts?.contains(where: { [name, address.host].contains($0.lowercased()) })
                    == true
            {
                return
            }
        }
        throw HTTPFault(
            .forbidden,
            "Host: \(host.prefix(100)) isn't among the allowed hosts; add it with --allow-hosts "
                + "(in Swift, BrowserPolicy.hosts)")
    }

    /// The answer to a CORS preflight request of an allowed page. Nil for other requests.
    static func preflight(_ head: HTTPHead) -> HTTPAnswer? {
        guard head.methodName == "OPTIONS", let method = head["access-control-request-method"]
        else {
            return nil
        }
        let names = head["access-control-request-headers"] ?? ""
        return HTTPAnswer(
            headers: [
                .init(name: "Access-Control-Allow-Methods", value: method),
                .init(name: "Access-Control-Allow-Headers", value: names),
            ], body: [])
    }
}

extension BrowserPolicy {
    /// A port that takes requests without a token.
    struct OpenPort {
        /// The names in the node's configuration, in lower case.
        var names: [String] = []
        var certificates: TLSCertificates?

        fileprivate func isCalled(_ name: String) -> Bool {
            if names.contains(name) { return true }
            let wildcard: String = "*" + name.drop { $0 != "." }
            return certificates?.source.hosts.contains {
                [name, wildcard].contains($0.lowercased())
            }
                == true
        }
    }
}
