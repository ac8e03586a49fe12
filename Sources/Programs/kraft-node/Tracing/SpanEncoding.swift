import Tracing

/// Writes OTLP's `ExportTraceServiceRequest` as a protocol buffer. The numbers are those of its fields in
/// OpenTelemetry's `trace.proto` and `common.proto`.
struct SpanEncoding {
    private(set) var bytes: [UInt8] = []

    init(_ spans: [NodeSpan.Record], resource: SpanAttributes) {
        message(1) { resourceSpans in
            resourceSpans.message(1) { $0.add(1, resource) }
            resourceSpans.message(2) { scopeSpans in
                scopeSpans.message(1) { $0.add(1, "kraft".utf8) }
                for span in spans { scopeSpans.message(2) { $0.add(span) } }
            }
        }
    }

    private init() {}

    private mutating func add(_ span: NodeSpan.Record) {
        add(1, withUnsafeBytes(of: span.identity.trace.bigEndian, Array.init))
        add(2, withUnsafeBytes(of: span.identity.span.bigEndian, Array.init))
        if let state = span.identity.state { add(3, state.utf8) }
        if let parent = span.parent { add(4, withUnsafeBytes(of: parent.bigEndian, Array.init)) }
        add(5, span.name.utf8)
        add(6, varint: span.kind == .server ? 2 : 1)
        add(7, fixed: span.start)
        add(8, fixed: span.end)
        add(9, span.attributes)
        guard let status = span.status, status.code == .error else { return }
        message(15) {
            $0.add(2, (status.message ?? "").utf8)
            $0.add(3, varint: 2)
        }
    }

    private mutating func add(_ field: UInt64, _ attributes: SpanAttributes) {
        // swift-format-ignore: ReplaceForEachWithForLoop
        attributes.forEach { name, value in
            message(field) { pair in
                pair.add(1, name.utf8)
                pair.message(2) {
                    switch value {
                    case .string(let text): $0.add(1, text.utf8)
                    case .int64(let number): $0.add(3, varint: UInt64(bitPattern: number))
                    case .double(let number): $0.add(4, fixed: number.bitPattern)
                    default: $0.add(1, "\(value)".utf8)
                    }
                }
            }
        }
    }

    private mutating func message(_ field: UInt64, _ fill: (inout SpanEncoding) -> Void) {
        var inner: SpanEncoding = SpanEncoding()
        fill(&inner)
        add(field, inner.bytes)
    }

    private mutating func add(_ field: UInt64, _ content: some Collection<UInt8>) {
        write(field << 3 | 2)
        write(UInt64(content.count))
        bytes += content
    }

    private mutating func add(_ field: UInt64, varint: UInt64) {
        write(field << 3)
        write(varint)
    }

    private mutating func add(_ field: UInt64, fixed: UInt64) {
        write(field << 3 | 1)
        withUnsafeBytes(of: fixed.littleEndian) { bytes += $0 }
    }

    private mutating func write(_ number: UInt64) {
        bytes.append(UInt8(number & 0x7F) | (number > 0x7F ? 0x80 : 0))
        if number > 0x7F { write(number >> 7) }
    }
}
