import Foundation
import KraftHummingbird

struct Session: Codable, Sendable {
    var user: String
}

/// Adds routes that know nothing of Kraft: they work with any `PersistDriver`.
func addSessionRoutes(to router: Router<BasicRequestContext>, _ sessions: some PersistDriver) {
    // A real application checks a password here.
    router.post("login/:user") { request, context -> Response in
        let session = Session(user: try context.parameters.require("user"))
        let seconds: Int = request.uri.queryParameters.get("seconds", as: Int.self) ?? 3_600
        let id: String = UUID().uuidString
        try await sessions.create(key: id, value: session, expires: .seconds(seconds))
        var response = Response(status: .noContent)
        response.setCookie(Cookie(name: "session", value: id, httpOnly: true, sameSite: .lax))
        return response
    }
    router.get("me") { request, _ -> String in
        guard let session = try await sessions.get(key: sessionID(of: request), as: Session.self)
        else { throw HTTPError(.unauthorized, message: "the session has ended") }
        return session.user
    }
    router.post("logout") { request, _ -> HTTPResponse.Status in
        try await sessions.remove(key: sessionID(of: request))
        return .noContent
    }
}

private func sessionID(of request: Request) throws -> String {
    guard let id = request.cookies["session"]?.value, UUID(uuidString: id) != nil else {
        throw HTTPError(.unauthorized, message: "log in first")
    }
    return id
}
