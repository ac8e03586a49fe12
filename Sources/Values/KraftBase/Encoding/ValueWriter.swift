/// Writes one value through its `Codable` conformance, in one pass and into one buffer.
///
/// The format is a subset of CBOR that `docs/value-format.md` describes. `Encoder` never says when
/// a container is complete. So the writer keeps a stack of open values, and ends the inner values
/// when an outer value continues. If a type goes back to a container that has ended, the writer
/// starts over, and collects what each `encode(to:)` writes until it returns.
final class ValueWriter: ReusableCoder {
    // Exclusivity is unchecked, because no access lasts while a type's own code runs.
    @exclusivity(unchecked) var output = UniqueList<UInt8>()
    @exclusivity(unchecked) private var names = WrittenNames()
    /// All values that were begun. Complete values stay, because a type may still hold their encoders.
    @exclusivity(unchecked) var values = UniqueList<OpenValue.State>()
    /// The top of the stack of open values, which `parent` links.
    @exclusivity(unchecked) private var innermost: Int?
    /// What each value has collected. Empty unless the writer is collecting.
    @exclusivity(unchecked) var collected = UniqueList<[OpenValue.Part]>()
    /// Set when a type has used its containers out of order. The output is then discarded.
    @exclusivity(unchecked) var isOutOfOrder: Bool = false
    @exclusivity(unchecked) private(set) var isCollecting: Bool = false
    /// Whether an enum was written as a bare array or dictionary. Both have the same form, so the enum
    /// may read another case.
    @exclusivity(unchecked) private var isAmbiguous: Bool = false
    @exclusivity(unchecked) private var writesTags: Bool = false

    static func write<Value: Codable>(_ value: Value, to output: inout ByteWriter) throws {
        try with(.encoder, or: ValueWriter.init) { try $0.append(value, to: &output) }
    }

    @inline(never)
    private func append(_ value: some Codable, to target: inout ByteWriter) throws {
        try writeWhole(value)
        if isAmbiguous, let tagged = try taggedIfMisread(value) {
            target.write(raw: tagged)
        } else {
            output.withBytes { target.write(raw: $0) }
        }
    }

    override func removeAll() {
        output.removeAll()
        names.removeAll()
        values.removeAll()
        collected.removeAll()
        innermost = nil
        isOutOfOrder = false
        isCollecting = false
        isAmbiguous = false
    }

    private var bytes: [UInt8] { output.withBytes { Array($0) } }

    static func bytes(of value: some Encodable, withTags: Bool = false) throws -> [UInt8] {
        let writer = ValueWriter()
        writer.writesTags = withTags
        try writer.writeWhole(value)
        return writer.bytes
    }

    private func writeWhole<Value: Encodable>(_ value: Value) throws {
        if mayBeDirect(Value.self), Value.self != stepwiseType {
            if !(Value.self is any DirectEncodable.Type) { stepwiseType = Value.self }
            try write(value)
        } else {
            try writeOther(value, nil)
        }
        guard isOutOfOrder else { return }
        output = UniqueList()
        names = WrittenNames()
        (innermost, isCollecting) = (nil, true)
        for index in values.indices {
            values[index].isOpen = false
            collected.append([])
        }
        try write(value)
    }

    /// A value that is read correctly without tags has none, so that every release can read it.
    private func taggedIfMisread<Value: Codable>(_ value: Value) throws -> [UInt8]? {
        let tagged: [UInt8] = try Self.bytes(of: value, withTags: true)
        func isReadCorrectly(_ bytes: UnsafeRawBufferPointer) -> Bool {
            var reader = ByteReader(bytes)
            reader.content = .reply
            return
                (try? Self.bytes(of: ValueParts(from: &reader).decode(Value.self), withTags: true))
                == tagged
        }
        return !bytes.withUnsafeBytes(isReadCorrectly) && tagged.withUnsafeBytes(isReadCorrectly)
            ? tagged : nil
    }

    /// Inlined, because the cast costs nothing where the type is known. Elsewhere, casting the type
    /// is cheaper than casting the value.
    ///
    /// - Parameter single: The open value whose only content this is. It gets the content's tag.
    @inline(__always)
    func write<T: Encodable>(_ value: T, asContentOf single: Int? = nil) throws {
        @inline(__always) func write<Direct: DirectEncodable>(_: Direct.Type) throws {
            try writeDirectly(sameType(value) as Direct, single)
        }
        if FoundationValue.isData(T.self), !isCollecting,
            FoundationValue.write(data: value, to: &output)
        {
            return
        }
        guard mayBeDirect(T.self), let direct = T.self as? any DirectEncodable.Type else {
            return try writeOther(value, single)
        }
        try write(direct)
    }

    @inline(__always)
    private func writeDirectly(_ value: some DirectEncodable, _ single: Int?) throws {
        if let single { values[single].tag = value.tag }
        try value.write(to: self)
    }

    private func writeOther<T: Encodable>(_ value: T, _ single: Int?) throws {
        if FoundationValue.isUUID(T.self) {
            // `isUUID` says why the cast is safe.
            FoundationValue.write(uuid: unsafeBitCast(value, to: SIMD16<UInt8>.self), to: &output)
        } else if _isOptional(T.self) || T.self == AnyHashable.self,
            let wrapped = value as? any DirectEncodable
        {
            try writeDirectly(wrapped, single)
        } else {
            EncodingCounts.countIfClass(T.self)
            try writeStepwise(value)
        }
    }

    private func writeStepwise(_ value: some Encodable) throws {
        let (start, encoder): (Int, OpenValue) = (output.count, begin())
        try value.encode(to: encoder)
        if isCollecting {
            try encoder.writeCollected()
        } else {
            complete(until: encoder.index)
            if !isOutOfOrder { complete(encoder.index) }
        }
        if let tag = values[encoder.index].tag { addTag(tag, at: start, ifEnum: value) }
    }

    @inline(never)
    private func addTag(_ tag: ItemMark, at start: Int, ifEnum value: some Encodable) {
        guard Mirror(reflecting: value).displayStyle == .enum else { return }
        isAmbiguous = true
        if writesTags { output.insert(tag.rawValue, at: start) }
    }

    func writeElements(_ write: () throws -> Void) rethrows {
        output.write(ItemMark.array)
        try write()
        output.write(ItemMark.end)
    }

    func writeName(_ name: String) { names.write(name, to: &output) }

    /// Begins a value that is written step by step.
    @inline(__always)
    func begin() -> OpenValue {
        let index: Int = values.count
        values.append(OpenValue.State(parent: innermost, isCollecting: isCollecting))
        if isCollecting { collected.append([]) } else { innermost = index }
        return OpenValue(writer: self, index: index)
    }

    /// Completes everything that was begun inside the value at `index`, which continues.
    @inline(__always)
    func complete(until index: Int) {
        guard values[index].isOpen else {
            isOutOfOrder = true
            return
        }
        while let last = innermost, last != index { complete(last) }
    }

    private func complete(_ index: Int) {
        let last: OpenValue.State = values[index]
        values[index].isOpen = false
        innermost = last.parent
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
