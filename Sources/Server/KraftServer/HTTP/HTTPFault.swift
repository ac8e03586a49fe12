import KraftBodies
import KraftMultiRaft

/// An error that a route's handler throws. The server answers with its status and a JSON body that
/// has its code, message and optional fields (docs/http.md).
///
/// If `forwardTarget` is set, the server first tries to forward the request to another node.
public struct HTTPFault: Error, Equatable {
    /// The HTTP status code of the response.
    public var status: Int
    /// The error's name, for programs to match on.
    public var code: String
    /// A description of the error, for people to read.
    public var message: String
    /// The presumed leader, as `host:port`.
    public var leader: String?
    /// The name of the group concerned, if there is one.
    public var group: String?
    /// For a failed `if_version`: the current version of the key; 0 if it has no value.
    public var version: LogIndex?
    /// Set for a `conflict` that says nothing about the key's value.
    public var reason: Reason?
    /// Sent in place of `reason`, for Kraft's own clients.
    var cause: KraftError.Reason?
    /// Set if nothing was done here and another node may be able to serve the request.
    public var forwardTarget: ForwardTarget?

    /// The cause of a conflict, for clients that retry their writes in a session.
    public enum Reason: String, Sendable {
        /// The session has ended. An earlier attempt may have taken effect.
        case sessionExpired = "session_expired"
        /// A transaction had locked the key. The session remembers that reply, so a retry needs a
        /// new sequence number.
        case locked
        /// This node serves nothing, because it was bootstrapped differently from the others.
        case divided
    }

    /// Which node may be able to serve the request.
    public enum ForwardTarget: Equatable, Sendable {
        /// Any node that holds the group.
        case anyHolder
        case node(NodeID)
    }

    /// For `overloaded`: when to retry.
    static let retryAfterSeconds = 1

    /// Creates a fault with any HTTP status and error code.
    ///
    /// - Parameter code: The error's name, for programs to match on.
    /// - Parameter message: A description of the error, for people to read.
    public init(status: Int, code: String, message: String) {
        self.status = status
        self.code = code
        self.message = message
    }

    /// Returns the fault for an invalid request, with status 400.
    public static func badRequest(_ message: String) -> HTTPFault {
        HTTPFault(.badRequest, message)
    }

    /// Returns the fault for something that doesn't exist, with status 404.
    public static func notFound(_ message: String) -> HTTPFault { HTTPFault(.notFound, message) }

    /// Returns the fault for a request that exceeds a size limit, with status 413.
    public static func tooLarge(_ message: String) -> HTTPFault { HTTPFault(.tooLarge, message) }

    /// Creates a fault with the HTTP status that belongs to `code`.
    public init(_ code: KraftError.Code, _ message: String) {
        (status, self.code) = HTTPFault.status(of: code)
        self.message = message
    }

    /// Converts an error of the node.
    ///
    /// - Parameter error: The error.
    /// - Parameter address: Returns a node's HTTP address, for the leader that the error names.
    public init(_ error: KraftError, address: (NodeID) -> String?) {
        self.init(error.code, error.message)
        group = error.group?.string
        leader = error.leader.flatMap { $0.isNone ? nil : address($0) }
        if error.code == .sessionExpired { reason = .sessionExpired }
    }

    /// A fault that names the group that it concerns.
    public static func inGroup(
        _ group: GroupName, _ code: KraftError.Code, _ message: String
    ) -> HTTPFault {
        var fault = HTTPFault(code, message)
        fault.group = group.string
        return fault
    }

    /// The answer to whatever a route's handler has thrown.
    public init(thrown error: any Error) {
        switch error {
        case let fault as HTTPFault: self = fault
        case let error as KraftError: self.init(error) { _ in nil }
        default: self.init(status: 500, code: "internal", message: String("\(error)".prefix(500)))
        }
    }

    /// The error in another node's answer.
    public init(passedOn answer: HTTPAnswer) {
        self.init(status: answer.status, code: "unavailable", message: "status \(answer.status)")
        guard let error = try? ErrorInfo(answer: answer.body).error else { return }
        (code, message, leader, group) = (error.code, error.message, error.leader, error.group)
    }

    /// The HTTP status for an error code, and the code's name in the answer.
    ///
    /// Codes that the HTTP interface doesn't have, including future ones, become `unavailable`.
    /// Like all codes but `outcomeUnknown`, they guarantee that nothing took effect.
    static func status(of code: KraftError.Code) -> (Int, String) {
        switch code {
        case .badRequest: (400, code.rawValue)
        case .unauthenticated: (401, code.rawValue)
        case .forbidden: (403, code.rawValue)
        case .notFound: (404, code.rawValue)
        case .conflict, .sessionExpired: (409, KraftError.Code.conflict.rawValue)
        case .tooLarge: (413, code.rawValue)
        case .overloaded: (429, code.rawValue)
        case .notImplemented: (501, code.rawValue)
        case .outcomeUnknown: (504, code.rawValue)
        case .full: (507, code.rawValue)
        default: (503, KraftError.Code.unavailable.rawValue)
        }
    }

    var json: JSON {
        var info = ErrorInfo()
        (info.error.code, info.error.message) = (code, message)
        (info.error.leader, info.error.group) = (leader, group)
        (info.error.version, info.error.reason) = (
            version?.rawValue, reason?.rawValue ?? cause?.rawValue
        )
        return info.json
    }
}

extension JSONBody {
    /// Reads a request's body.
    package init(_ body: [UInt8]) throws(HTTPFault) {
        do { try self.init(request: body) } catch { throw HTTPFault(error.code, error.message) }
    }
}
