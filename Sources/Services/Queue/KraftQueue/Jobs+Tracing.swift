import KraftBodies
import KraftKeyspaces
import Tracing

extension JobRequest {
    /// The request with a trace's fields among its headers. It stays as it is if it has one of these
    /// headers already, or no room for them.
    func carrying(_ fields: TraceContext.Fields) -> JobRequest {
        guard !fields.isEmpty, case let text = headersJSON ?? "{}",
            case .object(let own)? = try? JSON(parsing: Array(text.utf8)),
            !own.contains(where: { fields[$0.name] != nil })
        else { return self }
        // The given headers keep their text.
        let added: String = JSON.object(
            fields.sorted(by: <).map { .init(name: $0, value: .string($1)) }
        ).text
        let headers: String =
            own.isEmpty ? added : added.dropLast() + "," + text.drop { $0 != "{" }.dropFirst()
        var request: JobRequest = self
        request.headersJSON = headers
        return payload.utf8.count + headers.utf8.count <= JobContent.sizeLimitBytes ? request : self
    }
}

extension Job {
    /// The context of the code that has enqueued the job, for the span of its work. It is empty if that
    /// code was in no trace.
    public var serviceContext: ServiceContext { TraceContext(headers)?.context ?? .topLevel }
}
