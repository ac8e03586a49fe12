import KraftMultiRaft
import Logging

/// Who decides which nodes hold and lead the groups.
package enum PlacementSetting: String, CaseIterable {
    case manual
    /// The cluster places replicas and leaders itself.
    case automatic
}

/// The single settings that `kraft-node` and programs both read.
extension SettingsReader {
    package func node() -> NodeID {
        value(.id, "a node's number, from 1") { UInt32($0).flatMap { $0 > 0 ? NodeID($0) : nil } }
    }

    /// An empty setting is an error, because the default folder would begin empty.
    ///
    /// - Parameter isUsed: Whether a node has run on a folder.
    package func dataDirectory(isUsed: (String) -> Bool) -> String {
        let path: String = value(.dataDirectory, "a folder's path") { $0 }
        if isEmpty(.dataDirectory), !isWrong(.dataDirectory), !isUsed(path) {
            refuse(.dataDirectory, "is empty; name the node's folder, or remove the setting")
        }
        return path
    }

    package func clusterID() -> String {
        value(.clusterID, "1 to 128 bytes") { $0.utf8.count <= 128 ? $0 : nil }
    }

    package func listener(_ field: SettingsField) -> HostPort {
        value(field, HostPort.listeningForm, HostPort.init(listening:))
    }

    package func advertise() -> HostPort? {
        optional(.advertise, "host:port with a port from 1") {
            HostPort($0).flatMap { $0.port > 0 ? $0 : nil }
        }
    }

    package func foundsOnInit() -> Bool { choice(.founding, ["auto": false, "on-init": true]) }

    package func placement() -> PlacementSetting? {
        optional(.placement, "manual or automatic") { PlacementSetting(rawValue: $0.lowercased()) }
    }

    package func datacenter() -> String? {
        optional(.datacenter, "1 to 64 of A-Z a-z 0-9 . _ -") {
            ControlConfiguration.isDatacenter($0) ? $0 : nil
        }
    }

    package func logLevel() -> Logger.Level {
        value(.logLevel, Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")) {
            ["warn": .warning, "fatal": .critical][$0.lowercased()]
                ?? Logger.Level(rawValue: $0.lowercased())
        }
    }
}
