/// A hash of encoded bytes that stays the same when a `Codable` type reorders its fields, or gets one
/// that is nil. Such values are also found inside other bytes, such as those of an array.
///
/// A set of structs is sorted by their bytes, and looks like an array. So the order of structs in an
/// array doesn't count either.
///
/// Logs contain these hashes, so the calculation must never change.
struct ContentHash {
    enum Order {
        /// As described above.
        case ofScalars
        /// The order in all arrays counts.
        case counted
        /// No order counts, not even that of the bytes in a text.
        case ignored
    }

    private let order: Order
    private var reader: ByteReader
    /// The hashes of the names that have numbers. The first `nameCount` are set.
    private let names: UnsafeMutableBufferPointer<UInt64>
    private var nameCount: Int = 0
    private var structCount: Int = 0

    static func of(_ bytes: [UInt8], order: Order = .ofScalars) -> UInt64 {
        bytes.withUnsafeBytes { bytes in
            guard order == .ignored else { return of(bytes, seed: 0, order: order) }
            // Which plain bytes look like a value depends on their order.
            return codable(bytes, order) ?? unordered(bytes)
        }
    }

    private static func unordered(_ bytes: UnsafeRawBufferPointer) -> UInt64 {
        bytes.reduce(0) { $0 &+ mix(UInt64($1), UInt64($1) << 32) }
    }

    static func of(_ bytes: UnsafeRawBufferPointer, seed: UInt64, order: Order = .ofScalars)
        -> UInt64
    {
        var (sum, plainStart, next): (UInt64, Int, Int) = (0, 0, 0)
        func addPlainBytes(upTo end: Int) {
            if plainStart < end {
                sum &+= StableHash.xxh3(.init(rebasing: bytes[plainStart..<end]), seed: 0)
            }
        }
        // Bytes that only look like the start of a value must not take quadratic time.
        var budget: Int = 4 * bytes.count
        while budget > 0, let start = firstContainer(in: bytes, from: next) {
            let (hash, count): (UInt64?, Int) = value(at: .init(rebasing: bytes[start...]), order)
            (next, budget) = (start + 1, budget - count)
            guard let hash else { continue }
            addPlainBytes(upTo: start)
            (sum, plainStart, next) = (sum &+ hash, start + count, start + count)
            if order == .counted { sum = mix(sum, 0) }
        }
        addPlainBytes(upTo: bytes.count)
        return mix(seed, sum)
    }

    /// Whether the bytes are one struct, enum or collection that was written through `Codable`.
    static func isCodable(_ bytes: [UInt8]) -> Bool {
        bytes.withUnsafeBytes { codable($0, .ofScalars) != nil }
    }

    private static func codable(_ bytes: UnsafeRawBufferPointer, _ order: Order) -> UInt64? {
        let (hash, count): (UInt64?, Int) = value(at: bytes, order)
        return count == bytes.count && firstContainer(in: bytes, from: 0) == 0 ? hash : nil
    }

    /// The marks of arrays and fields differ in one bit.
    private static func firstContainer(in bytes: UnsafeRawBufferPointer, from start: Int) -> Int? {
        var next: Int = start
        let ones: UInt64 = 0x0101_0101_0101_0101
        while next + 8 <= bytes.count {
            // Each mark becomes a zero byte, and subtracting borrows from the lowest of them first.
            let word: UInt64 = bytes.loadUnaligned(fromByteOffset: next, as: UInt64.self)
            let rest: UInt64 = (word.littleEndian | ones * 0x20) ^ (ones * 0xBF)
            let zeros: UInt64 = (rest &- ones) & ~rest & (ones * 0x80)
            if zeros != 0 { return next + zeros.trailingZeroBitCount / 8 }
            next += 8
        }
        while next < bytes.count, bytes[next] | 0x20 != 0xBF { next += 1 }
        return next < bytes.count ? next : nil
    }

    /// The hash of the value with which the bytes begin, if any, and how many bytes were read.
    private static func value(at bytes: UnsafeRawBufferPointer, _ order: Order) -> (UInt64?, Int) {
        withUnsafeTemporaryAllocation(of: UInt64.self, capacity: ValueFormat.numberedNames) {
            names in
            var parser = ContentHash(bytes, names, order)
            do throws(ByteReader.Malformed) {
                let first: UInt8 = try parser.reader.read()
                let hash: UInt64 = try parser.item(first, levels: ValueFormat.snapshotLevelLimit)
                return (hash, bytes.count - parser.reader.remaining)
            } catch {
                return (nil, bytes.count - parser.reader.remaining)
            }
        }
    }

    private init(
        _ bytes: UnsafeRawBufferPointer, _ names: UnsafeMutableBufferPointer<UInt64>, _ order: Order
    ) {
        self.order = order
        (reader, self.names) = (ByteReader(bytes), names)
    }

    static func mix(_ first: UInt64, _ second: UInt64) -> UInt64 {
        let product: (high: UInt64, low: UInt64) =
            (first ^ 0x9E37_79B9_7F4A_7C15).multipliedFullWidth(by: second ^ 0xD1B5_4A32_D192_ED03)
        return product.high ^ product.low
    }

    /// `docs/value-format.md` lists the first bytes.
    private mutating func item(_ first: UInt8, levels: Int) throws(ByteReader.Malformed) -> UInt64 {
        let kind = UInt64(first)
        switch first {
        case ..<0x40: return Self.mix(kind, try reader.readNumber(after: first))
        case ..<0x80:
            let count = Int(clamping: try reader.readNumber(after: first))
            let bytes: UnsafeRawBufferPointer = try reader.read(count: count)
            return Self.mix(
                kind, order == .ignored ? Self.unordered(bytes) : StableHash.xxh3(bytes, seed: 0))
        case 0x9F where levels > 0: return try elements(levels: levels - 1)
        case 0xBF where levels > 0: return try fields(levels: levels - 1)
        case 0xC6...0xC7 where levels > 0: return try item(try reader.read(), levels: levels - 1)
        case 0xF4...0xF6: return Self.mix(kind, 0)
        case 0xFA: return Self.mix(kind, UInt64(try reader.read(UInt32.self)))
        case 0xFB: return Self.mix(kind, try reader.read())
        default: throw ByteReader.Malformed()
        }
    }

    private mutating func elements(levels: Int) throws(ByteReader.Malformed) -> UInt64 {
        var (ordered, unordered): (UInt64, UInt64) = (0, 0)
        var (mayBeKey, mayHaveStructKeys): (Bool, Bool) = (true, false)
        while case let first = try reader.read(UInt8.self), first != 0xFF {
            let before: Int = structCount
            let hash: UInt64 = try item(first, levels: levels)
            (ordered, unordered) = (Self.mix(ordered, hash), unordered &+ hash)
            if mayBeKey, structCount > before { mayHaveStructKeys = true }
            mayBeKey.toggle()
        }
        let isUnordered: Bool = order == .ofScalars ? mayHaveStructKeys : order == .ignored
        return Self.mix(0x9F, isUnordered ? unordered : ordered)
    }

    private mutating func fields(levels: Int) throws(ByteReader.Malformed) -> UInt64 {
        var sum: UInt64 = 0
        structCount += 1
        while case let first = try reader.read(UInt8.self), first != 0xFF {
            let name: UInt64 = try name(first)
            let next: UInt8 = try reader.read()
            if next != 0xF6 { sum &+= Self.mix(name, try item(next, levels: levels)) }
        }
        return Self.mix(0xBF, sum)
    }

    private mutating func name(_ first: UInt8) throws(ByteReader.Malformed) -> UInt64 {
        let number = Int(clamping: try reader.readNumber(after: first))
        if first < 0x20, number < nameCount { return names[number] }
        guard first & 0xE0 == 0x60 else { throw ByteReader.Malformed() }
        let hash: UInt64 = StableHash.xxh3(try reader.read(count: number), seed: 0)
        if nameCount < names.count {
            names.initializeElement(at: nameCount, to: hash)
            nameCount += 1
        }
        return hash
    }
}
