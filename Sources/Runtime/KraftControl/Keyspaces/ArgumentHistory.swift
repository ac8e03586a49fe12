import KraftDirectory

/// The arguments of `keyspace` with which this node has opened a keyspace. A keyspace's settings and
/// members may change later, so only this record tells an edited program from such a change.
package struct ArgumentHistory: Codable, Equatable, Sendable {
    struct Arguments: Codable, Equatable, Sendable {
        /// See `KeyspaceTable.layout`.
        var layout: String
        /// In the form that the directory stores.
        private var encodedSettings: [UInt8]
        /// Ascending.
        var voters: [NodeID]?

        init(layout: String, settings: KeyspaceSettings, voters: [NodeID]?) {
            self.layout = layout
            encodedSettings = ByteWriter.bytes(of: settings) ?? []
            self.voters = voters?.sorted()
        }

        var settings: KeyspaceSettings? {
            ByteReader.value(KeyspaceSettings.self, of: encodedSettings, as: .reply)
        }
    }

    /// A program may go back to these at any time.
    private var first: Arguments
    private var latest: Arguments
    /// See `KeyspaceRecord.firstEpoch`. Nil until a directory has listed the keyspace.
    var firstEpoch: UInt64?

    init(_ arguments: Arguments, after earlier: ArgumentHistory?) {
        (first, latest, firstEpoch) = (earlier?.first ?? arguments, arguments, earlier?.firstEpoch)
    }

    /// Whether some part of the arguments is as the node has known it.
    func knows<Value: Equatable>(_ given: Arguments, _ part: (Arguments) -> Value) -> Bool {
        [part(first), part(latest)].contains(part(given))
    }

    /// The names of the settings that the program has edited.
    func editedSettings(in given: Arguments) -> [String] {
        guard let settings = given.settings, let first = first.settings,
            let latest = latest.settings
        else { return [] }
        return settings.differences(from: first).filter(settings.differences(from: latest).contains)
    }
}

extension KeyspaceSettings {
    /// The names of the settings in which the two differ.
    func differences(from other: KeyspaceSettings) -> [String] {
        let settings: KeyValuePairs<String, Bool> = [
            "copies": copies == other.copies,
            "splitSizeBytes": splitSizeBytes == other.splitSizeBytes,
            "leastSplitLoad": leastSplitLoad == other.leastSplitLoad,
            "mergeAfter": mergeAfter == other.mergeAfter,
            "isDividing": isDividing == other.isDividing,
            "witnesses": witnesses ?? 0 == other.witnesses ?? 0,
            "readReplicas": readReplicas ?? [:] == other.readReplicas ?? [:],
        ]
        return settings.filter { !$0.value }.map(\.key)
    }
}
