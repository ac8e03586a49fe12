/// The trace's fields follow a request, if it has any: their number (1 byte), and each name and value as a
/// blob.
extension KeyspaceRequest {
    private static var allGroupsField: String { "!all" }
    private static var closureField: String { "!closure" }
    private static var fingerprintField: String { "!fingerprint" }

    /// See `Attempt.isForAllGroups`. It travels among the first fields.
    package var isForAllGroups: Bool {
        get { !trace.isEmpty && trace[Self.allGroupsField] != nil }
        set { set(Self.allGroupsField, to: newValue ? "" : nil) }
    }

    /// See `Attempt.closure`. It travels in the same way.
    package var closure: ClosureQuery? {
        get { trace.isEmpty ? nil : trace[Self.closureField].flatMap(ClosureQuery.init) }
        set { set(Self.closureField, to: newValue?.text) }
    }

    /// The `SessionTag.fingerprint` of a command. It travels in the same way.
    package var fingerprint: UInt32 {
        get { trace.isEmpty ? 0 : trace[Self.fingerprintField].flatMap { UInt32($0) } ?? 0 }
        set { set(Self.fingerprintField, to: newValue == 0 ? nil : "\(newValue)") }
    }

    private mutating func set(_ field: String, to value: String?) {
        if value != nil, trace.count >= TraceContext.fieldLimit.count,
            let first = trace.keys.filter({ !$0.hasPrefix("!") }).min()
        {
            trace[first] = nil
        }
        trace[field] = value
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
