import Foundation
import Kraft
import KraftServer

/// One tenant's notes.
struct Notes: RecordStateMachine {
    struct Note: Codable, BinaryCodable { var title: String, text: String }
    var records = Records<String>()

    static func key(of note: Note) -> String { note.title }
    mutating func apply(_ note: Note, at context: ApplyContext) -> Bool {
        records[note.title] = note.text
        return true
    }
    func answer(_ title: String) -> String? { records[title] }
}

struct Tenants: KraftService {
    let backupFolder: String

    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft: KraftMultiRaft = server.kraft
        let tenants: KeyspaceFamily<Notes> = try await kraft.keyspaceFamily(prefix: "tenant-") {
            Notes()
        }
        return [
            HTTPRoute("PUT", "/tenants/{id}", needs: .admin) { request in
                .json(.string(try await tenants.create(request.text(at: 0)).name))
            },
            HTTPRoute("GET", "/tenants", needs: .admin, parameters: ["from"]) { request in
                let page: KeyspacePage = try await tenants.list(
                    from: request.parameters["from"], limit: 20)
                return .json([
                    "ids": .array(page.names.map(JSON.string)),
                    "next": page.next.map(JSON.string) ?? .null,
                ])
            },
            HTTPRoute("DELETE", "/tenants/{id}", needs: .admin) { request in
                try await tenants.delete(request.text(at: 0))
                return .json(.null)
            },
            HTTPRoute("PUT", "/tenants/{id}/notes/{title}", needs: .write) { request in
                let note = Notes.Note(
                    title: try request.text(at: 1),
                    text: String(decoding: request.body, as: UTF8.self))
                _ = try await tenants.open(request.text(at: 0)).propose(note)
                return .json(.null)
            },
            HTTPRoute("GET", "/tenants/{id}/notes/{title}", needs: .read) { request in
                let text: String? = try await tenants.open(request.text(at: 0))
                    .read(request.text(at: 1))
                return .json(text.map(JSON.string) ?? .null)
            },
            HTTPRoute("POST", "/tenants/{id}/backups", needs: .admin) { request in
                let backup = UUID()
                try await kraft.backup(
                    of: tenants.open(request.text(at: 0)), to: "\(backupFolder)/\(backup)")
                return .json(.string(backup.uuidString))
            },
            HTTPRoute("POST", "/tenants/{id}/restores/{backup}", needs: .admin) { request in
                guard let backup = UUID(uuidString: try request.text(at: 1)) else {
                    throw KraftError(.badRequest, "backup: must be what the backup has returned")
                }
                try await kraft.restore(
                    tenants.create(request.text(at: 0)), from: "\(backupFolder)/\(backup)")
                return .json(.null)
            },
        ]
    }
}

let arguments: [String] = CommandLine.arguments
guard arguments.count == 8, let id = UInt32(arguments[1]), id > 0 else {
    print("usage: tenants NODE FOLDER HTTP_ADDRESS PEER_ADDRESS PEER_1 PEER_2 PEER_3")
    exit(64)
}
// Nodes 1 to 3 found the cluster, and the others join it.
let founders: [NodeID: String] = [1: arguments[5], 2: arguments[6], 3: arguments[7]]
let kraft = try KraftMultiRaft(
    .init(
        node: NodeID(id), dataDirectory: "\(arguments[2])/node-\(id)", listen: arguments[4],
        peers: id <= 3 ? founders : [:], join: id <= 3 ? [] : Array(arguments[5...]),
        placement: .automatic))
try await kraft.start()
let service = Tenants(backupFolder: "\(arguments[2])/backups")
try await KraftServer(kraft, http: arguments[3], services: [service]).run()
