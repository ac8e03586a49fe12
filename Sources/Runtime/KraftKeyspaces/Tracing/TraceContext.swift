import Tracing

extension ServiceContext {
    private enum KeysKey: ServiceContextKey { typealias Value = Bool }

    /// Whether Kraft's spans under this context name their keys and locks. They never have values.
    public var showsKraftKeys: Bool {
        get { self[KeysKey.self] ?? false }
        set { self[KeysKey.self] = newValue ? true : nil }
    }
}

/// A position in a trace, with the tracer that records it. Tasks have theirs in `ServiceContext.current`,
/// and code on a loop passes it along. There is none while no tracer is installed.
package final class TraceContext: Sendable {
    /// How a context travels to another process: as the headers that the tracer chooses.
    package typealias Fields = [String: String]

    private struct FieldAccess: Injector, Extractor {
        func inject(_ value: String, forKey key: String, into fields: inout Fields) {
            fields[key] = value
        }

        func extract(key: String, from fields: Fields) -> String? { fields[key] }
    }

    package static let fieldLimit: (count: Int, sizeBytes: Int) = (8, 512)

    private let tracer: any Tracer
    private let instrument: any Instrument
    package let context: ServiceContext

    /// Nil if no tracer is installed.
    private init?(_ context: ServiceContext) {
        let tracer: any Tracer = InstrumentationSystem.tracer
        guard !(tracer is NoOpTracer) else { return nil }
        (self.tracer, instrument, self.context) = (
            tracer, InstrumentationSystem.instrument, context
        )
    }

    private init(_ context: ServiceContext, like other: TraceContext) {
        (tracer, instrument, self.context) = (other.tracer, other.instrument, context)
    }

    /// The context that another process has sent.
    package convenience init?(_ fields: Fields) {
        guard !fields.isEmpty else { return nil }
        var context: ServiceContext = .topLevel
        InstrumentationSystem.instrument.extract(fields, into: &context, using: FieldAccess())
        guard !context.isEmpty else { return nil }
        self.init(context)
    }

    /// The context of the running task.
    package static var current: TraceContext? {
        ServiceContext.current.flatMap { TraceContext($0) }
    }

    /// The context in which a span begins a trace.
    static var root: TraceContext? { TraceContext(ServiceContext.topLevel) }

    /// Leaves out fields that are too long, or that an HTTP header couldn't carry.
    package var fields: Fields {
        var all: Fields = [:]
        instrument.inject(context, into: &all, using: FieldAccess())
        let legal: Fields = all.filter { name, value in
            name.utf8.count + value.utf8.count <= TraceContext.fieldLimit.sizeBytes
                && (name + value).utf8.allSatisfy { (0x20...0x7E).contains($0) }
        }
        return Fields(
            uniqueKeysWithValues: legal.sorted(by: <).suffix(TraceContext.fieldLimit.count).map {
                ($0, $1)
            })
    }

    /// Nil unless the tracer speaks W3C Trace Context.
    package var traceID: String? {
        fields["traceparent"]?.split(separator: "-").dropFirst().first.map(String.init)
    }

    package func startSpan(_ name: String, kind: SpanKind = .internal) -> TraceSpan {
        let span: any Tracing.Span = tracer.startSpan(name, context: context, ofKind: kind)
        return TraceSpan(span: span, context: TraceContext(span.context, like: self))
    }

    /// Runs `body` in a context, and so do the tasks that it starts. Nil means outside any trace.
    package static func within<Value>(_ trace: TraceContext?, _ body: () -> Value) -> Value {
        guard trace != nil || ServiceContext.current != nil else { return body() }
        return ServiceContext.$current.withValue(trace?.context, operation: body)
    }

    /// Runs `body` in a span under the task's, if the task has one.
    package static func withSpan<Value: Sendable>(
        _ name: String, key: String, _ body: () async throws(KraftError) -> Value
    ) async throws(KraftError) -> Value {
        guard let span = current?.startSpan(name) else { return try await body() }
        span.set(key: Array(key.utf8))
        let result: Result<Value, KraftError> = await ServiceContext.withValue(span.context.context)
        {
            do throws(KraftError) { return .success(try await body()) } catch {
                return .failure(error)
            }
        }
        if case .failure(let error) = result { span.end(error.code) } else { span.end(nil) }
        return try result.get()
    }
}

/// A span that has begun.
package final class TraceSpan: Sendable {
    package let span: any Tracing.Span
    /// The context of its children.
    package let context: TraceContext

    fileprivate init(span: any Tracing.Span, context: TraceContext) {
        (self.span, self.context) = (span, context)
    }

    package func set(_ name: String, _ value: some SpanAttributeConvertible) {
        if span.isRecording { span.attributes[name] = value }
    }

    func set(key: [UInt8]) {
        guard context.context.showsKraftKeys else { return }
        set("kraft.key", String(decoding: key, as: UTF8.self))
    }

    /// - Parameter failure: Only the code is recorded, because an error's message may have a key.
    package func end(_ failure: KraftError.Code?) {
        set("kraft.outcome", failure?.rawValue ?? "ok")
        if let failure { span.setStatus(SpanStatus(code: .error, message: failure.rawValue)) }
        span.end()
    }
}
