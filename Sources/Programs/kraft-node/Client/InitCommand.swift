import ArgumentParser
import KraftBodies

struct InitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Founds a cluster whose nodes run with --founding on-init.",
        discussion: """
            Run it once, against any of the nodes in --peers. It changes nothing in a cluster that has \
            been founded.
            """)

    @OptionGroup var options: ClientOptions

    func run() async throws {
        let outcome = try await options.client.send(.post, "/v1/cluster/init").json(
            FoundingInfo.self)
        options.show(
            outcome.json,
            lines: [outcome.founded ? "the cluster is founded" : "the cluster was founded already"]
                + (outcome.ready ? [] : ["this node isn't ready yet: 'kraft-node status' says why"])
        )
    }
}
