import Kraft
import KraftServer

/// The titles that were written.
struct Drafts: RecordStateMachine {
    var records = Records<Bool>()

    static func key(of title: String) -> String { title }

    mutating func apply(_ title: String, at context: ApplyContext) -> Bool {
        records[title] = true
        return true
    }

    func answer(_ title: String) -> Bool { records[title] != nil }
}

/// Serves the keyspace `drafts`, which has one replica, and forces its deletion.
struct DraftService: KraftService {
    func start(on server: KraftServer) async throws -> [HTTPRoute] {
        let kraft: KraftMultiRaft = server.kraft
        @Sendable func open() async throws -> Keyspace<Drafts> {
            try await kraft.keyspace("drafts", .hash(groups: 1), copies: 1) { Drafts() }
        }
        return [
            HTTPRoute("PUT", "/drafts", needs: .admin) { _ in
                .json(.string(try await open().name))
            },
            HTTPRoute("PUT", "/drafts/{title}", needs: .write) { request in
                .json(try JSON(encoding: try await open().propose(request.text(at: 0))))
            },
            HTTPRoute("GET", "/drafts/{title}", needs: .read) { request in
                .json(try JSON(encoding: try await open().read(request.text(at: 0))))
            },
            HTTPRoute("DELETE", "/drafts", needs: .admin) { _ in
                _ = try await kraft.deleteKeyspace("drafts", force: true)
                return .json(.null)
            },
        ]
    }
}
