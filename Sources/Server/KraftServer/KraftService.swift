import KraftMultiRaft

/// Something that a ``KraftServer`` offers to its clients, such as a store of keys or a queue.
///
/// ```swift
/// struct Greeting: KraftService {
///     func start(on server: KraftServer) -> [HTTPRoute] {
///         [HTTPRoute("GET", "/hello", needs: .nothing) { _ in .json(["node": .node(server.kraft.node)]) }]
///     }
/// }
/// ```
public protocol KraftService: Sendable {
    /// The names of the keyspaces that `start` opens. Until it has, the key-value store of `kraft-node` would take
    /// their groups for its own.
    var keyspaces: [String] { get }

    /// Opens the service's keyspaces, and its own ports if it has any. Returns its routes.
    ///
    /// Called once, after the node has started. An error ends the server.
    func start(on server: KraftServer) async throws -> [HTTPRoute]

    /// Does the service's own work after `start`, until the task is cancelled. An error ends the server.
    func run() async throws

    /// Why the service can't serve requests yet; nil if it can. `/readyz` reports it.
    func obstacle() async -> String?

    /// Finishes what is under way, in a second or two. The HTTP port takes no more requests, and the node
    /// still runs.
    func drain() async

    /// Deletes all data of a group by ordinary commands, for `DELETE /v1/groups/{name}?discard=true`. Returns
    /// false, the default, and does nothing if the group isn't the service's.
    func discard(_ group: GroupName, deadline: ContinuousClock.Instant) async throws -> Bool
}

extension KraftService {
    public var keyspaces: [String] { [] }
    public func run() async throws {}
    public func obstacle() async -> String? { nil }
    public func drain() async {}
    public func discard(_ group: GroupName, deadline: ContinuousClock.Instant) async throws -> Bool
    { false }
}
