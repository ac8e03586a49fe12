import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient
import KraftMultiRaft
import KraftServer

/// The HTTP client of `kraft-node`'s subcommands. It talks to one node, or to the first of several
/// that can answer. On a failure it prints the reason on standard error and throws the matching
/// exit code, so that commands needn't handle errors.
struct NodeClient {
    typealias Node = (url: String, credentials: ClientCredentials)
    typealias Answer = HTTPClientAnswer

    var url: String
    var timeoutMilliseconds: Int
    var credentials = ClientCredentials()
    /// How much longer than its timeout the node may take, for requests that wait.
    var extraMilliseconds = 0
    /// Whether to print no errors, because the caller handles them.
    var isQuiet = false
    var hasDetailedExits = false
    /// Whether a request that may have taken effect is sent to the next node all the same.
    var isRepeatable: Bool = false
    /// Whether the request repeats one that may have taken effect.
    var isInDoubt: Bool = false
    /// The exit codes that are thrown without a complaint, because the caller handles them.
    var expectedExits: [ExitCode] = []
    /// All nodes that may be asked, if there are several.
    var others: Failover<Node>?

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
    ///
    /// The next node is asked only if the request has certainly had no effect.
    func send(
        _ method: HTTPMethod, _ path: String, query: [(String, String)] = [], body: [UInt8]? = nil
    ) async throws -> Answer {
        try await send(method, path, query: query, makeBody: { body })
    }

    /// Makes the body for each attempt, so that a long poll asks only for the rest of its wait.
    func send(
        _ method: HTTPMethod, _ path: String, query: [(String, String)] = [],
        makeBody: () -> [UInt8]?
    ) async throws -> Answer {
        let parameters = (query + [("timeout_ms", "\(timeoutMilliseconds)")]).map {
            "\($0)=\(PercentCoding.encode($1.utf8))"
        }
        // A write that was sent to a hanging node can't be resent, so find a node that is ready.
        if let others, !others.hasAnswered {
            _ = await others.first { await NodeClient.isReady($0) ? $0 : nil }
        }
        var attempts: Failover<Node>.Attempts = (others ?? Failover([(url, credentials)]))
            .attempts(isRepeatable: isRepeatable)
        var complaints: [String] = []
        var exit = NodeExit.unreachable
        // Whether an attempt may have taken effect. A later refusal doesn't undo that.
        var isUnknown: Bool = isInDoubt
        while attempts.hasNext {
            let node: Node = attempts.next()
            let request = HTTPClientRequest(
                method, "\(node.url)\(path)?\(parameters.joined(separator: "&"))",
                body: makeBody().map { .bytes($0) } ?? .none, credentials: node.credentials)
            do {
                let answer: Answer = try await exchange(request, with: node)
                if (200..<300).contains(answer.status) {
                    attempts.succeed()
                    return answer
                }
                let error = try? answer.json(ErrorInfo.self).error
                complaints.append(
                    (others != nil ? "\(node.url): " : "")
                        + (error.map { "\($0.code): \($0.message)" } ?? "status \(answer.status)"))
                if answer.status == 400, !isQuiet,
                    let reason = await NodeClient.reasonTooOld(of: node)
                {
                    complaints.append(reason)
                }
                if answer.status == 401, credentials.token == nil {
                    complaints.append("set KRAFT_TOKEN, or give --token")
                }
                exit = NodeClient.exit(status: answer.status, isDetailed: hasDetailedExits)
                // A 5xx without Kraft's error body may come from a proxy, after the node has
                // executed the request.
                if answer.status == 504 || answer.status >= 500 && error == nil, method != .get {
                    isUnknown = true
                    if hasDetailedExits { exit = NodeExit.outcomeUnknown }
                }
                if isRepeatable, (502...504).contains(answer.status) {
                    attempts.fail(mayHaveTakenEffect: true)
                    continue
                }
                guard answer.status == 503, method == .get || error?.code == "unavailable" else {
                    break
                }
                attempts.fail(mayHaveTakenEffect: false)
            } catch {
                // A port with TLS closes a plain connection without any answer.
                let mayNeedTLS = node.credentials.tls == nil && error.isEndOfStream
                complaints.append(
                    "\(node.url) can't be reached: \(error)\(mayNeedTLS ? "; if it has TLS, give --tls-ca" : "")"
                )
                let mayHaveTakenEffect: Bool = method != .get && !error.isNeverSent
                attempts.fail(mayHaveTakenEffect: mayHaveTakenEffect)
                if mayHaveTakenEffect { isUnknown = true }
            }
        }
        if isUnknown {
            complaints.append("the request may or may not have taken effect")
            if hasDetailedExits, exit == NodeExit.unreachable { exit = NodeExit.outcomeUnknown }
        }
        for complaint in complaints where !isQuiet && !expectedExits.contains(exit) {
            complain(complaint)
        }
        throw exit
    }

    /// Makes a request that is safe to repeat, and repeats it while the cluster is out of reach.
    ///
    /// - `limit`: counted from the first failure.
    func repeating(for limit: Duration, _ request: (NodeClient) async throws -> Answer) async throws
        -> Answer
    {
        let transient: [ExitCode] = [NodeExit.unreachable, NodeExit.outcomeUnknown]
        var end: ContinuousClock.Instant? = limit == .zero ? .now : nil
        while true {
            var client: NodeClient = self
            let isLast: Bool = end?.timeLeft == .zero
            client.isRepeatable = true
            if !isLast { client.expectedExits += transient }
            do { return try await request(client) } catch let exit as ExitCode {
                guard !isLast, transient.contains(exit) else { throw exit }
            }
            end = end ?? .now + limit
            try await Task.sleep(for: .milliseconds(100))
        }
    }

    /// Sends a request to one node. A request that may be resent is given up once another node is
    /// healthier.
    private func exchange(_ request: HTTPClientRequest, with node: Node)
        async throws(HTTPClientError) -> Answer
    {
        var request: HTTPClientRequest = request
        if let others, isRepeatable || request.method == .get {
            request.probing = ProbePlan(
                node.url, among: others.nodes.map { ($0.url, $0.credentials) },
                isLongPoll: extraMilliseconds > 0,
                timeout: .milliseconds(min(max(timeoutMilliseconds / 5, 50), 1_000)))
        }
        // The node answers by its deadline. Allow a little more for the network.
        return try await HTTPClient.shared.send(
            request, timeout: .milliseconds(timeoutMilliseconds + extraMilliseconds + 2_000))
    }

    /// Whether any node answers, even if it isn't ready.
    func reachesAnyNode() async -> Bool {
        let timeout: Duration = .milliseconds(timeoutMilliseconds)
        return await withTaskGroup(of: Bool.self) { tasks in
            for node in others?.nodes ?? [(url, credentials)] {
                tasks.addTask { await NodeClient.readiness(of: node, within: timeout) != nil }
            }
            defer { tasks.cancelAll() }
            for await hasAnswered in tasks where hasAnswered { return true }
            return false
        }
    }

    static func isReady(_ node: Node) async -> Bool { await readiness(of: node)?.status == 200 }

    private static func readiness(of node: Node, within timeout: Duration = .seconds(1)) async
        -> Answer?
    {
        let request = HTTPClientRequest(.get, "\(node.url)/readyz", credentials: node.credentials)
        return try? await HTTPClient.shared.send(request, timeout: timeout)
    }

    static func exit(status: Int, isDetailed: Bool = false) -> ExitCode {
        switch status {
        case 400: NodeExit.usage
        case 401 where isDetailed, 403 where isDetailed: NodeExit.notAllowed
        case 404 where isDetailed: NodeExit.notFound
        case 409 where isDetailed, 412 where isDetailed: NodeExit.conditionFailed
        case 504 where isDetailed: NodeExit.outcomeUnknown
        case 429, 503, 504, 507: NodeExit.unreachable
        default: NodeExit.internalError
        }
    }
}

extension HTTPClientAnswer {
    func json<Body: JSONBody>(_: Body.Type) throws -> Body { try Body(answer: body) }
}
