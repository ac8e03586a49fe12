#if Configuration
    import Configuration
    import Foundation
    import KraftMultiRaft

    extension KraftConfiguration {
        /// Reads a node's configuration, with the names, defaults and checks of `kraft-node`'s settings.
        ///
        /// Pass `config.scoped(to: "kraft")`, so that the key `data-dir` is the variable
        /// `KRAFT_DATA_DIR`. The settings of `kraft-node`'s own ports, store and security are refused,
        /// because a program sets those in code.
        ///
        /// - Throws: `configuration`, with one line for each wrong setting.
        public init(reader config: ConfigReader) throws(KraftError) {
            let reader = SettingsReader(
                layers: [SettingsLayer(config)], environment: ProcessInfo.processInfo.environment)
            for field in SettingsField.allCases
            where !KraftConfiguration.fields.contains(field) && reader.text(field) != nil {
                reader.refuse(field, "only kraft-node has this setting; a program sets it in code")
            }
            let node: NodeID = reader.node()
            let listen: HostPort = reader.listener(.listen)
            let advertise: HostPort? = reader.advertise()
            let folder: String = reader.dataDirectory { LogFolder.owner(of: $0) != nil }
            let others = PeerSettings(
                reader, node: node, listen: listen, advertise: advertise, isFolderUsed: false)
            self.init(
                node: node, dataDirectory: folder, listen: listen.description, peers: others.peers,
                join: others.join, placement: reader.placement() == .manual ? .manual : .automatic)
            self.advertise = advertise?.description
            clusterID = reader.clusterID()
            awaitsInitialization = reader.foundsOnInit()
            isInsecure = reader.toggle(.insecure)
            datacenter = reader.datacenter()
            if reader.text(.logLevel) != nil { logger.logLevel = reader.logLevel() }
            TimingSettings(reader).apply(to: &timing)
            StorageSettings(reader).apply(to: &self)
            let memory = MemorySettings(reader)
            (maxMemoryBytes, changeHistoryBytes) = (memory.limitBytes, memory.changeHistoryBytes)
            do { try reader.finish() } catch { throw KraftError(.configuration, error.description) }
        }

        /// The settings that `init(reader:)` applies.
        private static let fields: Set<SettingsField> = [
            .id, .dataDirectory, .listen, .advertise, .clusterID, .peers, .join, .founding,
            .placement, .insecure,
            .datacenter, .heartbeatMilliseconds, .electionMilliseconds, .leaseMilliseconds,
            .catchUpMilliseconds, .snapshotEntries, .snapshotBytes, .snapshotMilliseconds,
            .snapshotRate, .logSegmentBytes, .logBudgetBytes, .diskIO, .maxMemory, .logLevel,
            .changeHistoryBytes,
        ]
    }

    extension SettingsLayer {
        fileprivate init(_ config: ConfigReader) {
            self.init(flags: [])
            for field in SettingsField.allCases {
                guard let text = config.text(forKey: ConfigKey([field.rawValue])) else { continue }
                entries[field] = Entry(text: text, origin: "ConfigReader")
            }
        }
    }

    extension ConfigReader {
        /// A value as a flag would give it. Providers are typed, and asking for another type gives nil.
        fileprivate func text(forKey key: ConfigKey) -> String? {
            if let text = string(forKey: key) { return text }
            if let number = int(forKey: key) { return "\(number)" }
            if let number = double(forKey: key) { return "\(number)" }
            if let flag = bool(forKey: key) { return "\(flag)" }
            if let items = stringArray(forKey: key) { return items.joined(separator: ",") }
            // No setting takes a list of numbers. As text, it gets the setting's own error.
            return (intArray(forKey: key)?.description ?? doubleArray(forKey: key)?.description)
        }
    }
#endif
