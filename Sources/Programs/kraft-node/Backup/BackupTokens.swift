import KraftBodies
import KraftHTTPClient
import KraftMultiRaft
import KraftServer

/// The tokens that `--tokens` takes from a cluster to a backup, and from there to another cluster.
struct BackupTokens {
    private static let fileName = "tokens.json"
    /// How long a backup without `--tokens` waits to learn whether there are any.
    private static let hintTimeoutMilliseconds = 3_000

    private let tokens: [SavedToken]

    var count: Int { tokens.count }

    init(of node: NodeClient) async throws {
        tokens = try await node.send(.get, "/v1/tokens/backup").json([SavedToken].self)
    }

    /// Throws `storage` unless the file has the manifest's checksum.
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

    /// Returns the checksum for the manifest.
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

    /// Throws unless the node takes tokens from this client. Changes nothing.
    static func checkAccess(to node: NodeClient) async throws {
        _ = try await node.post("/v1/tokens/restore", [SavedToken]())
    }

    /// False also if the node doesn't say.
    static func exist(on node: NodeClient) async -> Bool {
        guard node.credentials.token != nil else { return false }
        var quiet = node
        (quiet.isQuiet, quiet.timeoutMilliseconds) = (true, hintTimeoutMilliseconds)
        let listed = try? await quiet.send(.get, "/v1/tokens").json([TokenInfo].self)
        return listed?.isEmpty == false
    }
}
