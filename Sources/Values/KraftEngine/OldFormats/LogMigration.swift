import RaftCore

/// Converts the files (segments) of a log that an old release wrote in format 2, when the log is
/// opened.
///
/// Entries of format 2 have the same layout as current ones, but were applied by other rules: see
/// `EntryKind.earlyNoOp`. They must be applied by those rules for ever, on any replica that they
/// are sent to. So the conversion gives each entry an "early" kind. No size or position changes,
/// and broken batches of records stay as they are, so recovery finds the same incomplete last write
/// or damage as before.
///
/// Each file is replaced as a whole. After a crash, some segments are converted and the others are
/// unchanged, and the next start continues.
enum LogMigration {
    /// Loads a segment, and converts it in memory if it has format 2. Throws the directory's
    /// errors, and `storage` for a format that can't be read.
    static func load(
        _ number: UInt64, from directory: inout some LogDirectory,
        newest: FormatVersion = .newest
    ) throws(KraftError) -> (block: Block, isConverted: Bool) {
        let block = try directory.load(segment: number)
        try SegmentHeader.format(block.bytes)?.checkReadable(by: newest)
        guard let header = SegmentHeader.decode(block.bytes), header.format == .early else {
            return (block, false)
        }
        convert(block, header)
        return (block, true)
    }

    /// Replaces the files of these segments by converted ones. Needs disk space for one segment.
    static func store(
        _ numbers: [UInt64], in directory: inout some LogDirectory
    ) throws(KraftError) {
        for number in numbers {
            let (block, _) = try load(number, from: &directory)
            do throws(KraftError) {
                try directory.prepare(
                    SegmentPreparation(
                        number: number, sizeBytes: block.count, header: Array(block.bytes)))
            } catch {
                throw KraftError(
                    .storage,
                    "log segment \(number) can't be converted from format \(FormatVersion.early): "
                        + "\(error.message). Nothing is lost; the next start continues here")
            }
        }
    }

    private static func convert(_ block: Block, _ header: SegmentHeader) {
        var header = header
        header.format = .converted
        UnsafeMutableRawBufferPointer(start: block.base, count: LogFormat.blockSize)
            .copyBytes(from: header.encoded())
        var offset = LogFormat.blockSize
        while offset < block.count {
            offset += convertBatch(block, at: offset, nonce: header.nonce) ?? LogFormat.blockSize
        }
    }

    /// Returns the batch's size; nil unless a whole one begins here.
    private static func convertBatch(_ block: Block, at offset: Int, nonce: UInt64) -> Int? {
        guard let batch = BatchHeader.decode(block.bytes, at: offset, nonce: nonce),
            let records = batch.records(in: block.bytes, at: offset, nonce: nonce)
        else { return nil }
        for (header, payload, recordOffset) in records {
            let payload = UnsafeMutableRawBufferPointer(mutating: payload)
            switch header.kind {
            case .entries, .rewritten: convertRun(payload, count: header.count)
            case .nodeLists where !payload.isEmpty: payload[0] |= NodeLists.earlyFlag
            default: continue
            }
            header.encode(to: block.base + recordOffset, nonce: nonce, offset: recordOffset)
        }
        let byteCount = Int(batch.byteCount)
        SectorSums.seal(block.base + offset, byteCount: byteCount, nonce: nonce, offset: offset)
        return SectorSums.paddedCount(for: byteCount)
    }

    private static func convertRun(_ run: UnsafeMutableRawBufferPointer, count: Int) {
        let bytes = UnsafeRawBufferPointer(run)
        // Recovery reports a run that is malformed.
        guard EntryRun.isWellFormed(bytes, count: count) else { return }
        // An entry is a 4-byte length, a byte for its kind, and the payload.
        var offset = 0
        for _ in 0..<count {
            if let kind = EntryKind(rawValue: run[offset + 4])?.early {
                run[offset + 4] = kind.rawValue
            }
            offset += LogFormat.entryHeaderSize + EntryRun.payloadCount(bytes, at: offset)
        }
    }
}

extension EntryKind {
    /// The kind that an entry of format 2 gets. Nil if its rules are the same in all formats.
    fileprivate var early: EntryKind? {
        switch self {
        case .noOp: .earlyNoOp
        case .command: .earlyCommand
        case .routedCommand: .earlyRoutedCommand
        case .sessionCommand: .earlySessionCommand
        default: nil
        }
    }
}

extension FormatVersion {
    /// The node and cluster that a segment's header names; nil unless it is a valid header of
    /// format 2.
    package static func earlyOwner(of header: [UInt8]) -> LogReport.Owner? {
        guard let header = header.withUnsafeBytes(SegmentHeader.decode), header.format == .early
        else { return nil }
        return LogReport.Owner(node: header.node, clusterID: header.clusterID)
    }
}

extension Engine {
    /// Collects an "early" command, which comes from a log of format 2. All
    /// entries of a run have the same term, so either all of its commands are early or none.
    @inline(never)
    mutating func collectEarly(
        _ slot: GroupSlot, _ index: LogIndex, _ kind: EntryKind?, _ bytes: UnsafeRawBufferPointer
    ) {
        applyScratch.isEarly = true
        switch kind {
        case .earlyRoutedCommand: collectRouted(slot, index, bytes)
        case .earlySessionCommand: collectInSession(slot, index, bytes)
        default: collect(slot, index, bytes)
        }
    }
}

extension StateMachine {
    /// Executes commands of format 2. By that format's rules, a command that can't be decoded is
    /// refused and doesn't halt the replica.
    mutating func apply(early batch: CommittedBatch, replies: inout ReplyBuffer) {
        while replies.count < batch.count {
            apply(batch.from(replies.count), replies: &replies)
            guard replies.isStopped else { return }
            replies.isStopped = false
            replies.refuse()
        }
    }
}
