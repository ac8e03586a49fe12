import Foundation
import KraftBodies
import KraftLoop
import KraftMultiRaft
import KraftServer

/// The routes with which `kraft-node backup` and `restore` copy the access tokens to another
/// cluster. A backup has each token's description, salt, hash and signing key, but not its secret.
/// It also has the tombstones, so that the other cluster knows which tokens were revoked.
extension AccessTokens {
    var backupRoutes: [HTTPRoute] {
        [
            HTTPRoute("GET", "/v1/tokens/backup", needs: Permission.admin.audited { _ in "" }) {
                request in
                try self.requireAdminFile(request)
                let now: UInt64 = EventLoop.wallClockMilliseconds
                let tokens: [StoredToken] = try await self.stored(until: request.deadline).filter {
                    !$0.hasExpired(at: now) || $0.revokedID != nil
                }
                return HTTPAnswer.body(tokens.map(SavedToken.init(stored:)))
            },
            HTTPRoute(
                "POST", "/v1/tokens/restore", needs: .admin,
                bodyLimitBytes: SavedToken.listLimitBytes
            ) { request in
                try self.requireAdminFile(request)
                let tokens = try [SavedToken](request: request.body)
                let count = try await self.restore(tokens, until: request.deadline)
                return HTTPAnswer.body(RestoredTokensInfo(added: count))
            },
        ]
    }

    /// Requires a token from the admin file. Any other admin could use a backup to keep the signing
    /// keys, or to restore its own token after a revocation.
    private func requireAdminFile(_ request: ServerRequest) throws(KraftError) {
        guard let identity = request.identity else { throw KraftError.missingToken }
        guard isFromAdminFile(identity) else {
            throw KraftError(
                .forbidden, "only a token of the admin token file may back up or restore tokens")
        }
    }

    private func stored(
        until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> [StoredToken] {
        try await keyspace(until: deadline).read(.init(), timeout: deadline.timeLeft)?.tokens ?? []
    }

    /// Adds the tokens that haven't expired and that the cluster neither has nor has revoked, and
    /// returns their number. Adds none if one is invalid.
    private func restore(
        _ saved: [SavedToken], until deadline: ContinuousClock.Instant
    ) async throws(KraftError) -> Int {
        let now = EventLoop.wallClockMilliseconds
        let present: [StoredToken] = try await stored(until: deadline)
        var ids: Set<String> = Set(present.map { $0.revokedID ?? $0.description.id })
        var new: [StoredToken] = []
        for item in saved where item.expiresUnixMs ?? .max > now || item.revokedID != nil {
            let record = try StoredToken(item, now: now)
            if ids.insert(item.revokedID ?? item.id).inserted { new.append(record) }
        }
        guard !new.isEmpty else { return 0 }
        let all: [StoredToken] = present + new
        guard all.count(where: { !$0.hasExpired(at: now) }) <= TokenList.countLimit else {
            throw KraftError(.conflict, "there would be too many tokens: revoke some")
        }
        let surplus: Set<String> = Set(TokenList.surplus(of: all, now: now))
        let removals: [TokenList.Command] = present.map(\.description.id).filter(surplus.contains)
            .map { .remove(id: $0) }
        let commands: [TokenList.Command] =
            removals + new.filter { !surplus.contains($0.description.id) }.map { .add($0) }
        let list = try await keyspace(until: deadline)
        for start in stride(from: 0, to: commands.count, by: AccessTokens.batchCount) {
            let batch: [TokenList.Command] = Array(
                commands[start...].prefix(AccessTokens.batchCount))
            let results = await list.propose(batch, timeout: deadline.timeLeft)
            // Another call may have made a removal already, so its result doesn't matter.
            for result in results.dropFirst(max(0, removals.count - start)) {
                let reason: String
                switch result {
                case .success(true): continue
                case .success(false): reason = "there are too many tokens: revoke some"
                case .failure(let error): reason = error.message
                }
                // Any other code would promise that nothing has changed.
                throw KraftError(.outcomeUnknown, "some tokens may be missing: \(reason)")
            }
        }
        return new.count { $0.revokedID == nil }
    }
}

extension SavedToken {
    fileprivate init(stored: StoredToken) {
        let token = stored.description
        self.init(
            id: token.id, name: token.name, role: token.role.rawValue,
            salt: Data(stored.salt).base64EncodedString(),
            hash: Data(stored.hash).base64EncodedString())
        (prefixes, expiresUnixMs) = (token.prefixes, token.expiresUnixMilliseconds)
        signingKey = stored.signingKey.map { Data($0).base64EncodedString() }
    }
}

extension StoredToken {
    /// Throws `badRequest` for a token that `create` can't have made. Unless it is a tombstone, it
    /// must not have expired by `now`.
    fileprivate init(_ saved: SavedToken, now: UInt64) throws(KraftError) {
        guard AccessTokens.isID(saved.revokedID ?? saved.id) else {
            throw KraftError(.badRequest, "id: must be 20 hexadecimal digits")
        }
        if let id = saved.revokedID {
            self.init(tombstoneOf: id, unixSeconds: min(saved.expiresUnixMs ?? 0, now / 1_000))
            return
        }
        guard let role = AccessRole(rawValue: saved.role) else {
            throw KraftError(.badRequest, "role: must be read, write or admin")
        }
        let lifetime: Duration? = saved.expiresUnixMs.map { Duration.milliseconds($0 - now) }
        try AccessTokens.check(saved.name, saved.prefixes, lifetime)
        let salt = try StoredToken.bytes(base64: saved.salt, in: "salt")
        let hash = try StoredToken.bytes(base64: saved.hash, in: "hash")
        var key: [UInt8]?
        if let text = saved.signingKey {
            key = try StoredToken.bytes(base64: text, in: "signing_key")
        }
        self.init(
            description: TokenDescription(
                id: saved.id, name: saved.name, role: role, prefixes: saved.prefixes,
                expiresUnixMilliseconds: saved.expiresUnixMs),
            salt: salt, hash: hash, signingKey: key)
    }

    private static func bytes(base64 text: String, in field: String) throws(KraftError) -> [UInt8] {
        guard let data = Data(base64Encoded: text), data.count == 32 else {
            throw KraftError(.badRequest, "\(field): must be 32 bytes in base64")
        }
        return Array(data)
    }
}
