/// Up to 15 characters of ASCII in two words, which are cheap to make, copy and compare. Nearly all
/// field names fit.
struct ShortText: Equatable {
    /// The characters, the first in the lowest byte, then zeros. The highest byte is their count.
    private var low: UInt64 = 0
    private var high: UInt64 = 0

    /// Nil if the text is too long, or isn't ASCII.
    @inline(__always)
    init?(utf8: UnsafeRawBufferPointer) {
        // The loads are unchecked. They overlap, so that each stays within the text.
        func load<Word: FixedWidthInteger & BitwiseCopyable>(_: Word.Type, at offset: Int) -> UInt64
        {
            UInt64(utf8.loadUnaligned(fromByteOffset: offset, as: Word.self).littleEndian)
        }
        let count: Int = utf8.count
        guard count < 16 else { return nil }
        if count > 8 {
            low = load(UInt64.self, at: 0)
            high = load(UInt64.self, at: count - 8) &>> (8 * (16 - count))
        } else if count >= 4 {
            low = load(UInt32.self, at: 0) | load(UInt32.self, at: count - 4) &<< (8 * (count - 4))
        } else {
            for offset in 0..<count { low |= load(UInt8.self, at: offset) &<< (8 * offset) }
        }
        guard (low | high) & 0x8080_8080_8080_8080 == 0 else { return nil }
        high |= UInt64(count) << 56
    }

    /// Also nil if the string isn't stored as UTF-8.
    @inline(__always)
    init?(_ text: String) {
        let short: ShortText?? = text.utf8.withContiguousStorageIfAvailable {
            ShortText(utf8: UnsafeRawBufferPointer($0))
        }
        guard case let short?? = short else { return nil }
        self = short
    }

    var string: String {
        String(unsafeUninitializedCapacity: 15) { utf8 in
            // Two overlapping stores fill the 15 bytes.
            let bytes = UnsafeMutableRawBufferPointer(utf8)
            bytes.storeBytes(of: (high << 8).littleEndian, toByteOffset: 7, as: UInt64.self)
            bytes.storeBytes(of: low.littleEndian, as: UInt64.self)
            return Int(high >> 56)
        }
    }

    @inline(__always)
    func write(to output: inout UniqueList<UInt8>) {
        let count = Int(high >> 56)
        output.append(ItemKind.text.rawValue << 5 | UInt8(count))
        // A copy of a fixed size needs no call.
        withUnsafeBytes(of: (low.littleEndian, high.littleEndian)) { output.append(contentsOf: $0) }
        output.removeLast(16 - count)
    }

    /// Compares as `String` does, for which the Kelvin sign equals "K".
    @inline(never)
    func equals(_ other: String) -> Bool {
        if let first = other.utf8.first, first < 0x80, first != low & 0xFF { return false }
        return string == other
    }
}
