import Kraft
import KraftQueue
import Synchronization
import Tracing

private enum TraceName: ServiceContextKey { typealias Value = String }

private let spans = Mutex([String]())

/// Notes the trace and the name of each span.
private struct ListingTracer: Tracer {
    func startSpan<Time: TracerInstant>(
        _ name: String, context: @autoclosure () -> ServiceContext, ofKind kind: SpanKind,
        at time: @autoclosure () -> Time, function: String, file: String, line: UInt
    ) -> NoOpTracer.NoOpSpan {
        let context = context()
        spans.withLock { $0.append("\(context[TraceName.self] ?? "-") \(name)") }
        return NoOpTracer.NoOpSpan(context: context)
    }

    func forceFlush() {}

    func extract<Reader: Extractor>(
        _ carrier: Reader.Carrier, into context: inout ServiceContext, using reader: Reader
    ) {
        context[TraceName.self] = reader.extract(key: "trace", from: carrier)
    }

    func inject<Writer: Injector>(
        _ context: ServiceContext, into carrier: inout Writer.Carrier, using writer: Writer
    ) {
        if let name = context[TraceName.self] {
            writer.inject(name, forKey: "trace", into: &carrier)
        }
    }
}

func installTracer() { InstrumentationSystem.bootstrap(ListingTracer()) }

func useTraces(_ node: Node) async throws {
    let queues = try await node.queues()
    var context = ServiceContext.topLevel
    context[TraceName.self] = "checkout"
    context.showsKraftKeys = true
    try await ServiceContext.withValue(context) {
        _ = try await node.bank.transaction([deposit(-1, to: "ada"), deposit(1, to: "zoe")])
        _ = try await node.bank.read("ada")
        _ = try await queues.enqueue(JobRequest("receipt"), to: "mail")
    }
    for name in ["kraft.transaction", "kraft.read", "kraft.propose"] {
        try await eventually { spans.withLock { $0.contains("checkout \(name)") } }
    }
    let jobs = try await queues.lease(from: "mail")
    try expect(jobs.map { $0.serviceContext[TraceName.self] }, is: ["checkout"])
}
