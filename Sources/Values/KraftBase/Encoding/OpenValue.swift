/// The `Encoder` for one value whose `encode(to:)` is running. It passes everything on to its
/// `ValueWriter` at once, unless that is collecting.
struct OpenValue: Encoder {
    /// The kind of container that the value has asked for.
    enum Form { case single, elements, bytes, fields }

    enum Content {
        case value(any Encodable)
        case nested(index: Int)
    }

    /// Only fields have names.
    typealias Part = (name: String?, content: Content)

    /// The writer keeps this for each value, so that an encoder needs no allocation.
    struct State {
        var count: Int = 0
        /// The open value that this value is nested in.
        let parent: Int?
        let isCollecting: Bool
        var isOpen: Bool = true
        /// Nil until something has been written.
        var form: Form?
        /// Set if the value is a bare array or dictionary.
        var tag: ItemMark?
    }

    let writer: ValueWriter
    let index: Int

    private var isCollecting: Bool { writer.values[index].isCollecting }
    private var form: Form? {
        get { writer.values[index].form }
        nonmutating set { writer.values[index].form = newValue }
    }
    fileprivate var count: Int {
        get { writer.values[index].count }
        nonmutating set { writer.values[index].count = newValue }
    }

    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }  // ordered: always empty

    @inline(__always)
    private func setForm(_ wanted: Form) {
        // A type may ask for its fields more than once, for example to add those of another type.
        guard form != wanted || wanted == .single else { return }
        if isCollecting { restartCollecting(as: wanted) } else { start(wanted) }
    }

    private func start(_ wanted: Form) {
        writer.complete(until: index)
        if form != nil { writer.isOutOfOrder = true }
        form = wanted
        if wanted == .fields { writer.output.write(ItemMark.fields) }
    }

    private func restartCollecting(as wanted: Form) {
        let earlier: Content? = form == .single ? writer.collected[index].first?.content : nil
        (form, count) = (wanted, 0)
        writer.collected[index] = []
        writer.values[index].tag = nil
        // A container continues the single value before it.
        if wanted != .single, case .value(let value) = earlier {
            try? value.encode(to: self)
            precondition(form == wanted, "a value is written in two ways")
        }
    }

    @inline(never)
    private func collect(_ content: Content, named name: String?) {
        writer.collected[index].append((name, content))
    }

    func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
        setForm(.fields)
        return writer.container(for: type, at: index) { makeContainer() }
    }

    /// Not inlined, because a generic function looks up all types that it uses when it begins.
    @inline(never)
    private func makeContainer<Key: CodingKey>() -> KeyedEncodingContainer<Key> {
        writer.plan(
            KeyedEncodingContainer(FieldsEncoder<Key>(value: self)), for: Key.self, at: index)
    }
    func unkeyedContainer() -> any UnkeyedEncodingContainer {
        setForm(.elements)
        return ElementsEncoder(value: self)
    }
    func singleValueContainer() -> any SingleValueEncodingContainer { SingleEncoder(value: self) }

    // MARK: What the containers call

    @inline(__always)
    fileprivate func set<T: Encodable>(_ content: T) throws {
        guard !isCollecting else { return try collect(single: content) }
        start(.single)
        writer.values[index].tag = nil
        try writer.write(content, asContentOf: index)
    }

    @inline(never)
    private func collect(single content: any Encodable) throws {
        let direct: (any DirectEncodable)? = content as? any DirectEncodable
        if direct == nil, form == .fields { return try content.encode(to: self) }
        restartCollecting(as: .single)
        writer.values[index].tag = direct?.tag
        collect(.value(content), named: nil)
    }

    /// Adds a field, or an element if there is no name.
    @inline(__always)
    fileprivate func add<T: Encodable>(_ content: T, named name: String?) throws {
        beginPart(named: name)
        if isCollecting {
            collect(.value(content), named: name)
        } else {
            try writer.write(content)
        }
    }

    fileprivate func addNil(named name: String?) {
        beginPart(named: name)
        if isCollecting {
            collect(.value(Null()), named: name)
        } else {
            Null().write(to: writer)
        }
    }

    fileprivate func addNested(named name: String?) -> OpenValue {
        beginPart(named: name)
        let nested: OpenValue = writer.begin()
        if isCollecting { collect(.nested(index: nested.index), named: name) }
        return nested
    }

    @inline(never)
    private func beginPart(named name: String?) {
        setForm(name == nil ? .elements : .fields)
        count += 1
        guard !isCollecting else { return }
        writer.complete(until: index)
        if let name {
            writer.writeName(name)
        } else if count == 1 {
            writer.output.write(ItemMark.array)
        }
    }

    /// Writes the first elements as a byte string, which suits a value that has no others, as `Data`.
    fileprivate func begin(with bytes: UnsafeBufferPointer<UInt8>) {
        count = bytes.count
        guard !isCollecting else {
            writer.collected[index] = bytes.map { (nil, .value($0)) }
            return
        }
        writer.complete(until: index)
        if form != .elements { writer.isOutOfOrder = true }
        form = .bytes
        writer.output.write(bytes: UnsafeRawBufferPointer(bytes))
    }

    func writeCollected() throws {
        if form != .single { writer.output.write(form == .elements ? ItemMark.array : .fields) }
        let parts: [Part] = writer.collected[index]
        writer.collected[index] = []
        for (name, content) in parts {
            if let name { writer.writeName(name) }
            switch content {
            case .value(let value): try writer.write(value)
            case .nested(let nested): try OpenValue(writer: writer, index: nested).writeCollected()
            }
        }
        if form != .single { writer.output.write(ItemMark.end) }
    }
}

private struct Null: DirectEncodable {
    func write(to writer: ValueWriter) { writer.output.write(ItemMark.null) }
}

// `Int128` and `UInt128` need their own functions. Otherwise Swift uses its default, which throws.

private struct FieldsEncoder<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }

    func encodeNil(forKey key: Key) { value.addNil(named: key.stringValue) }
    @inline(__always)
    func encode<T: Encodable>(_ field: T, forKey key: Key) throws {
        try value.add(field, named: key.stringValue)
    }
    func encode(_ field: Int128, forKey key: Key) throws {
        try value.add(field, named: key.stringValue)
    }
    func encode(_ field: UInt128, forKey key: Key) throws {
        try value.add(field, named: key.stringValue)
    }
    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type, forKey key: Key
    ) -> KeyedEncodingContainer<NestedKey> {
        value.addNested(named: key.stringValue).container(keyedBy: type)
    }
    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer {
        value.addNested(named: key.stringValue).unkeyedContainer()
    }
    func superEncoder() -> any Encoder { value.addNested(named: SuperKey().stringValue) }
    func superEncoder(forKey key: Key) -> any Encoder { value.addNested(named: key.stringValue) }
}

private struct ElementsEncoder: UnkeyedEncodingContainer {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }
    var count: Int { value.count }

    func encodeNil() { value.addNil(named: nil) }
    @inline(__always)
    func encode<T: Encodable>(_ element: T) throws { try value.add(element, named: nil) }
    func encode<Bytes: Sequence<UInt8>>(contentsOf bytes: Bytes) throws {
        guard count > 0 else {
            return bytes.withContiguousStorageIfAvailable(value.begin)
                ?? Array(bytes).withUnsafeBufferPointer(value.begin)
        }
        for byte in bytes { try encode(byte) }
    }
    func encode(_ element: Int128) throws { try value.add(element, named: nil) }
    func encode(_ element: UInt128) throws { try value.add(element, named: nil) }
    func nestedContainer<NestedKey: CodingKey>(
        keyedBy type: NestedKey.Type
    ) -> KeyedEncodingContainer<NestedKey> {
        value.addNested(named: nil).container(keyedBy: type)
    }
    func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer {
        value.addNested(named: nil).unkeyedContainer()
    }
    func superEncoder() -> any Encoder { value.addNested(named: nil) }
}

private struct SingleEncoder: SingleValueEncodingContainer {
    let value: OpenValue
    var codingPath: [any CodingKey] { [] }

    func encodeNil() throws { try value.set(Null()) }
    @inline(__always)
    func encode<T: Encodable>(_ content: T) throws { try value.set(content) }
    func encode(_ content: Int128) throws { try value.set(content) }
    func encode(_ content: UInt128) throws { try value.set(content) }
}

/// The field into which `superEncoder()` puts what a superclass writes.
struct SuperKey: CodingKey {
    var stringValue: String { "super" }
    var intValue: Int? { nil }
    init() {}
    init?(stringValue: String) {}
    init?(intValue: Int) { nil }
}
