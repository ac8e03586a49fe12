import ArgumentParser
import Foundation

struct RunCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "run",
        abstract: "Runs a node.",
        discussion: """
            A flag takes precedence over the environment (--data-dir is KRAFT_DATA_DIR), which \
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

    @Option(help: "This node's number, from 1.") var id: String?
    @Option(help: "The folder for all of the node's data.") var dataDir: String?
    @Option(help: "Peer port, host:port. Port 0 picks a free one. (default: 127.0.0.1:7001)")
    var listen: String?
    @Option(help: "The address that other nodes use for the peer port, if it differs.")
    var advertise: String?
    @Option(help: "HTTP port, host:port. Port 0 picks a free one. (default: 127.0.0.1:8001)")
    var http: String?
    @Option(help: "Redis port, host:port. Port 0 picks a free one. (default: none)")
    var redis: String?
    @Option(help: "The cluster's id. Nodes with another one are refused. (default: kraft)")
    var clusterId: String?
    @Option(help: "All nodes, including this one: 1=host:port,2=host:port,…") var peers: String?
    @Option(help: "Peer ports of a running cluster to join: host:port,host:port,…")
    var join: String?
    @Option(
        help: """
            When an unused data folder begins a cluster: auto, or on-init, which waits for 'kraft-node \
            init' and is the one for production. (default: auto)
            """)
    var founding: String?
    @Option(help: "Number of groups. (default: 8)") var groups: String?
    @Option(
        help: """
            hash, consistent-hash, range or prefix; hash-whole-keys and consistent-hash-whole-keys \
            ignore a {tag} in a key. (default: hash)
            """)
    var router: String?
    @Option(
        help: "Who places replicas and leaders: manual or automatic. (default: automatic)")
    var placement: String?
    @Option(
        help: "Where the node is. Automatic placement spreads a group's replicas over datacenters.")
    var datacenter: String?
    @Option(
        help: """
            How long a leader's lease lasts. Under a lease, reads with consistency=lease don't ask \
            other nodes; 0 is off. (default: 0)
            """)
    var leaseMs: String?
    @Option(help: "How long new members of a group may take to catch up. (default: 60000)")
    var catchUpMs: String?
    @Option(help: "A snapshot replaces a group's log after this many entries … (default: 100000)")
    var snapshotEntries: String?
    @Option(help: "… or this many bytes of entries … (default: 67108864)")
    var snapshotBytes: String?
    @Option(help: "… or this much time if there are new entries; 0 is off. (default: 0)")
    var snapshotIntervalMs: String?
    @Option(
        help: "Snapshot bytes sent per second; four times as many are written. (default: 16777216)"
    )
    var snapshotRateBytes: String?
    @Option(help: "Size of the log's files, at least 8388608. (default: 33554432)")
    var logSegmentBytes: String?
    @Option(help: "Above this size, the log frees its oldest files. (default: 536870912)")
    var logBudgetBytes: String?
    @Option(
        help: """
            How much memory the node may use: a size such as 512MiB, off, or auto for a safe share \
            of what the system allows. (default: auto)
            """)
    var maxMemory: String?
    @Option(help: "What happens near that limit: refuse writes, or evict keys. (default: refuse)")
    var whenFull: String?
    @Option(
        help:
            "This node's certificate, in PEM. With key and CA, all ports use TLS. See 'cert create'."
    )
    var tlsCert: String?
    @Option(help: "The certificate's key.") var tlsKey: String?
    @Option(help: "The CAs that issue the nodes' certificates.") var tlsCa: String?
    @Option(help: "Ports that take plain connections too: peer,http,redis.") var tlsOptional:
        String?
    @Option(help: "A file with the admin token. With it, requests need a token.")
    var adminTokenFile: String?
    @Flag(help: "Let requests without a token pass, and count them.") var authOptional = false
    @Option(help: "Web pages that may use the HTTP port: https://app.example.com,… (default: none)")
    var allowOrigins: String?
    @Option(help: "The names that HTTP requests may have as their Host. (default: all)")
    var allowHosts: String?
    @Option(help: "A YAML file with settings.") var config: String?
    @Option(help: "trace, debug, info, notice, warning, error or critical. (default: info)")
    var logLevel: String?
    @Flag(help: .hidden) var dieWithStdin = false

    func run() async throws {
        if dieWithStdin { exitWhenStandardInputCloses() }
        do {
            let settings = try settings(environment: ProcessInfo.processInfo.environment)
            try await NodeRunner(settings).run()
        } catch let error as SettingsError {
            complain("\(error)")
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
                (.logBudgetBytes, logBudgetBytes), (.maxMemory, maxMemory), (.whenFull, whenFull),
                (.logLevel, logLevel), (.tlsCertificate, tlsCert), (.tlsKey, tlsKey),
                (.tlsAuthorities, tlsCa), (.tlsOptional, tlsOptional),
                (.adminTokenFile, adminTokenFile), (.authOptional, authOptional ? "true" : nil),
                (.allowOrigins, allowOrigins), (.allowHosts, allowHosts),
            ]),
            SettingsLayer(environment: environment),
        ]
        if let file = config ?? environment["KRAFT_CONFIG"] {
            guard let data = FileManager.default.contents(atPath: file) else {
                throw SettingsError("config: '\(file)' can't be read")
            }
            guard let yaml = String(validating: data, as: UTF8.self) else {
                throw SettingsError("config: '\(file)' is not UTF-8")
            }
            layers.append(try SettingsLayer(yaml: yaml, file: file))
        }
        return try NodeSettings(layers)
    }
}
