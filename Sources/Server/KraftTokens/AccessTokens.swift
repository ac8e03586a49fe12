import KraftLoop
import KraftMultiRaft
import KraftTLS
import Logging
import Synchronization

/// Tokens with roles, which all nodes of a cluster share.
///
/// <!-- snippet: var configuration: KraftConfiguration -->
/// ```swift
/// let tokens = try AccessTokens(adminTokenFile: "certs/admin-token")
/// configuration.gate = tokens.gate()
/// let kraft = try KraftMultiRaft(configuration)
/// try await kraft.start()
/// try await KraftServer(kraft, http: "0.0.0.0:8001", services: [tokens]).run()
/// ```
///
/// The tokens are stored in a Raft group of their own. Each node polls that group and keeps a copy
/// in memory, so checking a token needs no network round trip. A file keeps the copy for a restart
/// without a quorum. A revocation reaches all nodes that have a quorum within a second. The other
/// nodes refuse writes with the token after ten seconds.
///
/// A token is an id and a secret, joined by a dot. The group stores a salt and a hash of the token,
/// never the secret. The secret is derived from the salt and an admin token, so a node can compute
/// it again for protocols that sign their requests.
///
/// Admin tokens come from a file on each node instead of the group, so they work before the group
/// exists.
///
/// A program without a server calls ``run(on:)`` in a task.
public final class AccessTokens: Sendable {
    /// A token that was just made. Nothing shows its secret again.
    public struct Issued: Sendable {
        public let id: String
        public let secret: String
        /// What clients send.
        public var token: String { "\(id).\(secret)" }
    }

    private static let prefixLimit = 64
    /// How many commands are proposed at once.
    static let batchCount: Int = 64

    struct State {
        var kraft: KraftMultiRaft?
        var keyspace: Keyspace<TokenList>?
    }

    let admins: WatchedFiles<AdminTokens>
    let known = KnownTokens()
    let logger: Logger
    let state = Mutex(State())
    /// Never leaves this process: see `standIn`.
    private let standInSecret = Cryptography.random(byteCount: 32).hex

    /// Reads the admin tokens. The other tokens are read once the service runs.
    ///
    /// - Parameter adminTokenFile: A file of tokens with the role `admin`, one a line. Give all
    ///   nodes the same file. It is read again when it changes. A token that is removed or commented
    ///   out with `#` stops working, whatever else is wrong with the file.
    /// - Parameter logger: Gets warnings about the file and about stale tokens.
    /// - Throws: `configuration` if the file has no token, a malformed line, or a token of fewer
    ///   than 16 characters.
    public init(adminTokenFile: String, logger: Logger = Logger(label: "kraft")) throws(KraftError)
    {
        let logger = logger.withoutWaiting
        self.logger = logger
        admins = try WatchedFiles([adminTokenFile], logger: logger) {
            files, earlier throws(KraftError) in
            let file = AdminTokenFile(files[0].bytes)
            if let fault = file.fault { throw files[0].fault(fault) }
            return AdminTokens(file.tokens, replacing: earlier)
        } salvage: { files, earlier in
            AdminTokens(AdminTokenFile(files.first?.bytes ?? []).tokens, replacing: earlier)
        }
    }

    /// A gate that authorizes requests with these tokens, for `KraftConfiguration.gate`.
    /// `AccessGate` explains the arguments.
    public func gate(isOptional: Bool = false, check: AccessGate.Check? = nil) -> AccessGate {
        AccessGate(isOptional: isOptional, identify: identity(of:), check: check, tokens: self)
    }

    /// The identity of a token, as far as this node knows. Compares in constant time.
    @Sendable public func identity(of token: String) -> AccessIdentity? {
        let hash = Cryptography.sha256(Array(token.utf8))
        if let admin = admins.value.identity(ofHash: hash) { return admin }
        let id = AccessTokens.id(in: token)
        guard let found = known.find(id),
            Cryptography.areEqual(found.stored.hash, hash)
                || Cryptography.areEqual(Array(token.utf8), Array(standIn(forID: id).utf8))
        else { return nil }
        return found.identity
    }

    func isFromAdminFile(_ identity: AccessIdentity) -> Bool { admins.value.contains(identity) }

    static func id(in token: String) -> String {
        String(Substring(token.utf8.prefix { $0 != UInt8(ascii: ".") }))
    }

    static func isID(_ text: String) -> Bool {
        text.utf8.count == 20 && text.allSatisfy(\.isHexDigit)
    }

    /// A substitute that a `Permission.Signature` claims for a token whose secret this node may not
    /// know. Only this object accepts it. Empty if no token can have this id.
    package func standIn(forID id: String) -> String {
        AccessTokens.isID(id) ? Issued(id: id, secret: standInSecret).token : ""
    }

    /// The first key in the derivation of a token's AWS signatures. Nil if neither the key nor the
    /// secret is known.
    package func signingKey(of id: String) -> [UInt8]? {
        known.find(id)?.stored.signingKey ?? secret(of: id).map(StoredToken.signingKey)
    }

    /// The secret of a token, for protocols whose requests are signed with it. Nil if there is no
    /// such token, or the admin token with which it was made isn't in the file.
    public func secret(of id: String) -> String? {
        guard let stored = known.find(id)?.stored else { return nil }
        return admins.value.secrets(salt: stored.salt).first {
            Cryptography.areEqual(
                Cryptography.sha256(Array(Issued(id: id, secret: $0).token.utf8)), stored.hash)
        }
    }

    /// The whole token with this id and secret.
    public static func token(id: String, secret: String) -> String {
        Issued(id: id, secret: secret).token
    }

    // MARK: Managing tokens

    /// Creates a token.
    ///
    /// - Parameter name: The name in lists and audit lines; 1 to 128 bytes.
    /// - Parameter role: What the token may do.
    /// - Parameter prefixes: Up to 64 prefixes. The token may use only keys that begin with one of
    ///   them. Nil means all keys.
    /// - Parameter lifetime: How long the token is valid; nil if it doesn't expire.
    /// - Parameter timeout: How long to wait for the tokens' group.
    /// - Returns: The token with its secret.
    /// - Throws: `badRequest` with the argument that is wrong, and `conflict` if there are 10,000
    ///   tokens.
    public func create(
        _ name: String, role: AccessRole, prefixes: [String]? = nil, lifetime: Duration? = nil,
        timeout: Duration = .seconds(5)
    ) async throws(KraftError) -> Issued {
        try AccessTokens.check(name, prefixes, lifetime)
        let deadline = ContinuousClock.now + timeout
        let salt = Cryptography.random(byteCount: 32)
        guard let secret = admins.value.secrets(salt: salt).first else {
            throw KraftError(.unavailable, "this node's admin token file has no valid token")
        }
        let issued = Issued(id: Cryptography.random(byteCount: 10).hex, secret: secret)
        let description = TokenDescription(
            id: issued.id, name: name, role: role, prefixes: prefixes,
            expiresUnixMilliseconds: lifetime.map {
                EventLoop.wallClockMilliseconds + $0.wholeMilliseconds
            })
        let token = StoredToken(
            description: description, salt: salt,
            hash: Cryptography.sha256(Array(issued.token.utf8)),
            signingKey: StoredToken.signingKey(secret: issued.secret))
        let keyspace = try await keyspace(until: deadline)
        let surplus: [String] = TokenList.surplus(
            of: known.records + [token], now: EventLoop.wallClockMilliseconds)
        if !surplus.isEmpty {
            // If this fails, the list makes room by itself.
            let removals: [TokenList.Command] = surplus.prefix(AccessTokens.batchCount).map {
                .remove(id: $0)
            }
            _ = await keyspace.propose(removals, timeout: deadline.timeLeft)
        }
        guard try await keyspace.propose(.add(token), timeout: deadline.timeLeft) else {
            throw KraftError(.conflict, "there are too many tokens: revoke some")
        }
        await settle(until: deadline) { known.find(issued.id) != nil }
        return issued
    }

    static func check(
        _ name: String, _ prefixes: [String]?, _ lifetime: Duration?
    ) throws(KraftError) {
        func require(_ holds: Bool, _ message: String) throws(KraftError) {
            guard holds else { throw KraftError(.badRequest, message) }
        }
        let hasControl = name.unicodeScalars.contains { $0.properties.generalCategory == .control }
        try require(
            (1...128).contains(name.utf8.count) && !hasControl,
            "name: must be 1 to 128 bytes, without control characters")
        try require(
            (1...prefixLimit).contains(prefixes?.count ?? 1),
            "prefixes: must be 1 to \(prefixLimit); leave them out for all keys")
        try require(
            (prefixes ?? []).allSatisfy { (1...KeyBytes.sizeLimitBytes).contains($0.utf8.count) },
            "prefixes: each must be 1 to \(KeyBytes.sizeLimitBytes) bytes")
        try require(
            lifetime.map { $0 >= .milliseconds(1) && $0 <= .seconds(100 * 365 * 86_400) } ?? true,
            "ttl_ms: must be from 1 ms to 100 years")
    }

    /// The tokens that haven't expired, by name.
    public func list(timeout: Duration = .seconds(5)) async throws(KraftError) -> [TokenDescription]
    {
        let deadline = ContinuousClock.now + timeout
        let contents = try await keyspace(until: deadline).read(.init(), timeout: deadline.timeLeft)
        let now = EventLoop.wallClockMilliseconds
        return (contents?.tokens ?? []).map(\.description)
            .filter { $0.expiresUnixMilliseconds ?? .max > now }
            .sorted { ($0.name, $0.id) < ($1.name, $1.id) }
    }

    /// Revokes a token. This node refuses it when the call returns, and all nodes that reach a
    /// quorum do within a second. The other nodes refuse writes with it after ten seconds. A restore
    /// doesn't bring it back.
    ///
    /// - Throws: `notFound` if no token has this id.
    public func revoke(_ id: String, timeout: Duration = .seconds(5)) async throws(KraftError) {
        let deadline = ContinuousClock.now + timeout
        // The caller may pass a whole token by mistake. So `id` is validated before it gets into
        // the log, and the message doesn't quote it.
        let unknown = KraftError(.notFound, "no token has this id")
        guard AccessTokens.isID(id) else { throw unknown }
        let list: Keyspace<TokenList> = try await keyspace(until: deadline)
        if known.find(id) == nil {
            let contents: TokenList.Contents? = try await list.read(
                .init(), timeout: deadline.timeLeft)
            guard contents?.tokens.contains(where: { $0.description.id == id }) == true else {
                throw unknown
            }
        }
        // The tombstone comes first, so that a crash can't leave the removal without it. A list that
        // has no room for it must not prevent the revocation.
        let seconds: UInt64 = EventLoop.wallClockMilliseconds / 1_000
        let mark: TokenList.Command = .add(StoredToken(tombstoneOf: id, unixSeconds: seconds))
        let isMarked: Bool = (try? await list.propose(mark, timeout: deadline.timeLeft / 2)) == true
        guard try await list.propose(.remove(id: id), timeout: deadline.timeLeft) else {
            throw unknown
        }
        known.find(id)?.identity.revoke()
        if !isMarked, (try? await list.propose(mark, timeout: deadline.timeLeft)) != true {
            logger.warning(
                "a token is revoked, but a restore may bring it back", metadata: ["id": "\(id)"])
        }
    }

    /// Waits up to a second until this node's copy of the tokens shows a change.
    private func settle(until deadline: ContinuousClock.Instant, _ isDone: () -> Bool) async {
        let end = min(deadline, .now + .seconds(1))
        await Backoff(every: .milliseconds(10)).poll(until: end) { isDone() }
    }
}
