import Configuration
import Foundation
import KraftHummingbird
import KraftSettings
import KraftTokens
import ServiceLifecycle

/// The application. It waits for the cluster, so it is a service that runs beside the node.
struct WebApp: Service {
    let server: KraftServer
    let port: Int

    func run() async throws {
        let cache: Cache = try await server.kraft.cache("sessions", whenFull: .refuse)
        let router = Router()
        addSessionRoutes(to: router, KraftPersistDriver(cache))
        router.addHealthRoutes(of: server)
        try router.group("kraft").addAdminRoutes(of: server)
        let http = ApplicationConfiguration(address: .hostname("127.0.0.1", port: port))
        try await Application(router: router, configuration: http, services: [server]).run()
    }
}

do {
    // The environment takes precedence over the file.
    let file = try await FileProvider<JSONSnapshot>(filePath: "config.json", allowMissing: true)
    let config = ConfigReader(providers: [EnvironmentVariablesProvider(), file])

    var configuration = try KraftConfiguration(reader: config.scoped(to: "kraft"))
    let tokens = try AccessTokens(adminTokenFile: config.requiredString(forKey: "token-file"))
    configuration.gate = tokens.gate()
    let kraft = try KraftMultiRaft(configuration)
    let server = KraftServer(kraft, http: "127.0.0.1:0", services: [tokens])

    let app = WebApp(server: server, port: config.int(forKey: "port", default: 8080))
    try await ServiceGroup(
        services: [kraft, app], gracefulShutdownSignals: [.sigterm, .sigint],
        logger: configuration.logger
    ).run()
} catch {
    FileHandle.standardError.write(Data("session-server: \(error)\n".utf8))
    exit(1)
}
