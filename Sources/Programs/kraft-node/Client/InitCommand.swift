import ArgumentParser
import KraftBodies

/// `kraft-node init`: bootstraps ("founds") a cluster that doesn't begin by itself, because its nodes
/// have `--founding on-init` or because some of its first nodes are missing.
struct InitCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init", abstract: "Founds a cluster that waits for it, or for a missing node.",
        discussion: """
            Run it once, against any of the nodes in --peers. It changes nothing in a cluster that has \
            been founded. Never run it on nodes that have lost their data folders.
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
