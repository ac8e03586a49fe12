import ArgumentParser
import KraftBodies

/// `kraft-node init`: bootstraps ("founds") a cluster whose nodes wait for this command. Nodes with
/// `--founding on-init` never bootstrap by themselves, so a node that comes back with an empty disk
/// can't begin a second cluster.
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
