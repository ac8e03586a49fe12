/// The trace's fields follow a request, if it has any: their number (1 byte), and each name and value as a
/// blob. A node of format 4 ignores them if another node sends them, and refuses them from a client.
extension KeyspaceRequest {
    private static var allGroupsField: String { "!all" }

    /// See `Attempt.isForAllGroups`. It travels as the first field, which earlier nodes pass over.
    package var isForAllGroups: Bool {
        get { !trace.isEmpty && trace[Self.allGroupsField] != nil }
        set {
            if newValue, trace.count >= TraceContext.fieldLimit.count, let first = trace.keys.min()
            {
                trace[first] = nil
            }
            trace[Self.allGroupsField] = newValue ? "" : nil
        }
    }

    package func writeWithTrace(to writer: inout ByteWriter) {
        encode(into: &writer)
        guard !trace.isEmpty else { return }
        writer.write(UInt8(trace.count))
        for (name, value) in trace.sorted(by: <) {
            writer.writeString(name)
            writer.writeString(value)
        }
    }

    package init(withTrace reader: inout ByteReader) throws(ByteReader.Malformed) {
        try self.init(from: &reader)
        guard reader.remaining > 0 else { return }
        let limit: Int = TraceContext.fieldLimit.sizeBytes
        for _ in 0..<min(Int(try reader.read(UInt8.self)), TraceContext.fieldLimit.count) {
            let name: String = try reader.readString(limit: limit)
            trace[name] = try reader.readString(limit: limit)
        }
    }
}
