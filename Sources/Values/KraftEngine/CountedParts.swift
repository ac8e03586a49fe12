import KraftRouting
import RaftCore

/// Runs the wire codec without an engine, so that `kraft-guard`, the check for performance
/// regressions, can measure the codec alone.
package struct CountedCodec: ~Copyable {
    private let format: any WireFormat = StandardWireFormat()
    private let block = Block(capacity: 32 << 10)
    private let entries: CountedEntries
    private var index = LogIndex.zero

    package init(entries count: Int, payload: Int) {
        entries = CountedEntries(count: count, payload: payload)
    }

    /// Encodes, seals, checks and decodes one frame with one append. Returns the number of entries
    /// received.
    package mutating func roundTrip() -> Int {
        block.count = 0
        var writer = FrameWriter(
            headerSize: format.headerSize, block: block, binding: .opening)
        let append = Message.append(
            .init(
                term: Term(7), previous: .init(index: index, term: Term(7)), entriesTerm: Term(7),
                count: entries.count, commit: index))
        index = index + entries.count
        let envelope = RaftEnvelope(group: GroupID(42))
        let size = WireMessage.size(append, envelope)
        let target = writer.reserve(size + entries.bytes.count, format: format)
        WireMessage.write(append, envelope, entriesCount: entries.bytes.count, to: target)
        entries.copy(to: target + size)
        writer.seal(.messages, format: format)

        var reader = FrameReader()
        var received = 0
        try? reader.receive(writer.block.bytes, format: format) { _, body in
            var fields = ByteReader(body)
            if case .raft(_, .append(let append), _) = try? WireMessage.read(from: &fields) {
                received += append.count
            }
            return true
        }
        return received
    }
}

/// Runs the shared write-ahead log without an engine, so that `kraft-guard` can measure it alone.
/// Writes are reported as complete without being executed.
package struct CountedLog: ~Copyable {
    private var log: SharedLog
    private let entries: CountedEntries
    private var index = LogIndex(1)

    /// - Parameter count: The number of entries that each `append` adds.
    /// - Parameter payload: The size of each entry's command in bytes.
    /// - Parameter directory: Must be empty.
    package init(
        entries count: Int, payload: Int, directory: inout some LogDirectory
    ) throws(KraftError) {
        entries = CountedEntries(count: count, payload: payload)
        var limits = EngineConfiguration.LogLimits()
        limits.segmentSizeBytes = 1 << 20
        limits.cacheSizeBytes = 256 << 10
        let recovered = try LogRecovery.recover(
            &directory, node: 1, clusterID: "counted", limits: limits, seed: 1)
        log = SharedLog(
            recovered: recovered, node: 1, clusterID: "counted",
            bootEpoch: .init(number: 1, boot: 1),
            limits: limits, seed: 2)
    }

    /// Appends one record of entries.
    package mutating func append() {
        let header = RecordHeader(
            kind: .entries, payloadCount: entries.bytes.count, group: GroupID(42), index: index,
            term: Term(7), count: entries.count)
        index = index + entries.count
        let entries = entries
        _ = log.append(header) { entries.copy(to: $0) }
    }

    /// Writes everything appended so far and completes the write at once. Returns its size.
    package mutating func write() -> Int {
        while let preparation = log.takePreparation() { log.segmentPrepared(preparation.number) }
        var byteCount = 0
        while let write = log.takeWrite() {
            byteCount += write.byteCount
            _ = log.written(write.id)
        }
        log.trim()
        return byteCount
    }
}

/// A run of entries as encoded in frames and in the log.
private struct CountedEntries {
    let count: Int
    let bytes: [UInt8]

    init(count: Int, payload: Int) {
        var writer = ByteWriter()
        for _ in 0..<count {
            writer.write(UInt32(payload))
            writer.write(EntryKind.command.rawValue)
            writer.write(raw: [UInt8](repeating: 0x5A, count: payload))
        }
        self.count = count
        bytes = writer.bytes
    }

    func copy(to target: UnsafeMutableRawPointer) {
        bytes.withUnsafeBytes { source in
            if let start = source.baseAddress {
                target.copyMemory(from: start, byteCount: source.count)
            }
        }
    }
}
