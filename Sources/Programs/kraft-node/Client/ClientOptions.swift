import ArgumentParser
import Foundation
import KraftBodies
import KraftHTTPClient

/// The options that `kraft-node`'s client commands share: the nodes to ask, the timeout, the
/// credentials and the output format. A command gets its `NodeClient` here, and prints through
/// `show`.
struct ClientOptions: ParsableArguments {
    @Option(help: NodeList.help) var url: NodeList?
    @Option(
        name: .customLong("timeout"),
        help: "How long the request may take: milliseconds, or 30s, 2m. (default: 5000)")
    var givenTimeout: Int?
    @Flag(help: "Print JSON.") var json = false
    @Flag(
        help:
            "Tell by the exit code what was refused: see 'kraft-node --help'. Or KRAFT_DETAILED_EXIT_CODES=1."
    )
    var detailedExitCodes = false
    @OptionGroup var access: CredentialOptions

    var timeout: Int { givenTimeout ?? 5_000 }

    /// The deadline for work that is known to take long: ten minutes, unless `--timeout` is given.
    var longDeadline: ContinuousClock.Instant { .now + .milliseconds(givenTimeout ?? 600_000) }

    var hasDetailedExits: Bool {
        let word = ProcessInfo.processInfo.environment["KRAFT_DETAILED_EXIT_CODES"] ?? ""
        return detailedExitCodes || ["1", "true", "yes", "on"].contains(word.lowercased())
    }

    var client: NodeClient {
        get throws {
            let nodes: [NodeClient.Node] = try access.nodes(url)
            return NodeClient(
                url: nodes[0].url, timeoutMilliseconds: timeout, credentials: nodes[0].credentials,
                hasDetailedExits: hasDetailedExits,
                others: nodes.count > 1 ? Failover(nodes) : nil)
        }
    }

    func validate() throws {
        guard (1...600_000).contains(timeout) else {
            throw ValidationError("timeout: must be from 1 to 600000 ms (10m)")
        }
    }

    /// With `--detailed-exit-codes`, throws the exit code for a health status other than "healthy".
    func exit(for status: String) throws {
        guard hasDetailedExits, status != "healthy" else { return }
        throw status == "critical" ? NodeExit.critical : NodeExit.degraded
    }

    /// Prints an answer as it is with `--json`, and otherwise these lines.
    func show(_ answer: NodeClient.Answer, _ lines: String...) { show(answer, lines: lines) }

    func show(_ answer: NodeClient.Answer, lines: [String]) {
        show(.raw(String(decoding: answer.body, as: UTF8.self)), lines: lines)
    }

    func show(_ document: JSON, lines: [String]) {
        if json { say(json: document) } else { lines.forEach(say) }
    }
}
