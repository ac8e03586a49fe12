import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient
import KraftServer

/// Talks HTTP to one node, for the subcommands.
struct NodeClient {
    var url: String
    var timeoutMilliseconds: Int
    var credentials = ClientCredentials()
    /// How much longer than its timeout the node may take, for requests that wait.
    var extraMilliseconds = 0
    /// Don't report errors, because the caller retries.
    var isQuiet = false

    struct Answer {
        var status: Int
        var headers: HTTPFields
        var body: [UInt8]

        func json<Body: JSONBody>(_: Body.Type) throws -> Body { try Body(answer: body) }
    }

    func post(_ path: String, _ body: some JSONBody) async throws -> Answer {
        try await send(.post, path, body: body.bytes)
    }

    /// Which group owns which keys.
    ///
    /// - `keyspace`: nil leaves the choice to the node.
    func sharding(of keyspace: String? = nil) async throws -> ShardingInfo {
        try await send(
            .get, "/v1/cluster/sharding", query: keyspace.map { [("keyspace", $0)] } ?? []
        ).json(ShardingInfo.self)
    }

    /// Sends one request. Anything but success ends the command with the matching exit code.
    func send(
        _ method: HTTPMethod, _ path: String, query: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws -> Answer {
        let parameters = (query + [("timeout_ms", "\(timeoutMilliseconds)")]).map {
            "\($0)=\(PercentCoding.encode($1.utf8))"
        }
        let request = HTTPClientRequest(
            method, "\(url)\(path)?\(parameters.joined(separator: "&"))",
            body: body.map { .bytes($0) } ?? .none, credentials: credentials)
        let answer: Answer
        do {
            // The node answers by its deadline. Allow a little more for the network.
            let timeout = Duration.milliseconds(timeoutMilliseconds + extraMilliseconds + 2_000)
            let response = try await HTTPClient.shared.send(request, timeout: timeout)
            answer = Answer(status: response.status, headers: response.headers, body: response.body)
        } catch {
            // A port with TLS closes a plain connection without a word.
            let mayNeedTLS = credentials.tls == nil && "\(error)".hasSuffix("end of file")
            let hint = mayNeedTLS ? "; if it has TLS, give --tls-ca" : ""
            if !isQuiet { complain("\(url) can't be reached: \(error)\(hint)") }
            throw NodeExit.unreachable
        }
        guard (200..<300).contains(answer.status) else {
            let error = try? answer.json(ErrorInfo.self).error
            if isQuiet { throw NodeClient.exit(status: answer.status) }
            complain(error.map { "\($0.code): \($0.message)" } ?? "status \(answer.status)")
            if answer.status == 401, credentials.token == nil {
                complain("set KRAFT_TOKEN, or give --token")
            }
            throw NodeClient.exit(status: answer.status)
        }
        return answer
    }

    static func exit(status: Int) -> ExitCode {
        switch status {
        case 400: NodeExit.usage
        case 429, 503, 504, 507: NodeExit.unreachable
        default: NodeExit.internalError
        }
    }
}

struct ClientOptions: ParsableArguments {
    @Option(help: "A node's HTTP address.") var url = "http://127.0.0.1:8001"
    @Option(help: "How long the request may take, in milliseconds.") var timeout = 5_000
    @OptionGroup var access: CredentialOptions

    var client: NodeClient {
        get throws {
            NodeClient(
                url: url.hasSuffix("/") ? String(url.dropLast()) : url,
                timeoutMilliseconds: timeout,
                credentials: try access.credentials(for: url))
        }
    }

    func validate() throws {
        guard url.hasPrefix("http://") || url.hasPrefix("https://") else {
            throw ValidationError("url: must begin with http:// or https://")
        }
        guard (1...600_000).contains(timeout) else {
            throw ValidationError("timeout: must be from 1 to 600000")
        }
    }
}
