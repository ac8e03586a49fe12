import Foundation
import KraftKeyValueService
import KraftLoop
import KraftMultiRaft
import KraftSettings

/// The file `routing` in the data folder of `kraft-node`. It records how the node entered its
/// cluster, and how the cluster maps keys to groups. Later starts use it instead of their flags:
/// another table would look up keys in the wrong groups, and other voters would create different
/// groups.
///
/// The file is replaced atomically. It has these lines:
///
/// - `router hash` and `groups 8`. A node that has joined may not know them yet.
/// - `peers 1=host:port,2=host:port` on a founder (one of the first nodes), or else `joined`.
/// - `manual`, unless placement is automatic.
///
/// A node that has joined writes `joined automatic` once it has seen the directory. A plain `joined`
/// proves no directory, because old folders have it with either placement.
struct NodeRecord: Equatable {
    var origin: Origin
    /// How keys map to groups. Nil until a node that has joined learns it from a peer.
    var routing: BootstrapRouting?
    /// The cluster's placement, as far as this node knows. A founder takes it from its settings. It also
    /// becomes automatic when the node sees a directory, which is the only way for a node that has joined.
    var placement: NodeSettings.Placement

    enum Origin: Equatable {
        /// It founded the cluster together with these nodes, which are the first voters of its
        /// groups. Empty in folders from before this was recorded.
        case founder([NodeID: String])
        case joined
    }

    /// The first voters of the groups that this node has to create.
    func voters(flags peers: [NodeID: String]) -> [NodeID] {
        guard case .founder(let founders) = origin else { return [] }
        return (founders.isEmpty ? peers : founders).keys.sorted()
    }

    /// Whether this node may create the directory. Any other node uses one if a peer announces it.
    var foundsDirectory: Bool { placement == .automatic && origin != .joined }

    // MARK: Text

    var text: String {
        var lines: [String] = []
        if let routing {
            lines += ["router \(routing.name)", "groups \(routing.groupCount)"]
        }
        switch origin {
        case .founder(let peers) where peers.isEmpty: break
        case .founder(let peers):
            let list = peers.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }
            lines.append("peers " + list.joined(separator: ","))
        case .joined: lines.append(placement == .automatic ? "joined automatic" : "joined")
        }
        if placement == .manual { lines.append("manual") }
        return lines.joined(separator: "\n") + "\n"
    }

    /// Nil if `text` can't have been written by this type.
    init?(_ text: String) {
        var fields: [Substring: Substring] = [:]
        for line in text.split(separator: "\n") {
            let space = line.firstIndex(of: " ") ?? line.endIndex
            let name = line[..<space]
            guard ["router", "groups", "peers", "joined", "manual"].contains(name),
                fields[name] == nil
            else { return nil }
            fields[name] = line[space...].dropFirst()
        }
        switch (fields["router"], fields["groups"]) {
        case (let kind?, let count?):
            guard let routing = BootstrapRouting(kind: String(kind), groupCount: Int(count)) else {
                return nil
            }
            self.routing = routing
        case (nil, nil): routing = nil
        default: return nil
        }
        let isUnconfirmed: Bool = fields["joined"].map { $0 != "automatic" } ?? false
        placement = fields["manual"] != nil || isUnconfirmed ? .manual : .automatic
        if fields["joined"] != nil {
            guard fields["peers"] == nil else { return nil }
            origin = .joined
        } else {
            guard routing != nil else { return nil }
            var peers: [NodeID: String] = [:]
            for item in (fields["peers"] ?? "").split(separator: ",") {
                let parts = item.split(separator: "=", maxSplits: 1)
                guard parts.count == 2, let node = UInt32(parts[0]), node > 0,
                    HostPort(String(parts[1])) != nil
                else { return nil }
                peers[NodeID(node)] = String(parts[1])
            }
            origin = .founder(peers)
        }
    }

    init(origin: Origin, routing: BootstrapRouting?, placement: NodeSettings.Placement) {
        self.origin = origin
        self.routing = routing
        self.placement = placement
    }
}

/// Reads and writes the `NodeRecord` of a data folder, and checks it against the folder's log.
struct NodeRecordFile {
    static let fileName = "routing"

    var directory: String

    private var path: String { "\(directory)/\(NodeRecordFile.fileName)" }

    /// Nil if there is none. Throws `storage` if it is damaged.
    func read() throws(KraftError) -> NodeRecord? {
        guard let data = FileManager.default.contents(atPath: path) else {
            guard !FileManager.default.fileExists(atPath: path) else {
                throw KraftError(.storage, "\(path): can't be read")
            }
            return nil
        }
        guard let record = NodeRecord(String(decoding: data, as: UTF8.self)) else {
            throw KraftError(.storage, "\(path): damaged; expected router, groups and peers")
        }
        return record
    }

    /// Whether the folder has only the remains of a start that never entered a cluster.
    var isLeftOver: Bool {
        do throws(KraftError) {
            return try read()?.routing == nil && LogFolder.isBlank(directory)
        } catch {
            return false
        }
    }

    /// Removes the remains of a start that never entered a cluster. Leaves any other folder alone.
    func clearLeftOvers() throws(KraftError) {
        guard try read()?.routing == nil, try LogFolder.exists(in: directory) else { return }
        try LogFolder.clear(
            directory, with: [NodeRecordFile.fileName, KnownFolder.Addresses.fileName])
    }

    /// Throws `storage` if the folder has been used, but lacks this file or the log.
    ///
    /// - `joins`: the node can learn the routing from others.
    func checkParts(_ record: NodeRecord?, joins: Bool) throws(KraftError) {
        guard try LogFolder.exists(in: directory) else {
            guard record == nil else { throw .missingPart("its log (wal) is missing") }
            return
        }
        // The file is written after the log is created, but before any group is.
        guard record == nil, !joins,
            try LogFolder.report(of: directory, pause: {})?.groups.isEmpty == false
        else { return }
        throw .missingPart(
            "its file 'routing' is missing, which --join would get from another node")
    }

    /// Replaces the file durably and in one step. This process must hold the folder's lock.
    func write(_ record: NodeRecord) throws(KraftError) {
        do throws(LoopError) {
            try Folder(directory).replace(NodeRecordFile.fileName, by: Array(record.text.utf8))
        } catch {
            throw KraftError(.storage, error.description)
        }
    }
}
