import KraftMachines
import RaftCore

// One group's part in a range scan. `KeyScan` sends a `KeyPageRequest` to each group, the group's
// store returns a page, and the scan merges the pages.
//
// A page has keys in byte order, with their values. Its bytes are little-endian parts, each of
// which begins with one byte:
//
//     0     the range has no more keys
//     1     an item: version (8 bytes), key, value (blobs)
//     2     there was no room for this key (a blob) and those behind it
//     3     the group's keys are still being sorted: ask again

/// Requests a page.
package struct KeyPageRequest: BinaryCodable, Equatable {
    /// The first key that the page may contain.
    package var start: [UInt8]
    /// The first key after the range. Nil if there is no such limit.
    package var end: [UInt8]?
    package var limit: Int
    /// The limit on the total size of all keys and values.
    package var sizeLimitBytes: Int

    package init(start: [UInt8], end: [UInt8]?, limit: Int, sizeLimitBytes: Int) {
        (self.start, self.end, self.limit) = (start, end, limit)
        self.sizeLimitBytes = sizeLimitBytes
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(UInt32(clamping: limit))
        writer.write(UInt32(clamping: sizeLimitBytes))
        writer.writeBlob(start)
        writer.write(UInt8(end == nil ? 0 : 1))
        if let end { writer.writeBlob(end) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        limit = Int(try reader.read(UInt32.self))
        sizeLimitBytes = Int(try reader.read(UInt32.self))
        start = Array(try reader.readBlob())
        switch try reader.read(UInt8.self) {
        case 0: end = nil
        case 1: end = Array(try reader.readBlob())
        default: throw ByteReader.Malformed()
        }
    }
}

/// One decoded part of a page.
enum KeyPagePart {
    case end
    case item(KeyScan.Item)
    case next([UInt8])
    case sorting

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        switch try reader.read(UInt8.self) {
        case 0: self = .end
        case 1:
            let version = LogIndex(try reader.read())
            let key = Array(try reader.readBlob())
            self = .item(.init(key: key, value: Array(try reader.readBlob()), version: version))
        case 2: self = .next(Array(try reader.readBlob()))
        case 3: self = .sorting
        default: throw ByteReader.Malformed()
        }
    }
}

extension KeyValueStore {
    /// How many keys are sorted at a time, because other groups have to wait.
    static let sortLimit = 4_096

    /// Returns the bytes of a page. The first page makes the store sort its keys. The store then
    /// keeps them sorted as long as pages are read from time to time. This changes neither its
    /// content nor its digest.
    package mutating func page(_ request: KeyPageRequest) -> ByteWriter {
        var writer = ByteWriter()
        guard table.sortKeys(limit: KeyValueStore.sortLimit) else {
            writer.write(UInt8(3))
            return writer
        }
        var (count, size) = (0, 0)
        var hasMore = false
        request.start.withUnsafeBytes { start in
            table.readInOrder(from: start, at: clock) { record in
                if let end = request.end,
                    !end.withUnsafeBytes({ SortedKeys.isBefore(record.key, $0) })
                {
                    return false
                }
                (count, size) = (count + 1, size + record.bytes.count)
                guard count <= request.limit, size <= request.sizeLimitBytes else {
                    hasMore = true
                    writer.write(UInt8(2))
                    writer.writeBlob(record.key)
                    return false
                }
                writer.write(UInt8(1))
                writer.write(record.version.rawValue)
                writer.writeBlob(record.key)
                writer.writeBlob(record.value)
                return true
            }
        }
        if !hasMore { writer.write(UInt8(0)) }
        return writer
    }
}
