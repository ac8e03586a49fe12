import Foundation
import Kraft
import KraftSQLite
import KraftServer
import ServiceLifecycle

/// The mistake that this version of the program has, from the variable `MISTAKE`.
enum Mistake: String {
    case crashes, differs, forces, hangs, renamed, rounds, unopened

    static let current: Mistake? = ProcessInfo.processInfo.environment["MISTAKE"]
        .flatMap(Mistake.init)
}

/// The keys that were written, in their order.
struct Keys: StateMachine, Codable, BinaryCodable {
    static var typeName: String { Mistake.current == .renamed ? "Names" : "Keys" }
    static var appliesOffLoop: Bool { true }
    var keys: [String] = []

    mutating func apply(_ key: String, at context: ApplyContext) -> Int {
        switch key == "poison" ? Mistake.current : nil {
        case .crashes: fatalError("the command is poison")
        case .hangs: Thread.sleep(forTimeInterval: 3_600)
        case .differs: keys.append("another")
        default: break
        }
        keys.append(key)
        return keys.count
    }

    func answer(_ key: String) -> Bool { keys.contains(key) }
}

struct KeyService: KraftService {
    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        guard Mistake.current != .unopened else { return [] }
        let group: Group<Keys> = try await server.kraft.createGroup("kv-0") { Keys() }
        return [
            HTTPRoute("PUT", "/v1/kv/{key}", needs: .write) { request in
                let count: Int = try await group.propose(
                    request.text(at: 0), timeout: request.timeout)
                return .json(try JSON(encoding: ["count": count]))
            },
            HTTPRoute("GET", "/v1/kv/{key}", needs: .read) { request in
                guard try await group.read(request.text(at: 0)) else {
                    throw HTTPFault.notFound("no such key")
                }
                return .json(try JSON(encoding: ["found": true]))
            },
        ]
    }
}

func flag(_ name: String) -> String {
    CommandLine.arguments.drop { $0 != name }.dropFirst().first ?? ""
}

let peers: [(NodeID, String)] = flag("--peers").split(separator: ",").map {
    (NodeID(UInt32($0.prefix(1)) ?? 0), String($0.dropFirst(2)))
}
var configuration = KraftConfiguration(
    node: NodeID(UInt32(flag("--id")) ?? 0), dataDirectory: flag("--data-dir"),
    listen: flag("--listen"), peers: Dictionary(uniqueKeysWithValues: peers))
configuration.machines =
    Mistake.current == .rounds
    ? MachineProvider { _ in SQLiteMachine(Prices()) }
    : MachineProvider { _ in Mistake.current == .unopened ? nil : Keys() }
if Mistake.current == .forces { configuration.placement = .automatic }
let kraft = try KraftMultiRaft(configuration)
if Mistake.current == .rounds {
    let server = KraftServer(kraft, http: flag("--http"), services: [PriceService()])
    try await ServiceGroup(
        services: [kraft, server], gracefulShutdownSignals: [.sigterm], logger: configuration.logger
    ).run()
} else {
    try await kraft.start()
    let services: [any KraftService] = [KeyService(), DraftService()]
    try await KraftServer(kraft, http: flag("--http"), services: services).run()
}
