/// One change of one key, as journals store it and nodes send it. It borrows its bytes.
///
/// The encoding is little-endian: the position and the version (8 bytes each), the sizes of the key
/// and the value (4 bytes each), the key and the value. A deletion has the value size 2³² − 1.
package struct ChangeRecord {
    package static var headerSizeBytes: Int { 24 }

    /// The version of the log entry that has made the change visible. Changes are ordered by it.
    package var position: UInt64
    /// The key's version after the change. It is below `position` if a transaction has prepared the
    /// change earlier.
    package var version: UInt64
    package var key: UnsafeRawBufferPointer
    /// Nil for a deletion.
    package var value: UnsafeRawBufferPointer?

    package init(
        position: UInt64, version: UInt64, key: UnsafeRawBufferPointer,
        value: UnsafeRawBufferPointer?
    ) {
        (self.position, self.version, self.key, self.value) = (position, version, key, value)
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        (position, version) = (try reader.read(), try reader.read())
        let (keyCount, valueCount): (UInt32, UInt32) = (try reader.read(), try reader.read())
        key = try reader.read(count: Int(keyCount))
        value = valueCount == .max ? nil : try reader.read(count: Int(valueCount))
    }

    package var sizeBytes: Int { ChangeRecord.headerSizeBytes + key.count + (value?.count ?? 0) }

    /// Writes `sizeBytes` bytes.
    package func write(to target: UnsafeMutableRawPointer) {
        let valueCount: UInt32 = value.map { UInt32($0.count) } ?? .max
        target.storeBytes(of: position.littleEndian, as: UInt64.self)
        target.storeBytes(of: version.littleEndian, toByteOffset: 8, as: UInt64.self)
        target.storeBytes(of: UInt32(key.count).littleEndian, toByteOffset: 16, as: UInt32.self)
        target.storeBytes(of: valueCount.littleEndian, toByteOffset: 20, as: UInt32.self)
        let body: UnsafeMutableRawPointer = target + ChangeRecord.headerSizeBytes
        if let start = key.baseAddress { body.copyMemory(from: start, byteCount: key.count) }
        if let value, let start = value.baseAddress {
            (body + key.count).copyMemory(from: start, byteCount: value.count)
        }
    }

    package func append(to bytes: inout [UInt8]) {
        let start: Int = bytes.count
        bytes.append(contentsOf: repeatElement(0, count: sizeBytes))
        bytes.withUnsafeMutableBytes { all in
            if let base = all.baseAddress { write(to: base + start) }
        }
    }
}
