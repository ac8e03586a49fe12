import Foundation
import KraftBodies
import KraftDirectory
import KraftMultiRaft

/// Talks to nodes of an earlier release (format 3) during a rolling upgrade.
///
/// The directory is the group that places replicas. Nodes send it reports about their groups, and
/// it sends orders, such as a split or a leadership transfer. Nodes of format 3 exchange these
/// messages as HTTP requests over the connections between peers. This type has the routes that
/// receive such requests, and `deliver` sends them.
struct EarlierNodes: Sendable {
    private let kraft: KraftMultiRaft
    private let relay: Relay

    init(_ server: KraftServer) { (kraft, relay) = (server.kraft, server.relay) }

    /// The routes that only nodes of format 3 use. Their other orders arrive at the routes for
    /// clients.
    var routes: [HTTPRoute] {
        [
            // A report has about a hundred bytes for each group.
            HTTPRoute(
                "POST", "/v1/cluster/reports", needs: .admin, bodyLimitBytes: 4 << 20,
                options: .nodesOnly
            ) {
                request in
                do throws(KraftError) {
                    return HTTPAnswer(body: try kraft.agent.answer(request.body))
                } catch { throw HTTPFault(tryingOthers: error) }
            },
            HTTPRoute("POST", "/v1/groups/{group}/give", needs: .admin, options: .nodesOnly) {
                request in
                let giver = try request.group()
                let order = try GiveBody(request.body).order(
                    giver, kraft.router(of: giver)?.placement)
                do throws(KraftError) {
                    try await kraft.cluster.perform(order, timeout: request.timeout)
                } catch { throw HTTPFault(tryingOthers: error) }
                return .json(["group": .string(giver.string)], status: 202)
            },
        ]
    }

    /// Delivers a report or an order, and returns the answer's body. Nil if that fails.
    @Sendable func deliver(
        _ message: DirectoryAgent.Message, _ deadline: ContinuousClock.Instant
    ) async -> [UInt8]? {
        let (request, group): (ServerRequest, GroupName)
        switch message {
        case .report(let bytes):
            request = ServerRequest(method: "POST", path: "/v1/cluster/reports", body: bytes)
            group = .directory
        case .order(let order):
            guard let (path, body) = order.request else { return nil }
            request = ServerRequest(method: "POST", path: path, body: Array(body.text.utf8))
            group = order.group
        case .copies(let name, let count):
            request = ServerRequest(
                method: count == nil ? "DELETE" : "POST",
                path: "/v1/groups/\(PercentCoding.encode(name.string.utf8))/replication",
                body: count.map { Array(#"{"copies":\#($0)}"#.utf8) } ?? [])
            group = .directory
        }
        let fault = HTTPFault(tryingOthers: KraftError(.notFound, "no node has the group"))
        let answer = try? await relay.pass(
            request, group: group, instead: fault, deadline: deadline)
        return answer.flatMap { $0.status < 300 ? $0.body : nil }
    }

    /// Lets a node of format 3 answer a request as if the client had asked it. That node forwards
    /// it as needed.
    func forward(
        _ request: ServerRequest, after error: KraftError
    ) async throws(HTTPFault) -> HTTPAnswer {
        var fault = HTTPFault(tryingOthers: error)
        guard !request.isForwarded, let node = await kraft.cluster.earlierNodes().first else {
            throw fault
        }
        var request = request
        (request.goesToEarlierNode, fault.forwardTarget) = (true, .node(node))
        return try await relay.pass(request, group: nil, instead: fault, deadline: request.deadline)
    }

    /// The plans that the nodes of format 3 know.
    func plans(for request: ServerRequest) async -> [ClusterPlan.Status] {
        guard !request.isForwarded, await !kraft.cluster.earlierNodes().isEmpty else { return [] }
        return await relay.askOthers(request.path, timeout: request.timeout).flatMap(\.plans)
    }
}

extension HTTPAnswer {
    /// Reads a list of plans. Empty for anything else.
    var plans: [ClusterPlan.Status] {
        let decoder = JSONDecoder()
        decoder.keyDecodingStrategy = .convertFromSnakeCase
        return (try? decoder.decode([ClusterPlan.Status].self, from: Data(body))) ?? []
    }
}

extension HTTPFault {
    /// If the error only says that this node can't answer, the node that has asked tries the next
    /// one.
    fileprivate init(tryingOthers error: KraftError) {
        let isMisdirected = error.code == .notFound || error.code == .earlierRelease
        self.init(isMisdirected ? .unavailable : error.code, error.message)
        (group, forwardTarget) = (error.group?.string, isMisdirected ? .anyHolder : nil)
    }
}

/// An order to merge a group or to move some of its keys: `{"to": name, "borders": [text]}`. The
/// borders are the bounds of key ranges (`KeyPart.borders`), in base64. The group in the path (the
/// giver) hands its keys in these ranges to the group `to`.
struct GiveBody: Equatable {
    var receiver: GroupName
    /// Nil for all keys.
    var borders: [[UInt8]]?

    struct Request: JSONBody {
        var to: String
        @OrNull var borders: [String]?
    }

    init(_ body: [UInt8]) throws(HTTPFault) {
        let request = try Request(body)
        receiver = try GroupName(request.to, in: "to")
        borders = try request.borders?.map { text throws(HTTPFault) in
            guard let border = Data(base64Encoded: text) else {
                throw .badRequest("borders: must be base64")
            }
            return Array(border)
        }
    }

    func order(
        _ giver: GroupName, _ placement: KeyPart.Placement?
    ) throws(HTTPFault) -> Action.Order {
        guard let borders else { return .merge(giver, into: receiver) }
        guard let placement else {
            throw HTTPFault(tryingOthers: KraftError(.notFound, "this node doesn't know the group"))
        }
        guard let part = KeyPart(placement, borders: borders) else {
            throw .badRequest("borders: not those of a part")
        }
        return .move(part, from: giver, to: receiver)
    }
}

extension Action.Order {
    /// The request that executes the order. Nil for orders that format 3 doesn't have.
    var request: (path: String, body: JSON)? {
        func path(_ action: String) -> String {
            "/v1/groups/\(PercentCoding.encode(group.string.utf8))/\(action)"
        }
        switch self {
        case .change(_, let change):
            let add = change.add.map { MembersRequest.Addition(node: $0.node, kind: "\($0.kind)") }
            return (path("members"), MembersRequest(add: add, remove: change.remove).json)
        case .transfer(_, _, let to): return (path("transfer"), TransferRequest(to: to).json)
        case .split(_, at: nil, into: let new?):
            return (path("split"), SplitRequest(at: nil, name: new.string).json)
        case .merge(_, let receiver):
            return (path("give"), GiveBody.Request(to: receiver.string, borders: nil).json)
        case .move(let part, _, let receiver):
            let borders = part.borders.map { Data($0).base64EncodedString() }
            return (path("give"), GiveBody.Request(to: receiver.string, borders: borders).json)
        case .split, .remove, .own, .carve: return nil
        }
    }
}
