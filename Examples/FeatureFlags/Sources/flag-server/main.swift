import Flags
import Hummingbird
import Kraft
import Logging
import ServiceLifecycle

let arguments = CommandLine.arguments
guard arguments.count > 3, let id = Int(arguments[1]), let port = Int(arguments[2]),
    (1...arguments.count - 3).contains(id)
else { fatalError("usage: flag-server ID HTTP-PORT ADDRESS-OF-NODE-1 ADDRESS-OF-NODE-2 …") }
let peers = arguments.dropFirst(3).enumerated().map { (NodeID(UInt32($0 + 1)), $1) }
var configuration = KraftConfiguration(
    node: NodeID(UInt32(id)), dataDirectory: "data/\(id)", listen: arguments[2 + id],
    peers: Dictionary(uniqueKeysWithValues: peers))
configuration.clusterID = "flags"
let logger = configuration.logger
let kraft = try KraftMultiRaft(configuration)

/// Any node accepts any request. Kraft forwards what the leader has to do.
struct FlagServer: Service {
    var port: Int
    struct Change: Decodable { var percent: Int, version: Int? }

    func run() async throws {
        let flags = try await kraft.keyspace("flags", .hash(groups: 1)) { Flags() }
        // Each process has a copy of all flags, which a feed of changes keeps up to date.
        let mirror = ChangeMirror(flags.changes())
        async let mirroring: Void = mirror.run()
        try await mirror.waitUntilReady(timeout: .seconds(600))
        let router = Hummingbird.Router()  // Kraft has a `Router` as well.
        router.add(middleware: KraftErrors())
        router.get("flags") { _, _ in
            Dictionary(mirror.values.map { ("\($0.key)", $0.value) }) { first, _ in first }
        }
        // The most frequent request: it waits for nothing, even while the cluster is out of reach.
        router.get("flags/:name/for/:user") { _, context in
            let name = try context.parameters.require("name")
            let user = try context.parameters.require("user")
            return mirror[name]?.isOn(for: user) == true ? "on" : "off"
        }
        router.put("flags/:name") { request, context in
            let name = try context.parameters.require("name")
            let change = try await request.decode(as: Change.self, context: context)
            guard (0...100).contains(change.percent) else {
                throw HTTPError(.badRequest, message: "percent: must be from 0 to 100")
            }
            switch try await flags.propose(
                .set(name: name, percent: change.percent, version: change.version))
            {
            case .done(let flag): return [name: flag]
            case .changed(let flag):
                throw HTTPError(.conflict, message: "the version is \(flag?.version ?? 0)")
            }
        }
        router.delete("flags/:name") { _, context in
            _ = try await flags.propose(.remove(name: context.parameters.require("name")))
            return HTTPResponse.Status.noContent
        }
        // In Prometheus's format. Kraft reports more through swift-metrics.
        router.get("metrics") { _, _ in
            await kraft.metrics().map { group, metrics in
                "flags_commands_total{group=\"\(group)\"} \(metrics.commandsApplied)\n"
            }.joined()
        }
        let http = ApplicationConfiguration(address: .hostname("127.0.0.1", port: port))
        try await Application(router: router, configuration: http, logger: logger).run()
        try await mirroring
    }
}

/// Maps Kraft's errors to HTTP status codes. Only after 504 may a change have taken effect.
struct KraftErrors<Context: RequestContext>: RouterMiddleware {
    func handle(
        _ request: Request, context: Context, next: (Request, Context) async throws -> Response
    ) async throws -> Response {
        do {
            return try await next(request, context)
        } catch let error as KraftError {
            let status: HTTPResponse.Status =
                switch error.code {
                case .tooLarge: .contentTooLarge
                case .overloaded: .tooManyRequests
                case .outcomeUnknown: .gatewayTimeout
                default: .serviceUnavailable
                }
            throw HTTPError(status, message: error.message)
        }
    }
}

// The events end when the node has shut down.
Task {
    for await case .leaderChanged(let group, let leader, _) in kraft.events {
        logger.info("leader changed", metadata: ["group": "\(group)", "leader": "\(leader)"])
    }
}

// Both start at once. On a signal, the server stops first, then the node hands over what it leads.
try await ServiceGroup(
    services: [kraft, FlagServer(port: port)], gracefulShutdownSignals: [.sigterm, .sigint],
    logger: logger
).run()
