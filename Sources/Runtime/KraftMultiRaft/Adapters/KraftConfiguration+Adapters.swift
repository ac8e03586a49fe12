import KraftLoop

/// Dedicated adapters: their settings, the full configuration that each is started with, and the
/// checks at start that no adapter's data has gone missing.
extension KraftConfiguration {
    /// A dedicated event loop for some groups, with a thread, a log, a port and connections that no
    /// other group shares. `GroupOptions.adapter` puts a group there.
    ///
    /// Each adapter costs one more disk sync when it writes at the same time as others, and one
    /// more connection and heartbeat for each pair of nodes. Settings that are nil or absent here
    /// come from the node's configuration.
    public struct Adapter: Sendable {
        /// 1 to 32 of A-Z a-z 0-9 _ -. Must be the same on all nodes. The adapter's data is in the
        /// node's folder, below `adapters/<name>`.
        public var name: String
        /// Where its peer port listens, like `KraftConfiguration.listen`.
        public var listen: String
        /// The addresses at which this node dials the same adapter on other nodes. The nodes listed
        /// here are the voters of its groups, unless others are named.
        public var peers: [NodeID: String]
        /// Addresses of this adapter on other nodes, like `KraftConfiguration.join`.
        public var join: [String] = []
        /// The address that other nodes are given for this adapter. If nil, its entry in `peers`,
        /// or else the address on which it listens.
        public var advertise: String?
        /// This adapter's timeouts and intervals. If nil, the node's setting applies.
        public var timing: EngineConfiguration.Timing?
        /// The limits of this adapter's log. If nil, the node's setting applies.
        public var log: EngineConfiguration.LogLimits?
        /// This adapter's limits on requests and messages. If nil, the node's setting applies.
        public var limits: EngineConfiguration.Limits?
        /// This adapter's snapshot settings. If nil, the node's setting applies.
        public var snapshots: EngineConfiguration.Snapshots?
        /// Creates the transport for this adapter. If nil, the node's setting applies.
        public var makeTransport: (@Sendable () -> any Transport)?
        /// How this adapter's messages are framed. If nil, the node's setting applies.
        public var wireFormat: (any WireFormat)?

        /// Creates an adapter that overrides none of the node's optional settings.
        ///
        /// - Parameter listen: The address on which the adapter listens for other nodes.
        /// - Parameter peers: The address of the same adapter on each node.
        public init(name: String, listen: String, peers: [NodeID: String] = [:]) {
            self.name = name
            self.listen = listen
            self.peers = peers
        }

        static func isLegal(_ name: String) -> Bool {
            (1...32).contains(name.utf8.count)
                && name.utf8.allSatisfy { byte in
                    switch byte {
                    case UInt8(ascii: "a")...UInt8(ascii: "z"),
                        UInt8(ascii: "A")...UInt8(ascii: "Z"),
                        UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"), UInt8(ascii: "-"):
                        true
                    default: false
                    }
                }
        }
    }

    /// The configuration of each adapter: the shared one, whose name is nil, then the dedicated
    /// ones.
    var parts: [(adapter: String?, configuration: KraftConfiguration)] {
        [(nil, self)] + adapters.map { ($0.name, part($0)) }
    }

    private var adaptersFolder: Folder { Folder("\(dataDirectory)/adapters") }

    /// The configuration of a node that has only this adapter. Its cluster id is different for each
    /// adapter, so that a connection to the wrong one fails the handshake.
    private func part(_ adapter: Adapter) -> KraftConfiguration {
        var part = self
        part.adapters = []
        part.dataDirectory = adaptersFolder.path(of: adapter.name)
        part.clusterID = "\(clusterID)/\(adapter.name)"
        part.listen = adapter.listen
        part.peers = adapter.peers
        (part.join, part.seeds) = (adapter.join, [])
        part.advertise = adapter.advertise
        part.info = ""
        part.timing = adapter.timing ?? timing
        part.log = adapter.log ?? log
        part.limits = adapter.limits ?? limits
        part.snapshots = adapter.snapshots ?? snapshots
        part.makeTransport = adapter.makeTransport ?? makeTransport
        part.wireFormat = adapter.wireFormat ?? wireFormat
        part.logger[metadataKey: "adapter"] = "\(adapter.name)"
        return part
    }

    func validateAdapters() throws(KraftError) {
        var names: Set<String> = []
        var ports = [listen: "the node"]
        for adapter in adapters {
            let name = adapter.name
            try check(
                Adapter.isLegal(name),
                "adapters: a name is 1 to 32 of A-Z a-z 0-9 _ -, and '\(name)' isn't")
            try check(names.insert(name).inserted, "adapters: \(name) is there twice")
            if NetworkAddress(adapter.listen)?.port != 0,
                let owner = ports.updateValue(name, forKey: adapter.listen)
            {
                throw KraftError(
                    .configuration,
                    "adapters: \(name): listen: \(adapter.listen) is where \(owner) listens")
            }
            do throws(KraftError) { try part(adapter).validate() } catch {
                throw KraftError(.configuration, "adapters: \(name): \(error.message)")
            }
        }
    }

    /// A file that lists the adapters whose folders have been used.
    private var usedAdapters: MarkFile {
        MarkFile(folder: Folder(dataDirectory), name: "adapters-used")
    }

    /// Throws `storage` if the folder of an adapter is empty although it has been used.
    func refuseEmptiedAdapters() throws(KraftError) {
        let used = try usedAdapters.read() ?? []
        for (adapter, part) in parts {
            guard let adapter, used.contains(adapter) else { continue }
            let log = try FileLogDirectory(dataFolder: Folder(part.dataDirectory))
            guard try log.segmentNumbers().isEmpty else { continue }
            throw .missingPart("the log of its adapter (adapters/\(adapter)) is missing")
        }
    }

    /// Records the adapters as used. Call this when all adapters have started.
    func markAdapters() throws(KraftError) { try usedAdapters.write(adapters.map(\.name)) }

    /// Throws `configuration` if the data folder has an adapter that is no longer configured.
    /// Otherwise its groups would silently disappear.
    func refuseForgottenAdapters() throws(KraftError) {
        let found: [String]
        do throws(LoopError) { found = try adaptersFolder.names() } catch {
            guard error.isNoSuchFile else { throw KraftError(storage: error) }
            return
        }
        for name in found where Adapter.isLegal(name) {
            try check(
                adapters.contains { $0.name == name },
                "adapters: '\(name)' is missing, and \(adaptersFolder.path(of: name)) holds its data"
            )
        }
    }
}
