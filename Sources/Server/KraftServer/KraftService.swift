import KraftMultiRaft

/// Something that a ``KraftServer`` offers to its clients, such as a store of keys or a queue.
///
/// ```swift
/// struct Greeting: KraftService {
///     func start(on server: KraftServer) -> [HTTPRoute] {
///         [
///             HTTPRoute("GET", "/hello", needs: .nothing) { _ in
///                 .json(["node": .node(server.kraft.node)])
///             }
///         ]
///     }
/// }
/// ```
public protocol KraftService: Sendable {
    /// The names of the keyspaces that `start` opens. Without this list, the key-value store of
    /// `kraft-node` would claim their groups before they are open. A name that ends in `-` stands
    /// for all names that begin with it.
    var keyspaces: [String] { get }

    /// The value of the label `service` in the metrics of the service's requests. By default the
    /// type's name in lower case, without "service".
    var metricLabel: String { get }

    /// Opens the service's keyspaces, and its own ports if it has any. Returns its routes.
    ///
    /// Called once, after the node has started. An error ends the server.
    func start(on server: KraftServer) async throws -> [HTTPRoute]

    /// Does the service's own work after `start`, until the task is cancelled. An error ends the
    /// server.
    func run() async throws

    /// Why the service can't serve requests yet; nil if it can. `/readyz` reports it.
    func reasonNotReady() async -> String?

    /// What `/metrics` shows of the service. Must not take long.
    func metrics() async -> [ServiceMetric]

    /// Finishes the work in flight, in a second or two. The HTTP port takes no more requests, and
    /// the node still runs.
    func drain() async

    /// Deletes all data of a group by ordinary commands, for
    /// `DELETE /v1/groups/{name}?discard=true`. Returns false, the default, and does nothing if the
    /// group isn't the service's.
    func discard(_ group: GroupName, deadline: ContinuousClock.Instant) async throws -> Bool
}

/// A metric with one value for each of a service's objects, such as its queues.
public struct ServiceMetric: Sendable {
    /// The metric's name. A counter's name ends in `_total`.
    public var name: String
    public var help: String
    /// The name of the label that tells the objects apart. Empty if there is only one number. With
    /// `group`, the metric is left out of `/metrics/summary`. With another label, a token sees only
    /// the objects whose names it may read as keys of the service's first keyspace.
    public var label: String
    public var values: [(key: String, value: Double)]
    /// If set, the metric is a histogram with these series, whose labels name no objects.
    package var histograms: [(labels: MetricFamily.Labels, durations: Durations)]?

    public init(_ name: String, help: String, label: String, values: [(key: String, value: Double)])
    {
        (self.name, self.help, self.label, self.values) = (name, help, label, values)
    }
}

/// A service whose writes can be part of another service's transactions. For example,
/// `POST /v1/txn` of the key-value store can enqueue jobs together with its own writes.
public protocol TransactionParticipant: Sendable {
    /// The name that marks a write as this service's. Such a write is a JSON object with only this
    /// field.
    var writeName: String { get }
    /// The fields within a write whose JSON is kept as `JSON.raw`.
    var verbatimFields: [String] { get }

    /// What the write needs of the request's token.
    ///
    /// - Parameter write: The value of the field `writeName`.
    /// - Parameter path: Where the write is in the request, for error messages.
    func access(for write: JSON, at path: String) throws -> AccessRequest

    /// Adds the commands for this service's writes to a transaction.
    ///
    /// - Returns: A function to await after a commit. It returns when the writes are visible.
    func add(
        _ writes: [(path: String, write: JSON)], to transaction: inout SpanningTransaction,
        timeout: Duration
    ) async throws -> @Sendable () async -> Void
}

extension KraftService {
    public var keyspaces: [String] { [] }
    public var metricLabel: String { "\(Self.self)".lowercased().replacing("service", with: "") }
    public func run() async throws {}
    public func reasonNotReady() async -> String? { nil }
    public func metrics() async -> [ServiceMetric] { [] }
    public func drain() async {}
    public func discard(_ group: GroupName, deadline: ContinuousClock.Instant) async throws -> Bool
    { false }
}
