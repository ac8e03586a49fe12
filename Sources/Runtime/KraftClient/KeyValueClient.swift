import KraftBodies
import KraftHTTPClient
import KraftKeyspaces
import KraftLoop

/// A client for the key-value store of a `kraft-node` cluster.
///
/// The client sends HTTP requests to one node, and fails over to the next. Any node can serve any
/// key.
///
/// Each write takes effect once, even if it is resent after a lost answer. A write throws
/// `outcomeUnknown` only if it timed out without an answer, its task was cancelled, or a retry was
/// refused. After any other error, the write had no effect.
///
/// ```swift
/// let keys = try KeyValueClient(nodes: ["127.0.0.1:8001", "127.0.0.1:8002"])
/// try await keys.set("greeting", to: "hello")
/// let visits = try await keys.increment("visits")
/// let greeting = try await keys.get("greeting")?.text
/// ```
public final class KeyValueClient: Sendable {
    /// A key's value and version.
    public struct Value: Hashable, Sendable {
        /// The stored bytes, which need not be UTF-8.
        public var bytes: [UInt8]
        /// Rises with each change of the key.
        public var version: UInt64

        /// The bytes, decoded as UTF-8.
        public var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    /// One write of a transaction: see `transact`.
    public enum Write: Hashable, Sendable {
        /// Gives a key a value, and creates the key if it has none.
        case set(String, to: String)
        /// Deletes a key.
        case delete(String)
        /// The value must be a whole number or missing.
        case increment(String, by: Int)
    }

    let nodes: HTTPNodes
    private let writes: SessionWrites
    private let requestTimeout: Duration

    /// Creates a client. It connects on first use.
    ///
    /// - Parameter nodes: The HTTP addresses of some nodes, as `host:port`. The client uses no
    ///   other nodes.
    /// - Parameter requestTimeout: The timeout of requests that specify none.
    /// - Throws: `configuration` if `nodes` is empty or has an invalid address.
    public convenience init(
        nodes: [String], requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        try self.init(nodes: nodes, tls: nil, token: nil, requestTimeout: requestTimeout)
    }

    /// Creates a client for a secured cluster. Its requests throw `unauthenticated` or `forbidden`
    /// if the token doesn't allow them.
    ///
    /// - Parameter nodes: The HTTP addresses of some nodes, as `host:port`.
    /// - Parameter tls: From `TLSCertificates.client` in `KraftTLS`. A node's certificate must name
    ///   the host that `nodes` gives for it.
    /// - Parameter token: The access token to present to the nodes.
    /// - Parameter requestTimeout: The timeout of requests that specify none.
    /// - Throws: `configuration` for invalid addresses or credentials.
    public convenience init(
        nodes: [String], tls: TLSCertificates?, token: String?,
        requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        self.init(
            try HTTPNodes(nodes, ClientCredentials(tls: tls, token: token)),
            requestTimeout: requestTimeout)
    }

    init(_ nodes: HTTPNodes, requestTimeout: Duration) {
        self.nodes = nodes
        writes = SessionWrites(self.nodes)
        self.requestTimeout = requestTimeout
    }

    func deadline(_ timeout: Duration?) -> ContinuousClock.Instant {
        .now + (timeout ?? requestTimeout)
    }

    // MARK: One key

    /// The value of a key; nil if it has none. Sees every write that was acknowledged before.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// let greeting = try await keys.get("greeting")?.text
    /// ```
    public func get(_ key: String, timeout: Duration? = nil) async throws(KraftError) -> Value? {
        do throws(KraftError) {
            let answer = try await nodes.ask(
                NodeRequest(path: KeyValueClient.path(key)), deadline: deadline(timeout))
            let field = answer.headers.first(name: "Kraft-Version")
            // 0 would mean that the key doesn't exist.
            guard let version = field.flatMap({ UInt64($0) }) else {
                throw KraftError(.unavailable, "the answer doesn't tell the key's version")
            }
            return Value(bytes: answer.body, version: version)
        } catch {
            guard error.code == .notFound else { throw error }
            return nil
        }
    }

    /// Sets a key's value.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// try await keys.set("greeting", to: "hello")
    /// // For one worker at a time, and for 30 seconds at most.
    /// try await keys.set("lock", to: "worker-7", ifVersion: 0, ttl: .seconds(30))
    /// ```
    ///
    /// - Parameter key: The key to set.
    /// - Parameter value: The value, stored as UTF-8.
    /// - Parameter version: If set, the key must have this version. 0 means that the key must not
    ///   exist.
    /// - Parameter ttl: The key expires after this time, which is at least a millisecond. Nil
    ///   removes any earlier expiry.
    /// - Parameter timeout: Nil means the client's `requestTimeout`.
    /// - Returns: The key's version after the write.
    /// - Throws: `conflict` if the key has another version.
    @discardableResult
    public func set(
        _ key: String, to value: String, ifVersion version: UInt64? = nil, ttl: Duration? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> UInt64 {
        try await set(
            key, to: Array(value.utf8), ifVersion: version, ttl: ttl, timeout: timeout)
    }

    /// Sets a key's value to any bytes. Otherwise like `set` with a string.
    @discardableResult
    public func set(
        _ key: String, to value: [UInt8], ifVersion version: UInt64? = nil, ttl: Duration? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> UInt64 {
        var query = KeyValueClient.condition(version)
        if let ttl { query += "&ttl_ms=\(ttl.wholeMilliseconds)" }
        return try await write(
            .put, KeyValueClient.path(key), query, value, \.version, timeout)
    }

    /// Removes a key.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// let existed = try await keys.delete("greeting")
    /// ```
    ///
    /// - Parameter key: The key to remove.
    /// - Parameter version: If set, the key must have this version.
    /// - Parameter timeout: Nil means the client's `requestTimeout`.
    /// - Returns: Whether the key had a value.
    /// - Throws: `conflict` if the key has another version.
    @discardableResult
    public func delete(
        _ key: String, ifVersion version: UInt64? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> Bool {
        try await write(
            .delete, KeyValueClient.path(key), KeyValueClient.condition(version), nil,
            \.existed, timeout)
    }

    /// Adds to a key's integer value. A missing key counts as 0.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// let visits = try await keys.increment("visits")
    /// try await keys.increment("stock", by: -3)
    /// ```
    ///
    /// - Parameter key: The key of the counter.
    /// - Parameter number: The amount to add. It may be negative.
    /// - Parameter timeout: Nil means the client's `requestTimeout`.
    /// - Returns: The sum.
    /// - Throws: `conflict` if the value isn't an integer, or the sum overflows 64 bits.
    @discardableResult
    public func increment(
        _ key: String, by number: Int = 1, timeout: Duration? = nil
    ) async throws(KraftError) -> Int {
        let sum = try await write(
            .post, KeyValueClient.path(key) + "/increment", "&by=\(number)", nil,
            \.value, timeout)
        return Int(sum)
    }

    /// Adds text to the end of a key's value. Returns how many bytes the value has then.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// try await keys.append("one more line\n", to: "log")
    /// ```
    @discardableResult
    public func append(
        _ text: String, to key: String, timeout: Duration? = nil
    ) async throws(KraftError) -> Int {
        try await append(Array(text.utf8), to: key, timeout: timeout)
    }

    /// Appends any bytes to a key's value. Returns the value's length in bytes afterwards.
    @discardableResult
    public func append(
        _ bytes: [UInt8], to key: String, timeout: Duration? = nil
    ) async throws(KraftError) -> Int {
        let length = try await write(
            .post, KeyValueClient.path(key) + "/append", "", bytes, \.length, timeout)
        return Int(clamping: length)
    }

    // MARK: Several keys

    /// Executes writes atomically and in order. Their keys may be in different groups.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// if let ada = try await keys.get("account:ada") {
    ///     // Throws `conflict` if somebody has changed the account since.
    ///     try await keys.transact(
    ///         [.increment("account:ada", by: -5), .increment("account:bob", by: 5)],
    ///         if: ["account:ada": ada.version])
    /// }
    /// ```
    ///
    /// - Parameter writes: The writes. Either all take effect, or none does.
    /// - Parameter versions: The versions that these keys must have. 0 means that the key must not
    ///   exist.
    /// - Parameter timeout: Nil means the client's `requestTimeout`.
    /// - Throws: `conflict` if a key has another version, or an incremented value isn't an integer.
    public func transact(
        _ writes: [Write], if versions: [String: UInt64] = [:], timeout: Duration? = nil
    ) async throws(KraftError) {
        let body = TransactionRequest(
            conditions: versions.sorted { $0.key < $1.key }.map { .init(key: $0, version: $1) },
            writes: writes.map { write in
                switch write {
                case .set(let key, let value): .init(put: key, value)
                case .delete(let key): .init(delete: key)
                case .increment(let key, let number): .init(increment: key, by: Int64(number))
                }
            })
        _ = try await self.writes.perform(
            NodeRequest(method: .post, path: "/v1/txn", body: body.bytes, isWrite: true),
            as: TransactionInfo.self, deadline: deadline(timeout))
    }

    // MARK: Requests

    /// Sends a write in a session, and returns one field of the answer.
    private func write<Field>(
        _ method: HTTPMethod, _ path: String, _ query: String, _ body: [UInt8]?,
        _ field: (WriteInfo) -> Field?, _ timeout: Duration?
    ) async throws(KraftError) -> Field {
        let answer = try await writes.perform(
            NodeRequest(method: method, path: path, query: query, body: body, isWrite: true),
            as: WriteInfo.self, deadline: deadline(timeout))
        guard let field = field(answer) else {
            throw KraftError(.outcomeUnknown, "the answer can't be read: \(answer.json.text)")
        }
        return field
    }

    private static func path(_ key: String) -> String { "/v1/kv/\(escaped(key))" }

    private static func condition(_ version: UInt64?) -> String {
        version.map { "&if_version=\($0)" } ?? ""
    }

    /// Percent-encodes every byte but ASCII letters and digits.
    static func escaped(_ key: String) -> String {
        key.utf8.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            let isPlain = character.isASCII && (character.isLetter || character.isNumber)
            return isPlain
                ? String(character) : "%" + byte.hexDigits
        }.joined()
    }
}
