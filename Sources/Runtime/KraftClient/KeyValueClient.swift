import KraftBodies
import KraftHTTPClient
import KraftKeyspaces
import KraftLoop

/// The keys of a cluster of `kraft-node`s, for programs outside it.
///
/// Speaks HTTP with one node, and goes on to the next if that fails. Any node can answer.
///
/// Each write takes effect once, even if it has to be sent again because an answer was lost. It throws `outcomeUnknown`
/// only if the time ran out before there was an answer, the task was cancelled, or a retry was refused.
/// After any other error it has no effect.
///
/// ```swift
/// let keys = try KeyValueClient(nodes: ["127.0.0.1:8001", "127.0.0.1:8002"])
/// try await keys.set("greeting", to: "hello")
/// let visits = try await keys.increment("visits")
/// let greeting = try await keys.get("greeting")?.text
/// ```
public final class KeyValueClient: Sendable {
    public struct Value: Hashable, Sendable {
        public var bytes: [UInt8]
        /// Rises with each change of the key.
        public var version: UInt64

        public var text: String { String(decoding: bytes, as: UTF8.self) }
    }

    public enum Write: Hashable, Sendable {
        case set(String, to: String)
        case delete(String)
        /// The value must be a whole number or missing.
        case increment(String, by: Int)
    }

    let nodes: HTTPNodes
    private let writes: SessionWrites
    private let requestTimeout: Duration

    /// Connects to nothing yet.
    ///
    /// - `nodes`: the HTTP addresses of some nodes, as `host:port`. It uses no others.
    /// - `requestTimeout`: of requests that name none.
    ///
    /// Throws `configuration` for something that isn't an address.
    public convenience init(
        nodes: [String], requestTimeout: Duration = .seconds(5)
    ) throws(KraftError) {
        try self.init(nodes: nodes, tls: nil, token: nil, requestTimeout: requestTimeout)
    }

    /// For a secured cluster. Requests throw `unauthenticated` or `forbidden` if the token doesn't allow them.
    ///
    /// - `tls`: from `TLSCertificates.client` in `KraftTLS`. A node's certificate must name its host in `nodes`.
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

    /// Gives a key a value. Returns the key's new version.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// try await keys.set("greeting", to: "hello")
    /// // For one worker at a time, and for 30 seconds at most.
    /// try await keys.set("lock", to: "worker-7", ifVersion: 0, ttl: .seconds(30))
    /// ```
    ///
    /// - `version`: that the key must have now. 0 means that it must not exist.
    /// - `ttl`: after this time the key is gone; at least a millisecond. Without it the key stays, even if it had an
    ///   expiry before.
    ///
    /// Throws `conflict` if the key has another version.
    @discardableResult
    public func set(
        _ key: String, to value: String, ifVersion version: UInt64? = nil, ttl: Duration? = nil,
        timeout: Duration? = nil
    ) async throws(KraftError) -> UInt64 {
        try await set(
            key, to: Array(value.utf8), ifVersion: version, ttl: ttl, timeout: timeout)
    }

    /// The same for a value that isn't text.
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

    /// Removes a key. Returns whether it had a value.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// let existed = try await keys.delete("greeting")
    /// ```
    ///
    /// - `version`: that the key must have now.
    ///
    /// Throws `conflict` if the key has another version.
    @discardableResult
    public func delete(
        _ key: String, ifVersion version: UInt64? = nil, timeout: Duration? = nil
    ) async throws(KraftError) -> Bool {
        try await write(
            .delete, KeyValueClient.path(key), KeyValueClient.condition(version), nil,
            \.existed, timeout)
    }

    /// Adds to a key's number, which is 0 if the key has no value. Returns the sum.
    ///
    /// <!-- snippet: let keys: KeyValueClient -->
    /// ```swift
    /// let visits = try await keys.increment("visits")
    /// try await keys.increment("stock", by: -3)
    /// ```
    ///
    /// Throws `conflict` if the value isn't a whole number, or the sum has more than 64 bits.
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

    /// The same for bytes that aren't text.
    @discardableResult
    public func append(
        _ bytes: [UInt8], to key: String, timeout: Duration? = nil
    ) async throws(KraftError) -> Int {
        let length = try await write(
            .post, KeyValueClient.path(key) + "/append", "", bytes, \.length, timeout)
        return Int(clamping: length)
    }

    // MARK: Several keys

    /// Carries out all of these writes or none, in order, wherever their keys are.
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
    /// - `versions`: of keys that must not have changed. 0 means that the key must not exist.
    ///
    /// Throws `conflict` if one has changed, or a value isn't a number.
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
        _ = try await self.writes.carryOut(
            NodeRequest(method: .post, path: "/v1/txn", body: body.bytes, isWrite: true),
            as: TransactionInfo.self, deadline: deadline(timeout))
    }

    // MARK: Requests

    /// Returns one field of the answer.
    private func write<Field>(
        _ method: HTTPMethod, _ path: String, _ query: String, _ body: [UInt8]?,
        _ field: (WriteInfo) -> Field?, _ timeout: Duration?
    ) async throws(KraftError) -> Field {
        let answer = try await writes.carryOut(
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

    static func escaped(_ key: String) -> String {
        key.utf8.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            let isPlain = character.isASCII && (character.isLetter || character.isNumber)
            return isPlain
                ? String(character) : "%" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }.joined()
    }
}
