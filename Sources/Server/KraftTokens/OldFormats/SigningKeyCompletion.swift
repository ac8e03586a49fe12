import KraftMultiRaft
import Synchronization

/// When to check again for tokens that lack a signing key: once the tokens' digest differs from
/// `digest`, or at `nextCheck`.
struct SigningKeyCompletion {
    var digest: UInt64?
    var nextCheck: ContinuousClock.Instant = .now
}

/// Tokens that were made before format 5 have no signing key.
extension AccessTokens {
    /// Adds signing keys to tokens that were created without one. A key can be derived only while
    /// the admin token that the token was made with is still in the file.
    func addSigningKeys(_ completion: inout SigningKeyCompletion, timeout: Duration) async {
        guard completion.digest != known.digest || completion.nextCheck <= .now,
            let keyspace = state.withLock({ $0.keyspace })
        else { return }
        (completion.digest, completion.nextCheck) = (known.digest, .now + .seconds(10))
        let keys = known.idsWithoutSigningKey.lazy.compactMap { id in
            self.signingKey(of: id).map { TokenList.SigningKey(id: id, key: $0) }
        }
        let some = Array(keys.prefix(1_000))
        guard !some.isEmpty else { return }
        _ = try? await keyspace.propose(.addSigningKeys(some), timeout: timeout)
    }
}
