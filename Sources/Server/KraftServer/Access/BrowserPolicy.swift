import KraftHTTP
import KraftLoop

/// Keeps web pages from using the HTTP port through their visitor's browser.
///
/// Any page can make a browser send requests to a node that the browser can reach. So the server
/// checks `Origin`, `Host` and `Sec-Fetch-Site` before it looks at a request's token or route.
public struct BrowserPolicy: Hashable, Sendable {
    /// Pages that may use the port, beside its own: `https://app.example.com`. `*` allows all.
    public var origins: [String]
    /// The names that a request's `Host` may have, without a port. Addresses and `localhost` always
    /// pass. Nil allows all, which proxies need.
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
    /// - `openPort`: the port's number if it takes requests without a token.
    func check(_ head: HTTPHead, openPort: UInt16?) throws(HTTPFault) -> String? {
        let origin = head["origin"]
        // A tag such as `script`, `img` or `object` sends no `Origin`, so `Sec-Fetch-Site` must
        // show that another site asks. A link that opens a page is harmless.
        if origin == nil, let site = head["sec-fetch-site"], site != "same-origin", site != "none",
            head["sec-fetch-dest"] != "document"
        {
            throw HTTPFault(
                .forbidden, "Origin: missing; a page of another site must ask by CORS")
        }
        guard origin != nil || hosts != nil else { return nil }
        let host = head["host"]?.lowercased() ?? ""
        let address = NetworkAddress(host) ?? NetworkAddress("\(host):0")
        let isKnown =
            address?.isLiteral == true
            || hosts?.contains { $0.lowercased() == address?.host } == true
        guard isKnown || hosts == nil || host.isEmpty else {
            throw HTTPFault(.forbidden, "Host: \(host.prefix(100)) isn't among the allowed hosts")
        }
        guard let page = origin?.lowercased() else { return nil }
        if origins.contains(where: { $0 == "*" || $0.lowercased() == page }) { return origin }
        // A page can point its own name at this node (DNS rebinding). The page then looks like the
        // node's own, with the node's port number and without TLS. That matters only if the port
        // needs no token.
        let mayBeRebound =
            !isKnown && openPort != nil && (address?.port == openPort || openPort == 80)
        guard page == "https://\(host)" || page == "http://\(host)" && !mayBeRebound else {
            throw HTTPFault(
                .forbidden, "Origin: \(page.prefix(100)) isn't among the allowed origins")
        }
        return nil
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
