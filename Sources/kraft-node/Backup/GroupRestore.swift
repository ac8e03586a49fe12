import ArgumentParser
import Foundation
import KraftAdmin
import KraftHTTPClient
import KraftKeyValue
import KraftMultiRaft

/// Restores one group from a backup into a cluster.
///
/// First the group is reduced to one member, so that no other replica has a log that could
/// contradict the restored state. That node then adopts the state in one step. If the restore is
/// interrupted before this step, the group is empty and the restore can be repeated. After it, the
/// group is complete and may only lack members.
struct GroupRestore {
    /// What the group gets.
    enum Content {
        /// Its own file, with its sessions.
        case file(BackupManifest.Item, BackupFolder)
        /// Keys that may come from several files. New versions are later than this one.
        case keys(KeyValueStore, after: LogIndex, BackupSessions?)

        fileprivate var words: String {
            switch self {
            case .file(let item, _): "\(item.bytes) bytes up to \(item.index)"
            case .keys(let store, _, _): "\(store.keyCount) keys"
            }
        }
    }

    private static let partSizeBytes = 1 << 20

    let name: String
    let cluster: ClusterClient
    /// The group's members after the restore; nil to keep the current ones.
    let members: [UInt32]?

    private var path: String { GroupCommand.path(name) }

    /// Checks everything before anything is changed. The node that adopts the state checks again
    /// that the group is empty.
    func check() async throws {
        let (_, client) = try await cluster.leader(of: name)
        let routing = try await client.send(.get, "/v1/cluster/sharding").json(RoutingInfo.self)
        guard let shard = routing.groups.first(where: { $0.name == name }), shard.keys == 0 else {
            throw KraftError(
                .conflict, "\(name) isn't empty: backups can be restored only into empty groups")
        }
        let known = Set(cluster.info.members.map(\.id))
        if let stranger = members?.first(where: { !known.contains($0) }) {
            throw KraftError(.conflict, "members: node \(stranger) is not in the cluster")
        }
    }

    private struct Plan {
        var leader: UInt32
        var removed: [UInt32]
        var added: [AddedMember]
    }

    private func makePlan() async throws -> Plan {
        let leader = try await cluster.leader(of: name).node
        let replicas = try await cluster.group(name).replicas
        let others = replicas.filter { $0.node != leader }
        var added = others.map { AddedMember(node: $0.node, kind: $0.kind) }
        if let members {
            added = members.filter { $0 != leader }.map { AddedMember(node: $0, kind: "voter") }
        } else if others.isEmpty {
            added = cluster.info.members
                .filter { $0.id != leader && $0.status != "left" }
                .map { AddedMember(node: $0.id, kind: "voter") }
        }
        return Plan(leader: leader, removed: others.map(\.node), added: added)
    }

    /// Describes what would be done.
    func plan(_ content: Content) async throws -> String {
        let plan = try await makePlan()
        let members = ([plan.leader] + plan.added.map(\.node)).sorted().map { "\($0)" }
        return "\(name): \(content.words) to node \(plan.leader), then to all of "
            + members.joined(separator: ",")
    }

    /// Restores the group and describes what was done.
    func run(_ content: Content) async throws -> String {
        let body = try await body(content)
        let plan = try await makePlan()
        if !plan.removed.isEmpty { try await change(MemberChange(remove: plan.removed)) }
        let index = try await upload(body, to: plan.leader)
        if !plan.added.isEmpty { try await change(MemberChange(add: plan.added)) }
        return "\(name): restored, \(content.words); it continues after \(index)"
    }

    /// The snapshot that the group adopts.
    private func body(_ content: Content) async throws -> HTTPClientRequest.Body {
        switch content {
        case .file(let item, let folder):
            let reader = try folder.open(item.file)
            return .parts(byteCount: Int(item.bytes)) { try reader.part(at: $0) }
        case .keys(let store, let version, let sessions):
            let download = BackupDownload(cluster: cluster, group: name)
            let own = try await BackupDownload.repeating(name) { () async throws -> [UInt8] in
                var whole: [UInt8] = []
                try await download.run { part throws(KraftError) in whole += part }
                return whole
            }
            let file = try BackupKeys.replacing(
                contentOf: own, with: store, after: version, sessions: sessions)
            return .parts(byteCount: file.count) { offset in
                Array(file[offset..<min(offset + GroupRestore.partSizeBytes, file.count)])
            }
        }
    }

    private func change(_ change: MemberChange) async throws {
        let (_, client) = try await cluster.leader(of: name)
        let deadline = ContinuousClock.now + .milliseconds(client.timeoutMilliseconds)
        let plan = try await change.begin(in: name, client)
        try await MemberChange.wait(for: plan, client, until: deadline)
    }

    private struct Restored: Decodable { var index: UInt64 }

    private func upload(
        _ body: HTTPClientRequest.Body, to node: UInt32
    ) async throws -> UInt64 {
        guard let client = cluster.client(of: node) else { throw NodeExit.unreachable }
        let request = HTTPClientRequest(
            .post, client.url + path + "/restore?timeout_ms=\(client.timeoutMilliseconds)",
            body: body)
        let answer: NodeClient.Answer
        do {
            let response = try await HTTPClient.shared.send(
                request, timeout: .milliseconds(client.timeoutMilliseconds + 2_000))
            answer = NodeClient.Answer(
                status: response.status, headers: response.headers, body: response.body)
        } catch {
            complain("\(name): \(client.url): \(error)")
            throw NodeExit.unreachable
        }
        guard answer.status == 200 else {
            let error = try? answer.json(NodeClient.ErrorBody.self).error
            complain(
                "\(name): " + (error.map { "\($0.code): \($0.message)" } ?? "\(answer.status)"))
            throw NodeClient.exit(status: answer.status)
        }
        return try answer.json(Restored.self).index
    }
}
