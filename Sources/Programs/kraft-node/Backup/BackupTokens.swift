import KraftBodies
import KraftHTTPClient
import KraftMultiRaft
import KraftServer
import KraftTokens

/// A cluster's access tokens in a backup. `backup --tokens` fetches them from a node and writes
/// them to `tokens.json`, and `restore --tokens` adds them to another cluster.
struct BackupTokens {
    private static let fileName = "tokens.json"
    /// How long a backup without `--tokens` waits to learn whether there are any.
    private static let hintTimeoutMilliseconds = 3_000

    private let tokens: [SavedToken]

    var count: Int { tokens.count { $0.revokedID == nil } }

    init(of node: NodeClient) async throws {
        tokens = try await node.send(.get, "/v1/tokens/backup").json([SavedToken].self)
    }

    /// Reads the tokens of a backup. Throws `storage` unless the file has the manifest's checksum.
    init(in folder: BackupFolder, checksum: String) throws(KraftError) {
        let bytes = try folder.read(BackupTokens.fileName, limit: SavedToken.listLimitBytes)
        guard BackupManifest.checksum(of: bytes) == checksum,
            let tokens = try? [SavedToken](answer: bytes)
        else {
            throw KraftError(
                .storage, "\(BackupTokens.fileName): not the file described by the manifest")
        }
        self.tokens = tokens
    }

    /// Writes the file, and returns its checksum for the manifest.
    func write(into folder: BackupFolder) throws(KraftError) -> String {
        let bytes: [UInt8] = tokens.bytes
        var draft = try folder.begin(BackupTokens.fileName)
        try draft.append(bytes)
        try draft.finish()
        return BackupManifest.checksum(of: bytes)
    }

    /// Returns the number of tokens that were added.
    func restore(into node: NodeClient) async throws -> Int {
        try await node.post("/v1/tokens/restore", tokens).json(RestoredTokensInfo.self).added
    }

    /// Throws unless this client may restore tokens. It sends an empty list, which changes nothing.
    static func checkAccess(to node: NodeClient) async throws {
        _ = try await node.post("/v1/tokens/restore", [SavedToken]())
    }

    /// Whether the cluster has tokens. False also if the node doesn't answer or refuses.
    static func exist(on node: NodeClient) async -> Bool {
        guard node.credentials.token != nil else { return false }
        var quiet = node
        (quiet.isQuiet, quiet.timeoutMilliseconds) = (true, hintTimeoutMilliseconds)
        let listed = try? await quiet.send(.get, "/v1/tokens").json([TokenInfo].self)
        return listed?.isEmpty == false
    }
}
