import KraftHTTP
import KraftMultiRaft
import Testing

@testable import KraftKeyValueService
@testable import KraftServer

/// The server's own routes and those for single keys, on a node that never starts.
enum TestRoutes {
    private static let keys = KeyAction.allCases.map { action in
        (
            action: action,
            route: action.route { _ in
                false
            } answer: { _ in
                .json([:])
            }
        )
    }

    static let table: RouteTable = {
        let configuration = KraftConfiguration(
            node: 1, dataDirectory: "unused", listen: "127.0.0.1:0")
        guard let kraft = try? KraftMultiRaft(configuration) else { return RouteTable() }
        let server = KraftServer(kraft, http: "127.0.0.1:0")
        let arrangement = ArrangementRoutes(server, [])
        return RouteTable(
            routes: keys.map(\.route) + [KeyAction.strayRoute] + arrangement.routes
                + ClusterHandler(server, []).routes
                + BackupHandler(server, []).routes + WatchRoutes(server).routes)
    }()

    /// - `line`: method and target.
    static func head(_ line: String, _ fields: [String] = []) -> HTTPHead {
        var stream = HTTPServerStream()
        let text = "\(line) HTTP/1.1\r\n\(fields.map { $0 + "\r\n" }.joined())\r\n"
        Array(text.utf8).withUnsafeBytes { stream.receive($0) }
        #expect(stream.next() == .head)
        return stream.head
    }

    /// Also for methods and paths that no HTTP parser lets through.
    static func request(
        _ method: String, _ path: Substring, query: Substring = "", body: [UInt8] = []
    ) throws(HTTPFault) -> (route: HTTPRoute, request: ServerRequest) {
        let route = try table.route(method, path)
        var request = ServerRequest(
            method: method, path: String(path),
            parameters: try QueryParameters(query, known: route.parameters), body: body)
        request.pattern = route.pattern
        return (route, request)
    }

    /// Nil if the route isn't about a key.
    static func call(_ found: (route: HTTPRoute, request: ServerRequest)) throws(HTTPFault)
        -> KeyCall?
    {
        guard let action = keys.first(where: { $0.route === found.route })?.action else {
            return nil
        }
        return try KeyCall(action, found.request)
    }

    static func call(_ head: HTTPHead) throws(HTTPFault) -> KeyCall? {
        let request = try RequestHead(head, table)
        return try call((request.route, ServerRequest(head, request, body: [])))
    }
}
