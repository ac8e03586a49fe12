import ArgumentParser
import Foundation
import KraftHTTPClient
import KraftMultiRaft
import Synchronization

/// The value of `--url` in `kraft-node`'s client commands: the HTTP addresses of nodes, as
/// `host:port,http://host:port`. Without a scheme, the port may be left out.
struct NodeList: ExpressibleByArgument, Equatable {
    var urls: [String]

    init?(argument: String) {
        urls = []
        for part in argument.split(whereSeparator: { $0 == "," || $0.isWhitespace }) {
            let scheme = ["http://", "https://"].first(where: part.lowercased().hasPrefix)
            var rest = String(part.dropFirst(scheme?.count ?? 0))
            if rest.hasSuffix("/") { rest.removeLast() }
            guard !rest.contains("://"), let parts = URLComponents(string: "http://\(rest)"),
                parts.host?.isEmpty == false, (1...65_535).contains(parts.port ?? 1)
            else { return nil }
            if scheme == nil, parts.port == nil, parts.path.isEmpty { rest += ":8001" }
            urls.append((scheme ?? "http://") + rest)
        }
    }

    /// The URLs to use: from the flag, or else from `KRAFT_URL`, or else the default.
    static func given(_ flag: NodeList?) throws -> [String] {
        if let flag, !flag.urls.isEmpty { return flag.urls }
        let text = ProcessInfo.processInfo.environment["KRAFT_URL"] ?? ""
        guard let list = NodeList(argument: text) else {
            throw ValidationError("KRAFT_URL: '\(text.visible)' is not a list of host:port")
        }
        return list.urls.isEmpty ? ["http://127.0.0.1:8001"] : list.urls
    }

    static var help: ArgumentHelp {
        "HTTP ports of nodes, which are tried in turn: host:port,… Or KRAFT_URL. (default: http://127.0.0.1:8001)"
    }
}

/// The order in which a `NodeClient` tries several nodes. The node that answered last comes first.
final class NodeChoice: Sendable {
    typealias Node = (url: String, credentials: ClientCredentials)

    private let nodes: [Node]
    private let preferred = Mutex<String?>(nil)

    init(_ nodes: [Node]) { self.nodes = nodes }

    func prefer(_ url: String) { preferred.withLock { $0 = url } }

    /// The nodes in the order to try. Until a node has answered, this probes for a node that is
    /// ready, because a write that was sent to a hanging node can't be retried elsewhere.
    func ordered() async -> [Node] {
        for node in nodes where preferred.withLock({ $0 == nil }) {
            let request = HTTPClientRequest(
                .get, node.url + "/readyz", credentials: node.credentials)
            if (try? await HTTPClient.shared.send(request, timeout: .seconds(1)))?.status == 200 {
                prefer(node.url)
            }
        }
        let first = preferred.withLock { $0 }
        return nodes.filter { $0.url == first } + nodes.filter { $0.url != first }
    }
}
