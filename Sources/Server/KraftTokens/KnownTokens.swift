import Dispatch
import Foundation
import KraftLoop
import KraftMultiRaft
import KraftTLS
import Logging
import Synchronization

/// This node's copy of the cluster's tokens, so that checking a token needs no network round trip.
/// `AccessTokens` polls the tokens' group and calls `replace`. A file keeps the copy, so that the
/// node can check tokens after a restart without a quorum.
final class KnownTokens: Sendable {
    private static let fileName = "tokens"

    private struct State {
        var digest: UInt64?
        var tokens: [String: (stored: StoredToken, identity: AccessIdentity)] = [:]
        var file: (folder: Folder, logger: Logger)?
    }

    let freshness = TokenFreshness(at: .loopClock)
    private let state = Mutex(State())
    /// The file is written in the background, because a disk that hangs must not delay a
    /// revocation.
    private let writer = DispatchQueue(label: "kraft.tokens")

    var digest: UInt64? { state.withLock { $0.digest } }

    var records: [StoredToken] { state.withLock { $0.tokens }.values.map(\.stored) }

    var idsWithoutSigningKey: [String] {
        state.withLock { $0.tokens.filter { $0.value.stored.signingKey == nil }.map(\.key) }
    }

    func find(_ id: String) -> (stored: StoredToken, identity: AccessIdentity)? {
        state.withLock { $0.tokens[id] }
    }

    /// Reads the file, and keeps it up to date from now on. The file has a SHA-256 checksum,
    /// followed by the encoded tokens.
    func open(in folder: String, _ logger: Logger) {
        let url = URL(fileURLWithPath: "\(folder)/\(KnownTokens.fileName)")
        defer { state.withLock { $0.file = (Folder(folder), logger) } }
        guard let data = try? Data(contentsOf: url) else { return }
        let bytes = Array(data.dropFirst(32))
        guard data.starts(with: Cryptography.sha256(bytes)),
            let contents = ByteReader.value(TokenList.Contents.self, of: bytes, as: .reply)
        else {
            return logger.warning(
                "the file of tokens is damaged; they are read from the cluster again",
                metadata: ["file": "\(url.path)"])
        }
        replace(by: contents)
    }

    /// Replaces the copy. A token that stays keeps its identity object. The identities of removed
    /// tokens are revoked, so that open connections lose their access.
    func replace(by contents: TokenList.Contents) {
        let (old, file) = state.withLock { ($0.tokens, $0.file) }
        var new = State(digest: contents.digest, file: file)
        for token in contents.tokens {
            let id = token.description.id
            new.tokens[id] = (
                token, old[id]?.identity ?? AccessIdentity(token.description, freshness)
            )
        }
        state.withLock { $0 = new }
        for (id, entry) in old where new.tokens[id] == nil { entry.identity.revoke() }
        guard let file else { return }
        writer.async { [self] in
            // Skip this write if a later copy has replaced the contents.
            guard digest == contents.digest else { return }
            let bytes = ByteWriter.bytes(of: contents) ?? []
            do throws(LoopError) {
                try file.folder.replace(
                    KnownTokens.fileName, by: Cryptography.sha256(bytes) + bytes, isPrivate: true)
            } catch {
                // The old file would bring revoked tokens back.
                try? file.folder.remove(KnownTokens.fileName)
                file.logger.warning(
                    "the file of tokens can't be written", metadata: ["reason": "\(error)"])
            }
        }
    }
}

extension AccessIdentity {
    fileprivate convenience init(_ token: TokenDescription, _ freshness: TokenFreshness) {
        self.init(
            name: "\(token.name) (\(token.id))", role: token.role,
            prefixes: token.prefixes?.map { Array($0.utf8) },
            expiresUnixMilliseconds: token.expiresUnixMilliseconds, freshness: freshness)
    }
}
