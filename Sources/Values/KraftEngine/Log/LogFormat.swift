import CKraftHash
import KraftRouting
import RaftCore

/// The bytes of the write-ahead log, as `docs/disk-format.md` describes them. All numbers are
/// little-endian; every checksum is 64-bit XXH3.
///
/// All groups of a node share one log. It consists of segment files. A segment holds batches, each
/// of which counts as a whole or not at all. A batch holds records, and a record of kind `entries`
/// holds a *run*: consecutive Raft entries of one group and one term. `SharedLog` writes these
/// structures, and `LogRecovery` reads them.
enum LogFormat {
    /// A segment starts with one block of header; batches start at multiples of a block.
    static let blockSize = 4_096
    static let segmentMagic: UInt64 = 0x474F_4C54_4641_524B  // "KRAFTLOG"
    static let batchMagic: UInt32 = 0x5441_424B  // "KBAT"
    static let batchHeaderSize = 64
    static let recordHeaderSize = 48
    /// Bytes of an entry before its payload: length and kind.
    static let entryHeaderSize = 5

    static func checksum(_ bytes: UnsafeRawBufferPointer, seed: UInt64) -> UInt64 {
        kraft_xxh3(bytes.baseAddress, bytes.count, seed)
    }

    static func roundUp(_ count: Int, to multiple: Int) -> Int {
        (count + multiple - 1) / multiple * multiple
    }

    /// The size of a record in a batch: header and payload, padded to 8 bytes.
    static func recordSize(payload: Int) -> Int { roundUp(recordHeaderSize + payload, to: 8) }
}

/// What an entry of a group's log carries.
enum EntryKind: UInt8 {
    /// The entry that a new leader appends to commit those before it.
    case noOp = 0
    /// A command for the state machine.
    case command = 1
    /// A command that was routed by key: 8 bytes for the epoch (version) of the group's key ranges
    /// that the sender assumed, then the command.
    case routedCommand = 2
    /// Changes which keys the group owns: see `RangeOrder`.
    case keyRange = 3
    /// The group's members from this entry on.
    case membership = 4
    /// A `SessionChange`: see `SessionEntry`.
    case session = 5
    /// A command of a session: see `SessionEntry`.
    case sessionCommand = 6
    /// A witness, which votes but stores no data, gets this in place of an entry. Empty.
    case withheld = 7
    /// Like `command` and `routedCommand`, with 8 bytes of timestamp before the rest. The first
    /// command of each run has one.
    case stampedCommand = 8
    case stampedRoutedCommand = 9
    /// Advances the state machine to a time: 8 bytes of timestamp.
    case advance = 10
    /// Entries of an old log, which `LogMigration` has given these kinds. They are like
    /// `noOp`, `command`, `routedCommand` and `sessionCommand`, except that a new leader renews no
    /// sessions, and that a command that can't be decoded is refused.
    case earlyNoOp = 11
    case earlyCommand = 12
    case earlyRoutedCommand = 13
    case earlySessionCommand = 14

    /// Whether this is a session entry. Its payload begins with a timestamp that the leader sets.
    @inline(__always)
    var isOfSession: Bool { self == .session || self == .sessionCommand }
}

/// What a record of the shared log carries.
enum RecordKind: UInt8 {
    case entries = 1
    case hardState = 2
    case groupCreated = 3
    case groupRemoved = 4
    /// The node has started: see `BootRecord`.
    case boot = 5
    /// The roster entry of a node: its address, or that it left.
    case roster = 6
    /// What this node knows about another node's data folder.
    case identity = 7
    /// A group's whole state except its newest entries: see `Checkpoint`.
    case checkpoint = 8
    /// Entries copied from an older segment. They don't overwrite anything.
    case rewritten = 9
    /// The log begins with the segment of this number (`index`); older ones are leftovers.
    case logStart = 10
    /// A copy of what the log records about the node itself: see `NodeLists`.
    case nodeLists = 11
}

/// A position in a node's whole log: segment number and offset in one ordered number.
struct LogPosition: Hashable, Comparable {
    let rawValue: UInt64

    init(rawValue: UInt64) { self.rawValue = rawValue }
    init(segment: UInt64, offset: Int) { rawValue = segment << 32 | UInt64(offset) }

    var segment: UInt64 { rawValue >> 32 }
    var offset: Int { Int(rawValue & 0xFFFF_FFFF) }

    static func < (a: LogPosition, b: LogPosition) -> Bool { a.rawValue < b.rawValue }
    static func + (a: LogPosition, bytes: Int) -> LogPosition {
        LogPosition(rawValue: a.rawValue + UInt64(bytes))
    }
    static func - (a: LogPosition, b: LogPosition) -> Int { Int(a.rawValue - b.rawValue) }
}

/// The first block of a segment file. It identifies the file's owner and this use of the file.
struct SegmentHeader: Hashable {
    var number: UInt64
    /// Random for each use of a segment file. It seeds all checksums inside, so that nothing
    /// written in an earlier use is ever trusted.
    var nonce: UInt64
    var sizeBytes: UInt64
    var node: NodeID
    /// Identifies the data folder. Drawn at random when the folder is created.
    var store: UInt64
    var clusterID: String
    /// Nothing in the segment has a later format. A program that can't read this format refuses the
    /// whole data folder.
    var format = FormatVersion.newest

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: LogFormat.blockSize)
        writer.write(LogFormat.segmentMagic)
        writer.write(UInt32(format.rawValue))
        writer.write(node.rawValue)
        writer.write(number)
        writer.write(nonce)
        writer.write(sizeBytes)
        writer.write(store)
        writer.writeString(clusterID)
        var bytes = writer.bytes
        let body = LogFormat.blockSize - 8
        bytes += [UInt8](repeating: 0, count: body - bytes.count)
        let checksum = bytes.withUnsafeBytes { LogFormat.checksum($0, seed: 0) }
        withUnsafeBytes(of: checksum.littleEndian) { bytes += $0 }
        return bytes
    }

    /// Nil for anything that `encoded` couldn't have written.
    static func decode(_ bytes: UnsafeRawBufferPointer) -> SegmentHeader? {
        guard var reader = reader(bytes) else { return nil }
        do {
            let format = FormatVersion(UInt16(clamping: try reader.read(UInt32.self)))
            guard format.isKnown else { return nil }
            let node = NodeID(try reader.read(UInt32.self))
            return SegmentHeader(
                number: try reader.read(), nonce: try reader.read(),
                sizeBytes: try reader.read(), node: node, store: try reader.read(),
                clusterID: try reader.readString(limit: 128), format: format)
        } catch { return nil }
    }

    /// The format in a valid header of any format.
    static func format(_ bytes: UnsafeRawBufferPointer) -> FormatVersion? {
        reader(bytes) == nil ? nil : claimedFormat(bytes)
    }

    /// The format that the first bytes name, whether or not the rest is valid.
    static func claimedFormat(_ bytes: UnsafeRawBufferPointer) -> FormatVersion? {
        var reader = ByteReader(bytes)
        guard (try? reader.read(UInt64.self)) == LogFormat.segmentMagic else { return nil }
        return (try? reader.read(UInt32.self)).map { FormatVersion(UInt16(clamping: $0)) }
    }

    /// Reads a valid header, starting after its magic number.
    private static func reader(_ bytes: UnsafeRawBufferPointer) -> ByteReader? {
        guard bytes.count >= LogFormat.blockSize else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: bytes[..<(LogFormat.blockSize - 8)])
        let checksum = bytes.loadUnaligned(fromByteOffset: body.count, as: UInt64.self)
        guard UInt64(littleEndian: checksum) == LogFormat.checksum(body, seed: 0) else {
            return nil
        }
        var reader = ByteReader(body)
        guard (try? reader.read(UInt64.self)) == LogFormat.segmentMagic else { return nil }
        return reader
    }
}

/// Starts each batch. A batch is one write to the log, or a part of one.
struct BatchHeader: Hashable {
    var recordCount: UInt32
    /// Header and records, without sector checksums and padding.
    var byteCount: UInt64
    /// Increases by one with each batch, across segments and restarts.
    var sequence: UInt64
    /// The sequence of the first batch that was written and synced together with this one. A batch
    /// of a later write proves that all earlier ones had been synced.
    var writeSequence: UInt64
    /// The newest segment prepared so far. If it is missing, records in it may be lost, too.
    var prepared: UInt64
    /// Identifies the start of the node after which the batch was written.
    var bootEpoch: NodeLists.BootEpoch

    func encode(to target: UnsafeMutableRawPointer, nonce: UInt64, offset: Int) {
        target.storeBytes(of: LogFormat.batchMagic.littleEndian, toByteOffset: 8, as: UInt32.self)
        target.storeBytes(of: recordCount.littleEndian, toByteOffset: 12, as: UInt32.self)
        target.storeBytes(of: byteCount.littleEndian, toByteOffset: 16, as: UInt64.self)
        target.storeBytes(of: sequence.littleEndian, toByteOffset: 24, as: UInt64.self)
        target.storeBytes(of: writeSequence.littleEndian, toByteOffset: 32, as: UInt64.self)
        target.storeBytes(of: prepared.littleEndian, toByteOffset: 40, as: UInt64.self)
        target.storeBytes(of: bootEpoch.number.littleEndian, toByteOffset: 48, as: UInt64.self)
        target.storeBytes(of: bootEpoch.boot.littleEndian, toByteOffset: 56, as: UInt64.self)
        let body = UnsafeRawBufferPointer(
            start: target + 8, count: LogFormat.batchHeaderSize - 8)
        let checksum = LogFormat.checksum(body, seed: nonce ^ UInt64(offset))
        target.storeBytes(of: checksum.littleEndian, as: UInt64.self)
    }

    /// Nil unless a batch that was written in this use of the segment starts here.
    static func decode(
        _ segment: UnsafeRawBufferPointer, at offset: Int, nonce: UInt64
    ) -> BatchHeader? {
        guard offset >= 0, segment.count - offset >= LogFormat.batchHeaderSize else { return nil }
        let bytes = UnsafeRawBufferPointer(
            rebasing: segment[offset..<(offset + LogFormat.batchHeaderSize)])
        func load<T: FixedWidthInteger>(_ at: Int, as: T.Type) -> T {
            T(littleEndian: bytes.loadUnaligned(fromByteOffset: at, as: T.self))
        }
        guard load(8, as: UInt32.self) == LogFormat.batchMagic else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: bytes[8...])
        guard
            load(0, as: UInt64.self)
                == LogFormat.checksum(body, seed: nonce ^ UInt64(offset))
        else { return nil }
        let header = BatchHeader(
            recordCount: load(12, as: UInt32.self), byteCount: load(16, as: UInt64.self),
            sequence: load(24, as: UInt64.self), writeSequence: load(32, as: UInt64.self),
            prepared: load(40, as: UInt64.self),
            bootEpoch: .init(number: load(48, as: UInt64.self), boot: load(56, as: UInt64.self)))
        guard header.byteCount >= UInt64(LogFormat.batchHeaderSize),
            header.byteCount <= UInt64(segment.count - offset),
            header.sequence > 0, header.sequence < ByteReader.numberLimit,
            header.bootEpoch.number < ByteReader.numberLimit
        else { return nil }
        return header
    }

    /// A record, and where it begins in its segment.
    typealias Record = (header: RecordHeader, payload: UnsafeRawBufferPointer, offset: Int)

    /// The records of the batch at `offset`. Nil unless all are valid, because a batch counts
    /// either as a whole or not at all.
    func records(in segment: UnsafeRawBufferPointer, at offset: Int, nonce: UInt64) -> [Record]? {
        var records: [Record] = []
        return readRecords(in: segment, at: offset, nonce: nonce, into: &records) ? records : nil
    }

    /// Like `records`, into an array that is used again. Returns whether all are valid.
    func readRecords(
        in segment: UnsafeRawBufferPointer, at offset: Int, nonce: UInt64,
        into records: inout [Record]
    ) -> Bool {
        records.removeAll(keepingCapacity: true)
        guard SectorSums.paddedCount(for: Int(byteCount)) <= segment.count - offset else {
            return false
        }
        let whole = UnsafeRawBufferPointer(rebasing: segment[..<(offset + Int(byteCount))])
        var recordOffset = offset + LogFormat.batchHeaderSize
        for _ in 0..<recordCount {
            guard
                let record = RecordHeader.decode(
                    whole, at: recordOffset, nonce: nonce, offset: recordOffset)
            else { return false }
            records.append((record.header, record.payload, recordOffset))
            recordOffset += LogFormat.recordSize(payload: record.header.payloadCount)
        }
        return recordOffset == whole.count
    }
}

/// Starts each record of a batch.
struct RecordHeader: Hashable {
    var kind: RecordKind
    var payloadCount: Int
    var group: GroupID
    /// For entries, the first index. For a checkpoint, the last compacted index. For `logStart`,
    /// the number of the first segment, with the sequence of its first batch in `term`. For
    /// `hardState`, zero, or the commit index if the record was written only for that.
    var index: LogIndex
    var term: Term
    /// For entries, how many. For `hardState`, the vote. For `identity`, the node it describes.
    /// For a checkpoint, how many entries after `index` are known to be committed.
    var count: Int

    /// Whether other nodes may come to rely on the record.
    @inline(__always)
    var isPromise: Bool { group.rawValue != 0 && (kind != .hardState || index == .zero) }

    /// Writes the header before a payload that is already in place, and checksums both.
    func encode(to target: UnsafeMutableRawPointer, nonce: UInt64, offset: Int) {
        target.storeBytes(
            of: UInt32(payloadCount).littleEndian, toByteOffset: 8, as: UInt32.self)
        target.storeBytes(of: UInt32(kind.rawValue), toByteOffset: 12, as: UInt32.self)
        target.storeBytes(of: group.rawValue.littleEndian, toByteOffset: 16, as: UInt64.self)
        target.storeBytes(of: index.rawValue.littleEndian, toByteOffset: 24, as: UInt64.self)
        target.storeBytes(of: term.rawValue.littleEndian, toByteOffset: 32, as: UInt64.self)
        target.storeBytes(of: UInt64(count).littleEndian, toByteOffset: 40, as: UInt64.self)
        let body = UnsafeRawBufferPointer(
            start: target + 8, count: LogFormat.recordHeaderSize - 8 + payloadCount)
        let checksum = LogFormat.checksum(body, seed: nonce ^ UInt64(offset))
        target.storeBytes(of: checksum.littleEndian, as: UInt64.self)
    }

    /// The record at `start` in `bytes`, which start at `offset` in the segment. Nil if the record
    /// is incomplete, or belongs to another position or an earlier use of the segment.
    static func decode(
        _ bytes: UnsafeRawBufferPointer, at start: Int, nonce: UInt64, offset: Int
    ) -> (header: RecordHeader, payload: UnsafeRawBufferPointer)? {
        guard start >= 0, bytes.count - start >= LogFormat.recordHeaderSize else { return nil }
        func load<T: FixedWidthInteger>(_ at: Int, as: T.Type) -> T {
            T(littleEndian: bytes.loadUnaligned(fromByteOffset: start + at, as: T.self))
        }
        let payloadCount = Int(load(8, as: UInt32.self))
        let end = start + LogFormat.recordHeaderSize + payloadCount
        guard end <= bytes.count else { return nil }
        let body = UnsafeRawBufferPointer(rebasing: bytes[(start + 8)..<end])
        guard
            load(0, as: UInt64.self)
                == LogFormat.checksum(body, seed: nonce ^ UInt64(offset)),
            let kind = RecordKind(rawValue: bytes[start + 12])
        else { return nil }
        let count = load(40, as: UInt64.self)
        // An entry takes more than one byte. A hard state stores its vote here.
        let isRun = kind == .entries || kind == .rewritten
        let limit = isRun ? UInt64(payloadCount) : UInt64(UInt32.max)
        guard count <= limit else { return nil }
        let header = RecordHeader(
            kind: kind, payloadCount: payloadCount,
            group: GroupID(load(16, as: UInt64.self)), index: LogIndex(load(24, as: UInt64.self)),
            term: Term(load(32, as: UInt64.self)), count: Int(count))
        let payload = UnsafeRawBufferPointer(
            rebasing: bytes[(start + LogFormat.recordHeaderSize)..<end])
        return (header, payload)
    }
}

/// Entries as encoded in records, messages and the cache. Each has 4 bytes of payload length, 1
/// byte of kind, and the payload.
enum EntryRun {
    @inline(__always)
    static func payloadCount(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int {
        Int(UInt32(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt32.self)))
    }

    /// Whether `bytes` are exactly `count` entries of known kinds. All external data is checked
    /// here once and not again later.
    static func isWellFormed(_ bytes: UnsafeRawBufferPointer, count: Int) -> Bool {
        check(bytes, count: count) != nil
    }

    /// Nil unless `bytes` are exactly `count` well-formed entries. Otherwise the memberships among
    /// them, with the offsets of their entries.
    static func check(
        _ bytes: UnsafeRawBufferPointer, count: Int
    ) -> [(offset: Int, membership: Membership)]? {
        var memberships: [(offset: Int, membership: Membership)] = []
        var offset = 0
        for number in 0..<count {
            guard bytes.count - offset >= LogFormat.entryHeaderSize else { return nil }
            let size = payloadCount(bytes, at: offset)
            guard let kind = EntryKind(rawValue: bytes[offset + 4]) else { return nil }
            offset += LogFormat.entryHeaderSize
            guard bytes.count - offset >= size else { return nil }
            switch kind {
            case .command, .noOp, .withheld, .earlyCommand, .earlyNoOp: break
            case .routedCommand, .earlyRoutedCommand:
                if size < 8 { return nil }
            case .stampedCommand, .stampedRoutedCommand, .advance:
                let least = kind == .stampedRoutedCommand ? EntryStamp.size + 8 : EntryStamp.size
                guard size >= least, kind != .advance || size == least || size == 2 * least else {
                    return nil
                }
                let payload = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + size)])
                guard EntryStamp.read(payload).milliseconds < ByteReader.numberLimit else {
                    return nil
                }
            case .keyRange:
                let payload = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + size)])
                if RangeOrder.decode(payload) == nil { return nil }
            case .membership:
                let payload = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + size)])
                guard let membership = try? Membership.decode(payload) else { return nil }
                memberships.append((number, membership))
            case .session, .sessionCommand, .earlySessionCommand:
                let payload = UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + size)])
                guard SessionEntry.isSound(kind == .session ? kind : .sessionCommand, payload)
                else { return nil }
            }
            offset += size
        }
        return offset == bytes.count ? memberships : nil
    }

    /// The client's command in the entry at `offset`; nil if the entry doesn't contain one.
    static func command(
        _ bytes: UnsafeRawBufferPointer, at offset: Int
    ) -> UnsafeRawBufferPointer? {
        let start = offset + LogFormat.entryHeaderSize
        let end = start + payloadCount(bytes, at: offset)
        let payload = UnsafeRawBufferPointer(rebasing: bytes[start..<end])
        return switch EntryKind(rawValue: bytes[offset + 4]) {
        case .command, .earlyCommand: payload
        case .stampedCommand: EntryStamp.rest(payload)
        case .routedCommand, .earlyRoutedCommand: UnsafeRawBufferPointer(rebasing: payload[8...])
        case .stampedRoutedCommand:
            UnsafeRawBufferPointer(rebasing: payload[(EntryStamp.size + 8)...])
        case .sessionCommand, .earlySessionCommand: SessionEntry.command(payload)?.bytes
        default: nil
        }
    }

    /// How many bytes the first `count` entries take.
    static func size(_ bytes: UnsafeRawBufferPointer, count: Int) -> Int {
        var offset = 0
        for _ in 0..<count {
            offset += LogFormat.entryHeaderSize + payloadCount(bytes, at: offset)
        }
        return offset
    }

    /// The entries as sent to a witness: without their data, except memberships.
    static func withheld(_ bytes: UnsafeRawBufferPointer, count: Int) -> [UInt8] {
        var writer = ByteWriter(capacity: count * LogFormat.entryHeaderSize)
        var offset = 0
        for _ in 0..<count {
            let size = LogFormat.entryHeaderSize + payloadCount(bytes, at: offset)
            let kind = EntryKind(rawValue: bytes[offset + 4])
            if kind == .membership || kind == .noOp || kind == .earlyNoOp {
                writer.write(raw: UnsafeRawBufferPointer(rebasing: bytes[offset..<(offset + size)]))
            } else {
                writer.write(UInt32(0))
                writer.write(EntryKind.withheld.rawValue)
            }
            offset += size
        }
        return writer.bytes
    }

    /// How many of `most` entries fit into `limit` bytes, and their size. Always at least one.
    static func fitting(
        _ bytes: UnsafeRawBufferPointer, most: Int, limit: Int
    ) -> (count: Int, size: Int) {
        var offset = 0
        var count = 0
        while count < most {
            let next = offset + LogFormat.entryHeaderSize + payloadCount(bytes, at: offset)
            if count > 0, next > limit { break }
            offset = next
            count += 1
        }
        return (count, offset)
    }
}
