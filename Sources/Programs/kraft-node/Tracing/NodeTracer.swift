import KraftRouting
import Synchronization
import Tracing

/// A span's position in a trace, as W3C Trace Context has it.
struct SpanIdentity: ServiceContextKey, Sendable {
    typealias Value = SpanIdentity

    var trace: UInt128
    var span: UInt64
    var isSampled: Bool
    var state: String?

    var traceparent: String {
        "00-\(trace.hexDigits)-\(span.hexDigits)-\(isSampled ? "01" : "00")"
    }
}

extension SpanIdentity {
    /// Nil if the header is invalid. A later version than 00 may have further parts.
    init?(traceparent: String, state: String?) {
        let parts: [Substring] = traceparent.split(
            separator: "-", maxSplits: 4, omittingEmptySubsequences: false)
        guard parts.prefix(4).map(\.utf8.count) == [2, 32, 16, 2], parts[0] != "ff",
            parts[0] != "00" || parts.count == 4,
            parts.prefix(4).joined().utf8.allSatisfy("0123456789abcdef".utf8.contains),
            let trace = UInt128(parts[1], radix: 16), trace > 0,
            let span = UInt64(parts[2], radix: 16), span > 0, let flags = UInt8(parts[3], radix: 16)
        else { return nil }
        self.init(
            trace: trace, span: span, isSampled: flags & 1 == 1,
            state: state?.utf8.count ?? 0 <= 512 ? state : nil)
    }
}

/// The tracer of `kraft-node`. It records each span whose parent is sampled, and each that has no parent,
/// because the node has sampled those itself.
struct NodeTracer: Tracer {
    let ended: @Sendable (NodeSpan.Record) -> Void

    func startSpan<Time: TracerInstant>(
        _ name: String, context: @autoclosure () -> ServiceContext, ofKind kind: SpanKind,
        at time: @autoclosure () -> Time, function: String, file: String, line: UInt
    ) -> NodeSpan {
        var context: ServiceContext = context()
        let parent: SpanIdentity? = context[SpanIdentity.self]
        let identity: SpanIdentity = SpanIdentity(
            trace: parent?.trace ?? .random(in: 1 ... .max), span: .random(in: 1 ... .max),
            isSampled: parent?.isSampled ?? true, state: parent?.state)
        context[SpanIdentity.self] = identity
        return NodeSpan(
            NodeSpan.Record(
                identity: identity, parent: parent?.span, name: name, kind: kind,
                start: time().nanosecondsSinceEpoch),
            context, ended)
    }

    func forceFlush() {}

    func extract<Reader: Extractor>(
        _ carrier: Reader.Carrier, into context: inout ServiceContext, using reader: Reader
    ) {
        guard let text = reader.extract(key: "traceparent", from: carrier) else { return }
        context[SpanIdentity.self] = SpanIdentity(
            traceparent: text, state: reader.extract(key: "tracestate", from: carrier))
    }

    func inject<Writer: Injector>(
        _ context: ServiceContext, into carrier: inout Writer.Carrier, using writer: Writer
    ) {
        guard let identity = context[SpanIdentity.self] else { return }
        writer.inject(identity.traceparent, forKey: "traceparent", into: &carrier)
        if let state = identity.state { writer.inject(state, forKey: "tracestate", into: &carrier) }
    }
}

/// A span of `NodeTracer`. It keeps no events and no links, because Kraft makes none.
final class NodeSpan: Tracing.Span {
    struct Record: Sendable {
        let identity: SpanIdentity
        let parent: UInt64?
        var name: String
        let kind: SpanKind
        /// In nanoseconds since 1970.
        let start: UInt64
        var end: UInt64 = 0
        var attributes: SpanAttributes = [:]
        var status: SpanStatus?
    }

    let context: ServiceContext
    let isRecording: Bool
    private let record: Mutex<Record>
    private let ended: @Sendable (Record) -> Void

    fileprivate init(
        _ record: Record, _ context: ServiceContext, _ ended: @escaping @Sendable (Record) -> Void
    ) {
        (self.context, isRecording, self.ended) = (context, record.identity.isSampled, ended)
        self.record = Mutex(record)
    }

    var operationName: String {
        get { record.withLock { $0.name } }
        set { record.withLock { $0.name = newValue } }
    }

    var attributes: SpanAttributes {
        get { record.withLock { $0.attributes } }
        set { record.withLock { $0.attributes = newValue } }
    }

    func setStatus(_ status: SpanStatus) { record.withLock { $0.status = status } }
    func addEvent(_ event: SpanEvent) {}
    func addLink(_ link: SpanLink) {}

    func recordError<Time: TracerInstant>(
        _ error: any Error, attributes: SpanAttributes, at time: @autoclosure () -> Time
    ) {
        setStatus(SpanStatus(code: .error))
    }

    func end<Time: TracerInstant>(at time: @autoclosure () -> Time) {
        guard isRecording else { return }
        var whole: Record = record.withLock { $0 }
        whole.end = time().nanosecondsSinceEpoch
        ended(whole)
    }
}
