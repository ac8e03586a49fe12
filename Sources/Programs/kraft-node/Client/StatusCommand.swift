import ArgumentParser
import KraftBodies

struct StatusCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "status", abstract: "Shows the cluster as one node sees it.")

    @OptionGroup var options: ClientOptions

    func run() async throws {
        let client = try options.client
        let info = try await client.send(.get, "/v1/cluster/info").json(ClusterInfo.self)
        let health = try await client.send(.get, "/v1/health").json(HealthInfo.self)
        print("cluster \(info.clusterId), seen from node \(info.localId): \(health.status)")
        for reason in health.reasons { print("  \(reason)") }
        for warning in health.warnings ?? [] { print("warning: \(warning)") }
        var table = TextTable("node", "address", "status", "leads", "replicas", "version", "format")
        for member in info.members {
            table.add(
                "\(member.id)", member.addr ?? "-", member.status, "\(member.leads)",
                "\(member.replicas)", member.version ?? "-", member.format.map { "\($0)" } ?? "-")
        }
        for line in table.lines { print(line) }
        guard let format = info.format else { return }
        let lagging = (info.lagging ?? []).map { "node \($0)" }.joined(separator: ", ")
        print(
            "format \(format) is in use"
                + (lagging.isEmpty ? "" : "; not upgraded or not reached: \(lagging)"))
    }
}
