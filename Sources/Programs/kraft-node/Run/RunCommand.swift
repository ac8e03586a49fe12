import ArgumentParser
import Foundation

struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs a node.",
        discussion: """
            Without any setting it is a cluster of one. A flag takes precedence over the environment (--data-dir is KRAFT_DATA_DIR), which \
            takes precedence over the file, a YAML mapping with the flags' names as keys.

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

            To start a cluster, give the same --peers to every node. To add a node later, start it \
            with --join: it learns the router and the groups from the others, and gets replicas by \
            itself. The data folder takes precedence over both, so a node can be started again with \
            either option, or with none.
            """)

    @Option(help: SettingsField.id.help) var id: String?
    @Option(help: SettingsField.dataDirectory.help) var dataDir: String?
    @Option(help: SettingsField.listen.help) var listen: String?
    @Option(help: SettingsField.advertise.help) var advertise: String?
    @Option(help: SettingsField.http.help) var http: String?
    @Option(help: SettingsField.redis.help) var redis: String?
    @Option(help: SettingsField.clusterID.help) var clusterId: String?
    @Option(help: SettingsField.peers.help) var peers: String?
    @Option(help: SettingsField.join.help) var join: String?
    @Option(help: SettingsField.founding.help) var founding: String?
    @Option(help: SettingsField.groups.help) var groups: String?
    @Option(help: SettingsField.router.help) var router: String?
    @Option(help: SettingsField.placement.help) var placement: String?
    @Option(help: SettingsField.datacenter.help) var datacenter: String?
    @Option(help: SettingsField.heartbeatMilliseconds.help) var heartbeatIntervalMs: String?
    @Option(help: SettingsField.electionMilliseconds.help) var electionTimeoutMs: String?
    @Option(help: SettingsField.leaseMilliseconds.help) var leaseMs: String?
    @Option(help: SettingsField.catchUpMilliseconds.help) var catchUpMs: String?
    @Option(help: SettingsField.snapshotEntries.help) var snapshotEntries: String?
    @Option(help: SettingsField.snapshotBytes.help) var snapshotBytes: String?
    @Option(help: SettingsField.snapshotMilliseconds.help) var snapshotIntervalMs: String?
    @Option(help: SettingsField.snapshotRate.help) var snapshotRateBytes: String?
    @Option(help: SettingsField.logSegmentBytes.help) var logSegmentBytes: String?
    @Option(help: SettingsField.logBudgetBytes.help) var logBudgetBytes: String?
    @Option(name: .customLong("disk-io"), help: SettingsField.diskIO.help) var diskIO: String?
    @Option(help: SettingsField.maxMemory.help) var maxMemory: String?
    @Option(help: SettingsField.whenFull.help) var whenFull: String?
    @Option(help: SettingsField.logLevel.help) var logLevel: String?
    @Option(help: SettingsField.logFormat.help) var logFormat: String?
    @Option(help: SettingsField.tlsCertificate.help) var tlsCert: String?
    @Option(help: SettingsField.tlsKey.help) var tlsKey: String?
    @Option(help: SettingsField.tlsAuthorities.help) var tlsCa: String?
    @Option(help: SettingsField.tlsOptional.help) var tlsOptional: String?
    @Option(help: SettingsField.adminTokenFile.help) var adminTokenFile: String?
    @Option(help: SettingsField.allowOrigins.help) var allowOrigins: String?
    @Option(help: SettingsField.allowHosts.help) var allowHosts: String?
    @Flag(help: SettingsField.authOptional.help) var authOptional = false
    @Flag(help: SettingsField.authOff.help) var authOff = false
    @Option(help: "A YAML file with settings.") var config: String?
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

    func settings(environment: [String: String]) throws(SettingsError) -> NodeSettings {
        var layers = [
            SettingsLayer(flags: [
                (.id, id), (.dataDirectory, dataDir), (.listen, listen), (.advertise, advertise),
                (.http, http), (.redis, redis), (.clusterID, clusterId), (.peers, peers),
                (.join, join), (.founding, founding), (.groups, groups), (.router, router),
                (.placement, placement), (.datacenter, datacenter), (.leaseMilliseconds, leaseMs),
                (.catchUpMilliseconds, catchUpMs), (.snapshotEntries, snapshotEntries),
                (.snapshotBytes, snapshotBytes), (.snapshotMilliseconds, snapshotIntervalMs),
                (.snapshotRate, snapshotRateBytes), (.logSegmentBytes, logSegmentBytes),
                (.logBudgetBytes, logBudgetBytes), (.diskIO, diskIO), (.maxMemory, maxMemory),
                (.whenFull, whenFull),
                (.heartbeatMilliseconds, heartbeatIntervalMs),
                (.electionMilliseconds, electionTimeoutMs),
                (.logLevel, logLevel), (.logFormat, logFormat), (.tlsCertificate, tlsCert),
                (.tlsKey, tlsKey),
                (.tlsAuthorities, tlsCa), (.tlsOptional, tlsOptional),
                (.adminTokenFile, adminTokenFile), (.authOptional, authOptional ? "true" : nil),
                (.authOff, authOff ? "true" : nil),
                (.allowOrigins, allowOrigins), (.allowHosts, allowHosts),
            ]),
            SettingsLayer(environment: environment),
        ]
        for text in [config, environment["KRAFT_CONFIG"]].compactMap({ $0 }) {
            do throws(SettingsError) {
                let entry = SettingsLayer.Entry(text: text, origin: "config")
                guard
                    let file = try SettingsText(environment: environment).value(
                        of: entry, isPath: true)
                else { continue }
                layers.append(try SettingsLayer(file: file))
            } catch {
                // Without the file, other settings would only seem to be wrong.
                throw SettingsError(text.contains("$") ? "config: \(error)" : "\(error)")
            }
            break
        }
        return try NodeSettings(layers, environment: environment, folder: KnownFolder.read)
    }
}
