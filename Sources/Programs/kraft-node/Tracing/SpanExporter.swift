import KraftHTTPClient
import KraftMultiRaft
import Logging
import Synchronization
import Tracing

/// Posts the spans of `NodeTracer` to an OpenTelemetry collector. A request only adds its spans to a
/// bounded list. Spans are dropped while that is full, and if the collector doesn't take them.
final class SpanExporter: Sendable {
    private static let waitingLimit: Int = 4_096
    private static let interval: Duration = .milliseconds(500)
    private static let timeout: Duration = .seconds(2)

    private let url: String
    private let resource: SpanAttributes
    private let waiting: Mutex<[NodeSpan.Record]> = Mutex([])
    private let sender: Mutex<Task<Void, Never>?> = Mutex(nil)

    private init(url: String, resource: SpanAttributes) {
        (self.url, self.resource) = (url, resource)
    }

    /// Installs the tracer of this process, and begins to send its spans.
    static func install(url: String, node: NodeID, clusterID: String, _ logger: Logger)
        -> SpanExporter
    {
        let exporter: SpanExporter = SpanExporter(
            url: url,
            resource: SpanAttributes([
                "service.name": .string("kraft-node"), "service.namespace": .string(clusterID),
                "service.instance.id": .string("\(node)"),
                "service.version": .string(KraftNode.shortVersion),
            ]))
        InstrumentationSystem.bootstrap(
            NodeTracer { span in
                exporter.waiting.withLock { if $0.count < waitingLimit { $0.append(span) } }
            })
        exporter.sender.withLock { $0 = Task { await exporter.run(logger) } }
        return exporter
    }

    /// Sends the last spans, and waits only briefly for that.
    func stop() async {
        sender.withLock { $0?.cancel() }
        _ = await send(within: SpanExporter.interval)
    }

    private func run(_ logger: Logger) async {
        var nextWarning: ContinuousClock.Instant = .now
        while (try? await Task.sleep(for: SpanExporter.interval)) != nil {
            guard let problem = await send(within: SpanExporter.timeout), nextWarning <= .now,
                !Task.isCancelled
            else { continue }
            logger.warning(
                "spans are dropped", metadata: ["collector": "\(url)", "reason": "\(problem)"])
            nextWarning = .now + .seconds(60)
        }
    }

    /// Returns why spans are lost; nil if none are.
    private func send(within timeout: Duration) async -> String? {
        let spans: [NodeSpan.Record] = waiting.withLock { exchange(&$0, with: []) }
        guard !spans.isEmpty else { return nil }
        let overflow: String? = spans.count < SpanExporter.waitingLimit ? nil : "there are too many"
        let request: HTTPClientRequest = HTTPClientRequest(
            .post, url, fields: [("Content-Type", "application/x-protobuf")],
            body: .bytes(SpanEncoding(spans, resource: resource).bytes))
        do throws(HTTPClientError) {
            // The body stays unread, so the client holds at most its buffer of it until the timeout.
            let status: Int = try await HTTPClient.shared.stream(request, timeout: timeout).0.status
            return (200..<300).contains(status) ? overflow : "it has answered with \(status)"
        } catch {
            return error.description
        }
    }
}
