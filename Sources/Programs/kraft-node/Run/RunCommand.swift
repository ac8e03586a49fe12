import ArgumentParser
import Foundation
import KraftSettings

/// `kraft-node run`: the server. It reads the settings, hands them to `NodeRunner`, and turns
/// failures into messages and exit codes.
struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs a node.",
        discussion: """
            Example:
              kraft-node run --data-dir data --redis 127.0.0.1:6379

            Without any setting it is a cluster of one. A flag takes precedence over the environment (--data-dir is KRAFT_DATA_DIR), which \
            takes precedence over the file, a YAML mapping with the flags' names as keys.

            Beyond loopback, the peer port needs TLS and the other ports need --admin-token-file, \
            unless you give --insecure. 'kraft-node cert create' makes the files.

            Prints 'ready id=… http=… peer=…' on standard output when its listeners are open, and \
            'redis=…' if it has a Redis port. Logs go to standard error. SIGTERM, SIGINT and SIGHUP \
            hand leaders over, flush and end with 0. A second one ends the process at once.

            Routers: hash and consistent-hash spread keys over the groups. range splits them at \
            even borders over three characters of 0-9 a-z; prefix gives the keys that begin with kv-3/ \
            to group kv-3, and all others to kv-0. The router and the number of groups are \
            fixed when the data folder is created.

            The cluster keeps a directory of its nodes and groups. It gives new nodes their share, \
            replaces replicas that are lost, spreads leaders, splits large groups, and empties nodes \
            that leave. If you want to do all of this yourself, give --placement manual to all nodes \
            that start the cluster.

            To start a cluster, give the same --peers to every node; it begins when all have met. To add a node later, start it \
            with --join: it learns the router and the groups from the others, and gets replicas by \
            itself. The data folder takes precedence over both, so a node can be started again with \
            either option, or with none.
            """)

    @OptionGroup var flags: SettingsFlags
    @Option(help: "A YAML file with settings.") var config: String?
    /// For tests and the demo, whose nodes must not outlive their parent process.
    @Flag(help: .hidden) var dieWithStdin = false

    func run() async throws {
        if dieWithStdin { exitWhenStandardInputCloses() }
        do {
            let settings = try settings(environment: ProcessInfo.processInfo.environment)
            try await NodeRunner(settings).run()
        } catch let error as SettingsError {
            for line in error.lines { complain(line) }
            throw NodeExit.usage
        } catch let failure as NodeFailure {
            complain(failure.message)
            throw failure.exit
        }
    }

    /// Merges the flags, the environment and the settings file, in this order of precedence.
    func settings(environment: [String: String]) throws(SettingsError) -> NodeSettings {
        var layers: [SettingsLayer] = [flags.layer, SettingsLayer(environment: environment)]
        for text in [config, environment["KRAFT_CONFIG"]].compactMap({ $0 }) {
            do throws(SettingsError) {
                let entry = SettingsLayer.Entry(text: text, origin: "config")
                guard
                    let file = try SettingsText(environment: environment).value(
                        of: entry, isPath: true)
                else { continue }
                layers.append(try SettingsLayer(file: file))
            } catch {
                // Report only this error: without the file, other settings would falsely seem
                // wrong.
                throw SettingsError(text.contains("$") ? "config: \(error)" : "\(error)")
            }
            break
        }
        return try NodeSettings(layers, environment: environment, folder: KnownFolder.read)
    }
}
