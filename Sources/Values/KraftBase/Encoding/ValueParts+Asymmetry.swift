/// Reads the types whose `init(from:)` doesn't mirror their `encode(to:)`: they skip a constant, write
/// a field twice, or read a `Double` where they wrote an `Int`.
///
/// The bytes of another version of a type look just like that, and must be refused. So the decoded
/// value is encoded again, and is accepted only if this very type writes what is stored.
extension ValueParts {
    // These two aren't inlined, because a caller would look up the `Result` type for every value.

    @inline(never)
    func resolve<Value: Codable>(
        value: Value, bytes: Slice<UnsafeRawBufferPointer>, as content: ByteReader.Content
    ) throws(ByteReader.Malformed) -> Value {
        try resolve(.success(value), bytes: bytes, as: content)
    }

    @inline(never)
    func resolve<Value: Codable>(
        error: any Error, bytes: Slice<UnsafeRawBufferPointer>, as content: ByteReader.Content
    ) throws(ByteReader.Malformed) -> Value {
        try resolve(.failure(error), bytes: bytes, as: content)
    }

    /// Decides on a first attempt that has failed, or hasn't used all items.
    private func resolve<Value: Codable>(
        _ first: Result<Value, any Error>, bytes: Slice<UnsafeRawBufferPointer>,
        as content: ByteReader.Content
    ) throws(ByteReader.Malformed) -> Value {
        var written: [UInt8]?
        var isDoubtful: Bool = true
        if case .success(let value) = first {
            if content != .reply { written = try? ValueWriter.bytes(of: value) }
            if written?.elementsEqual(bytes) == true { return value }
            isDoubtful = hasSkippedElement
        }
        for joinsContainers in hasRepeatedFields ? [false, true] : isDoubtful ? [false] : [] {
            let lenient = ValueParts(lenient: self, joinsContainers: joinsContainers)
            guard let value = try? lenient.decode(Value.self) else { continue }
            if items(missingIn: try? ValueWriter.bytes(of: value), comparesValues: true).isEmpty {
                return value
            }
        }
        switch first {
        case .failure(let error): throw refusal(of: Value.self, for: error)
        case .success(let value):
            guard content != .reply else { return value }
            // What is inside a skipped field is a part of its value.
            for item in items(missingIn: written, comparesValues: false)
            where !isRead(item.index) && isRead(item.parent) {
                throw refusal(of: Value.self, unknown: item.index)
            }
            // The proposer may have meant the other value, and replicas of its version would use it.
            guard content == .command else { return value }
            for item in items(missingIn: written, comparesValues: true) where !isRead(item.index) {
                throw refusal(of: Value.self, changedConstant: item.index)
            }
            return value
        }
    }

    private typealias Item = (index: Int, parent: Int, signature: UInt64)

    /// The items that occur more often here than at the same path in `written`. Positions in arrays
    /// don't count, because the order of a set depends on the order of its elements' fields.
    private func items(missingIn written: [UInt8]?, comparesValues: Bool) -> [Item] {
        let other: ValueParts? = written.flatMap(ValueParts.parse)
        let own: [Item] = items(withValues: comparesValues)
        var surplus: [UInt64: Int] = [:]  // ordered: looked up only
        for item in own { surplus[item.signature, default: 0] += 1 }
        for item in other?.items(withValues: comparesValues) ?? [] { surplus[item.signature]? -= 1 }
        return own.filter { surplus[$0.signature, default: 0] > 0 }
    }

    /// All items, the outer ones first, each with a hash of the names that lead to it.
    private func items(withValues: Bool) -> [Item] {
        func hash(_ bytes: some Sequence<UInt8>, after seed: UInt64) -> UInt64 {
            let prime: UInt64 = 0x100_0000_01B3
            return bytes.reduce((seed ^ 0x100) &* prime) { ($0 ^ UInt64($1)) &* prime }
        }
        var (items, next): ([Item], Int) = ([(0, 0, 0)], 0)
        while next < items.count {
            let (index, _, path): Item = items[next]
            for child in children(of: index) {
                items.append((child.index, index, hash((child.name ?? "").utf8, after: path)))
            }
            if withValues { items[next].signature = hash(head(of: index), after: ~path) }
            next += 1
        }
        return items
    }

    /// The item's kind and value, without the items in it.
    func head(of index: Int) -> [UInt8] {
        var output = UniqueList<UInt8>()
        switch item(at: index) {
        case .unsigned(let number): output.write(.unsigned, number)
        case .negative(let number): output.write(.negative, number)
        case .bytes(let index): output.write(bytes: bytes(index))
        case .shortText(let text): text.write(to: &output)
        case .text(let index): text(index).write(to: &output)
        case .bool(let flag): flag.write(to: &output)
        case .float(let number): number.write(to: &output)
        case .double(let number): number.write(to: &output)
        case .null: output.write(ItemMark.null)
        case .array: output.write(ItemMark.array)
        case .fields: output.write(ItemMark.fields)
        }
        return output.withBytes { Array($0) }
    }
}
