// The JSON bodies of the HTTP routes that manage clients' access tokens, shared by the server and
// the command line. `JSONBody` says how properties become fields.

/// The body of `POST /v1/tokens`.
package struct TokenRequest: JSONBody {
    package var name: String
    package var role: String
    package var prefixes: [String]?
    package var ttlMs: UInt64?

    package init(name: String, role: String, prefixes: [String]?, ttlMs: UInt64?) {
        (self.name, self.role, self.prefixes, self.ttlMs) = (name, role, prefixes, ttlMs)
    }
}

/// The answer to `POST /v1/tokens`.
package struct IssuedTokenInfo: JSONBody {
    package var id: String
    package var secret: String
    package var token: String

    package init(id: String, secret: String, token: String) {
        (self.id, self.secret, self.token) = (id, secret, token)
    }
}

/// Each item of `GET /v1/tokens`.
package struct TokenInfo: JSONBody {
    package var id: String
    package var name: String
    package var role: String
    @OrNull package var prefixes: [String]?
    @OrNull package var expiresUnixMs: UInt64?

    package init(id: String, name: String, role: String) {
        (self.id, self.name, self.role) = (id, name, role)
    }
}

/// Each item of `GET /v1/tokens/backup` and `POST /v1/tokens/restore`. `salt`, `hash` and
/// `signingKey` are base64.
package struct SavedToken: JSONBody {
    /// The size limit of the list. It fits all tokens of a cluster, even if JSON escapes each of
    /// their bytes.
    package static let listLimitBytes = 32 << 20

    package var id: String
    package var name: String
    package var role: String
    package var prefixes: [String]?
    package var expiresUnixMs: UInt64?
    package var salt: String
    package var hash: String
    package var signingKey: String?

    package init(id: String, name: String, role: String, salt: String, hash: String) {
        (self.id, self.name, self.role, self.salt, self.hash) = (id, name, role, salt, hash)
    }
}

/// The answer to `POST /v1/tokens/restore`.
package struct RestoredTokensInfo: JSONBody {
    package var added: Int

    package init(added: Int) { self.added = added }
}
