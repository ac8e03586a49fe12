import KraftHTTP
import KraftMultiRaft
import Tracing

/// The span of an HTTP request. It has the route, and not the path, which may have a key.
extension TraceSpan {
    /// Nil unless the request has a `traceparent`, and a tracer is installed.
    static func start(_ head: HTTPHead, _ route: HTTPRoute) -> TraceSpan? {
        guard let parent = head["traceparent"] else { return nil }
        var fields: TraceContext.Fields = ["traceparent": parent]
        fields["tracestate"] = head["tracestate"]
        let span: TraceSpan? = TraceContext(fields)?.startSpan(route.name, kind: .server)
        span?.set("http.request.method", route.method)
        span?.set("http.route", route.pattern.description)
        return span
    }

    /// - Parameter status: Nil if the client has gone.
    func end(status: Int?) {
        if let status { set("http.response.status_code", status) }
        if status ?? 0 >= 500 { span.setStatus(SpanStatus(code: .error)) }
        span.end()
    }
}

extension HTTPRoute {
    var name: String { "\(method) \(pattern)" }
}
