import Synchronization

@testable import KraftClient
@testable import KraftHTTPClient

/// Two `kraft-node`s that answer as they were told, and keep what they were asked.
final class ScriptedNodes: Sendable {
    enum Step: Sendable {
        case answer(Int, String)
        /// The request arrives, and its answer doesn't.
        case lost
        case unreachable

        /// A node's own 503: nothing took effect.
        static let unavailable = Step.answer(
            503, #"{"error":{"code":"unavailable","message":"m"}}"#)

        /// - `reason`: as in `docs/http.md`.
        static func conflict(_ reason: String? = nil) -> Step {
            let reason = reason.map { #","reason":"\#($0)""# } ?? ""
            return .answer(409, #"{"error":{"code":"conflict","message":"m"\#(reason)}}"#)
        }
    }

    enum Sessions: Sendable {
        /// Like nodes that don't know the time yet, and so give out no brief ones.
        case opened
        case brief
        case refused
    }

    private struct State {
        var steps: [Step]
        var asked: [String] = []
        var sessionCount = 0
    }

    private let state: Mutex<State>
    private let sessions: Sessions

    /// - `steps`: the answers to all requests but those for sessions. The last one is repeated.
    init(_ steps: [Step], sessions: Sessions = .opened) {
        state = Mutex(State(steps: steps))
        self.sessions = sessions
    }

    /// Method, node, path, parameters, session, number and body of each request. Those for sessions are only counted.
    var asked: [String] { state.withLock { $0.asked } }
    var sessionCount: Int { state.withLock { $0.sessionCount } }

    func client() throws -> KeyValueClient {
        let nodes = HTTPNodes(["a:1", "b:1"]) { request, _ throws(HTTPClientError) in
            try self.answer(request).get()
        }
        return KeyValueClient(nodes, requestTimeout: .seconds(20))
    }

    private func answer(
        _ request: HTTPClientRequest
    ) -> Result<HTTPClientAnswer, HTTPClientError> {
        state.withLock { state in
            if request.url.contains("/v1/sessions?") {
                let isBrief = sessions == .brief && request.url.contains("&brief=true")
                if sessions == .refused { return .success(ScriptedNodes.answer(501, "")) }
                state.sessionCount += 1
                let token = "\(isBrief ? "b" : "s")\(state.sessionCount)"
                let session = #"{"session":"\#(token)","ttl_ms":60000,"brief":\#(isBrief)}"#
                return .success(ScriptedNodes.answer(201, session))
            }
            state.asked.append(ScriptedNodes.line(request))
            switch state.steps.count > 1 ? state.steps.removeFirst() : state.steps[0] {
            case .answer(let status, let body):
                return .success(ScriptedNodes.answer(status, body))
            case .lost: return .failure(HTTPClientError("the connection was lost"))
            case .unreachable: return .failure(HTTPClientError("refused", isNeverSent: true))
            }
        }
    }

    private static func answer(_ status: Int, _ body: String) -> HTTPClientAnswer {
        HTTPClientAnswer(
            status: status, headers: HTTPFields([(name: "kraft-version", value: "7")]),
            body: Array(body.utf8))
    }

    private static func line(_ request: HTTPClientRequest) -> String {
        let parts = request.url.dropFirst("http://".count).split(separator: "?")
        // The first parameter is the timeout, which depends on the clock.
        let parameters = parts[1].split(separator: "&").dropFirst().joined(separator: "&")
        var words = ["\(request.method.rawValue)", "\(parts[0])"]
        if !parameters.isEmpty { words[1] += "?\(parameters)" }
        if !request.fields.isEmpty {
            words.append(request.fields.map { $0.value }.joined(separator: "/"))
        }
        if case .bytes(let body) = request.body {
            words.append(String(decoding: body, as: UTF8.self))
        }
        return words.joined(separator: " ")
    }
}
