/// Writes one value through its `Codable` conformance, in one pass and into one buffer.
///
/// The format is a subset of CBOR that `docs/value-format.md` describes. `Encoder` never says when
/// a container is complete. So the writer keeps a stack of open values, and ends the inner values
/// when an outer value continues. If a type goes back to a container that has ended, the writer
/// starts over, and collects what each `encode(to:)` writes until it returns.
final class ValueWriter {
    var output = ByteWriter()
    /// The field names written so far. A name that repeats is written as its index here.
    private var names: [String] = []
    /// The values that aren't complete yet. Each is nested in the previous one.
    private var open: [OpenValue] = []
    /// Set when a type has used its containers out of order. The output is then discarded.
    var isOutOfOrder: Bool = false
    private(set) var isCollecting: Bool = false
    /// Whether an enum was written as a bare array or dictionary. Both have the same form, so the enum
    /// may read another case.
    private var isAmbiguous: Bool = false
    private var writesTags: Bool = false

    static func write<Value: Codable>(_ value: Value, to output: inout ByteWriter) throws {
        let (writer, start): (ValueWriter, Int) = (ValueWriter(), output.count)
        swap(&writer.output, &output)
        defer { swap(&writer.output, &output) }
        try writer.writeWhole(value)
        if writer.isAmbiguous { try writer.addTagsIfMisread(value, from: start) }
    }

    static func bytes(of value: some Encodable, withTags: Bool = false) throws -> [UInt8] {
        let writer = ValueWriter()
        writer.writesTags = withTags
        try writer.writeWhole(value)
        return writer.output.bytes
    }

    private func writeWhole(_ value: some Encodable) throws {
        let start: Int = output.count
        try write(value)
        guard isOutOfOrder else { return }
        output.storage.removeSubrange(start...)
        (names, open, isCollecting) = ([], [], true)
        try write(value)
    }

    /// A value that is read correctly without tags has none, so that every release can read it.
    private func addTagsIfMisread<Value: Codable>(_ value: Value, from start: Int) throws {
        let tagged: [UInt8] = try Self.bytes(of: value, withTags: true)
        func isReadCorrectly(_ bytes: UnsafeRawBufferPointer) -> Bool {
            var reader = ByteReader(bytes)
            reader.content = .reply
            return
                (try? Self.bytes(of: ValueParts(from: &reader).decode(Value.self), withTags: true))
                == tagged
        }
        guard !output.bytes[start...].withUnsafeBytes(isReadCorrectly),
            tagged.withUnsafeBytes(isReadCorrectly)
        else { return }
        output.storage.replaceSubrange(start..., with: tagged)
    }

    /// Inlined, because the cast costs nothing where the type is known.
    @inline(__always)
    func write<T: Encodable>(_ value: T) throws {
        if let value = value as? any DirectEncodable {
            try value.write(to: self)
        } else {
            try writeStepwise(value)
        }
    }

    func writeStepwise(_ value: some Encodable) throws {
        let (start, encoder): (Int, OpenValue) = (output.count, begin())
        try value.encode(to: encoder)
        if isCollecting {
            try encoder.writeCollected()
        } else {
            complete(until: encoder)
            if !isOutOfOrder { completeLast() }
        }
        guard let tag = encoder.tag, Mirror(reflecting: value).displayStyle == .enum else { return }
        isAmbiguous = true
        if writesTags { output.storage.insert(tag.rawValue, at: start) }
    }

    func write(bytes: [UInt8]) {
        output.write(.bytes, UInt64(bytes.count))
        output.write(raw: bytes)
    }

    func writeElements(_ write: () throws -> Void) rethrows {
        output.write(ItemMark.array)
        try write()
        output.write(ItemMark.end)
    }

    func writeName(_ name: String) {
        if let number = names.firstIndex(of: name) {
            output.write(.unsigned, UInt64(number))
        } else {
            if names.count < ValueFormat.numberedNames { names.append(name) }
            name.write(to: &output)
        }
    }

    /// Begins a value that is written step by step.
    func begin() -> OpenValue {
        let value = OpenValue(writer: self, level: open.count)
        if !isCollecting { open.append(value) }
        return value
    }

    /// Completes everything that was begun inside `value`, which continues.
    func complete(until value: OpenValue) {
        guard value.level < open.count, open[value.level] === value else {
            isOutOfOrder = true
            return
        }
        while open.count > value.level + 1 { completeLast() }
    }

    private func completeLast() {
        let last = open.removeLast()
        switch last.form {
        case nil:
            // A type that has written nothing counts as an empty list of fields.
            output.write(ItemMark.fields)
            output.write(ItemMark.end)
        case .single, .bytes: break
        case .elements:
            if last.count == 0 { output.write(ItemMark.array) }
            output.write(ItemMark.end)
        case .fields: output.write(ItemMark.end)
        }
    }
}
