import ArgumentParser
import Foundation
import KraftLoop
import KraftMultiRaft

/// The value of `--url` in `kraft-node`'s client commands: the HTTP addresses of nodes, as
/// `host:port,http://host:port`. Without a scheme, the port may be left out.
struct NodeList: ExpressibleByArgument, Equatable {
    var urls: [String] = []
    /// The addresses beyond loopback that were given without a scheme.
    var bareRemotes: [String] = []

    init?(argument: String) {
        for part in argument.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
            let scheme = ["http://", "https://"].first(where: part.lowercased().hasPrefix)
            var rest = String(part.dropFirst(scheme?.count ?? 0))
            if rest.hasSuffix("/") { rest.removeLast() }
            guard !rest.contains("://"), let parts = URLComponents(string: "http://\(rest)"),
                parts.host?.isEmpty == false, (1...65_535).contains(parts.port ?? 1)
            else { return nil }
            if scheme == nil, parts.port == nil, parts.path.isEmpty { rest += ":8001" }
            urls.append((scheme ?? "http://") + rest)
            let host = String(rest.prefix { $0 != "/" })
            let address: NetworkAddress? = NetworkAddress(host) ?? NetworkAddress("\(host):80")
            if scheme == nil, address?.isLoopback != true { bareRemotes.append(rest) }
        }
    }

    /// The nodes to use: from the flag, or else from `KRAFT_URL`, or else the default.
    static func given(_ flag: NodeList?) throws -> NodeList {
        if let flag, !flag.urls.isEmpty { return flag }
        let text = ProcessInfo.processInfo.environment["KRAFT_URL"] ?? ""
        guard var list = NodeList(argument: text) else {
            throw ValidationError("KRAFT_URL: '\(text.visible)' is not a list of host:port")
        }
        if list.urls.isEmpty { list.urls = ["http://127.0.0.1:8001"] }
        return list
    }

    static var help: ArgumentHelp {
        "HTTP ports of nodes, which are tried in turn: host:port,… Or KRAFT_URL. (default: http://127.0.0.1:8001)"
    }
}
