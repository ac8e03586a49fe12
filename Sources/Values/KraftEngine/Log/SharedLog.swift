import KraftRouting
import RaftCore

/// The in-memory part of the write-ahead log that all groups of a node share, so that one sync
/// serves many groups. It does no IO, but returns orders that the engine passes to its driver.
///
/// `append` collects records in numbered batches. `takeWrite` turns the collected batches into one
/// aligned write with one sync, and `written` reports its end. While a write is in flight, the next
/// batches are collected. A batch is durable only when `completed` has reached its sequence.
///
/// On disk the log is a series of numbered segment files. Each is prepared (created at its full
/// size) in advance, and freed once nothing in it is needed. Recent bytes stay cached in `blocks`,
/// and older entries are read through `readBack`.
struct SharedLog {
    /// Log bytes that are in memory. `block` holds the log from `start` on.
    struct CachedBlock {
        var start: LogPosition
        var block: Block
    }

    private struct Batch {
        var sequence: UInt64
        var block: Block
        /// Where the batch starts in its block.
        var blockOffset: Int
        var position: LogPosition
        var recordCount: UInt32 = 0
        /// Header and records, unpadded.
        var byteCount = LogFormat.batchHeaderSize
        var paddedCount: Int { SectorSums.paddedCount(for: byteCount) }
    }

    private struct Write {
        var id: LogWrite.ID
        var lastSequence: UInt64
        var start: LogPosition
        var end: LogPosition
        /// Bytes of the records, without batch headers and padding.
        var recordBytes: Int
        /// Kept so that the write can be repeated if there was no space for it.
        var order: LogWrite
        var isToRepeat = false
    }

    private let identity: (node: NodeID, clusterID: String, store: UInt64)
    private let bootEpoch: NodeLists.BootEpoch
    private let limits: EngineConfiguration.LogLimits
    let blockSizeBytes: Int

    /// The nonces (random checksum seeds) of the segments from `firstSegment` on, including
    /// segments that aren't prepared yet.
    private var nonces: [UInt64]
    /// Sizes of the same segments. Some may have been created with another configuration.
    private var sizes: [Int]
    /// Sequence of the first batch in each of these segments; 0 if it has none.
    private var firstSequences: [UInt64]
    private(set) var firstSegment: UInt64
    private var preparedUpTo: UInt64
    /// The segments that exist, and that a restart would read.
    var neededSegments: Range<UInt64> { firstSegment..<preparedUpTo + 1 }
    /// The last segment that the driver was asked to prepare: `preparedUpTo` or the one after it.
    private var askedUpTo: UInt64
    /// The segment that was requested last reuses the file of a freed one.
    private(set) var isLastRecycled = false
    /// The newest format that a prepared segment is marked with.
    private(set) var folderFormat: FormatVersion
    /// The formats of the segment that was requested last, and of further ones.
    private var askedFormat: FormatVersion
    private var wantedFormat: FormatVersion
    private var dice: Dice

    private var blocks: [CachedBlock] = []
    private var cachedBytes = 0
    private var spare: [Block] = []
    private static let spareLimit = 8
    /// Where the next batch starts.
    private var end: LogPosition
    private var open: Batch?
    private var closed: [Batch] = []
    private var underWay: Write?
    private var nextWriteID: LogWrite.ID = 1
    private(set) var nextSequence: UInt64
    /// All batches up to this one are durable.
    private(set) var completed: UInt64
    /// The last batch since the node started that holds a record for which `isPromise` is true.
    private var lastOfGroups: UInt64 = 0
    /// The batches up to this one hold every vote and acknowledgement that the node has given since
    /// it started. Peers are told this number and log it, to detect a restart on an old copy of the
    /// folder. Records about the node itself don't raise it, or nodes would log each other's
    /// numbers forever. Markers are the exception: see `Engine.writeMarker`.
    private(set) var promised: UInt64 = 0
    /// Where the last durable batch ends.
    private var durableEnd: LogPosition

    private(set) var readBack: LogReadBack
    /// Freed segments: files to reuse for new segments, and files to remove.
    private var recyclable: [UInt64] = []
    private var removable: [UInt64] = []
    private static let recyclableLimit = 2

    init(
        recovered: RecoveredLog, node: NodeID, clusterID: String, bootEpoch: NodeLists.BootEpoch,
        limits: EngineConfiguration.LogLimits, seed: UInt64
    ) {
        identity = (node, clusterID, recovered.store)
        self.bootEpoch = bootEpoch
        self.limits = limits
        blockSizeBytes = min(1 << 20, LogFormat.roundUp(limits.segmentSizeBytes / 8, to: 4_096))
        nonces = recovered.nonces
        sizes = recovered.sizes
        firstSequences = recovered.firstSequences
        firstSegment = recovered.firstSegment
        preparedUpTo = recovered.firstSegment + UInt64(recovered.nonces.count) - 1
        askedUpTo = preparedUpTo
        (folderFormat, askedFormat) = (recovered.format, recovered.format)
        wantedFormat = max(recovered.format, recovered.lists.format)
        dice = Dice(seed: seed)
        end = recovered.end
        durableEnd = recovered.end
        nextSequence = recovered.nextSequence
        completed = recovered.nextSequence - 1
        readBack = LogReadBack()
        removable = recovered.leftovers
        blocks = recovered.blocks
        cachedBytes = blocks.reduce(0) { $0 + $1.block.capacity }
    }

    // MARK: Writing

    /// The batch that the next record goes into. What depends on the record waits for this batch.
    var collecting: UInt64 { open?.sequence ?? nextSequence }
    var isWriteUnderWay: Bool { underWay != nil }
    /// Bytes that aren't durable yet.
    private(set) var waitingBytes = 0
    /// Bytes of all records since the node started.
    private(set) var appendedBytes: UInt64 = 0

    /// Adds a record whose payload `fill` writes. Returns the record's position and its batch.
    mutating func append(
        _ header: RecordHeader, _ fill: (UnsafeMutableRawPointer) -> Void
    ) -> (position: LogPosition, batch: UInt64) {
        let size = LogFormat.recordSize(payload: header.payloadCount)
        openBatch(for: size)
        guard var batch = open else { preconditionFailure("no batch is open") }
        open = nil
        let blockOffset = batch.blockOffset + batch.byteCount
        let target = batch.block.base + blockOffset
        let position = batch.position + batch.byteCount
        fill(target + LogFormat.recordHeaderSize)
        header.encode(to: target, nonce: nonce(of: position.segment), offset: position.offset)
        let unpadded = LogFormat.recordHeaderSize + header.payloadCount
        (target + unpadded).initializeMemory(as: UInt8.self, repeating: 0, count: size - unpadded)
        batch.byteCount += size
        waitingBytes += size
        appendedBytes += UInt64(size)
        batch.recordCount += 1
        batch.block.count = batch.blockOffset + batch.byteCount
        let sequence = batch.sequence
        if header.isPromise { lastOfGroups = sequence }
        open = batch
        return (position, sequence)
    }

    /// Lets `promised` rise to the newest batch, although that may hold no promise.
    mutating func promise(_ batch: UInt64) { lastOfGroups = batch }

    /// Reserves room for the next records in one batch, so that either all of them count or none.
    /// `byteCount` is their size with headers and padding.
    mutating func gather(_ byteCount: Int) { openBatch(for: byteCount) }

    /// Ensures that the open batch has room for `size` more bytes.
    private mutating func openBatch(for size: Int) {
        if let batch = open {
            let used = batch.byteCount + size
            let padded = SectorSums.paddedCount(for: used)
            let fitsBlock = batch.blockOffset + padded <= batch.block.capacity
            let fitsSegment =
                batch.position.offset + padded <= self.size(of: batch.position.segment)
            if fitsBlock, fitsSegment { return }
            closeBatch()
        }
        let need = SectorSums.paddedCount(for: LogFormat.batchHeaderSize + size)
        precondition(
            LogFormat.blockSize + need <= limits.segmentSizeBytes,
            "a record is larger than a segment")
        var isFresh = blocks.isEmpty
        while end.offset + need > self.size(of: end.segment) {
            end = LogPosition(segment: end.segment + 1, offset: LogFormat.blockSize)
            chooseNonce(of: end.segment)
            isFresh = true
        }
        if let last = blocks.last {
            // Blocks of recovered segments are read-only.
            let isRecovered = last.start.offset < LogFormat.blockSize
            isFresh = isFresh || isRecovered || last.block.capacity - last.block.count < need
        }
        if isFresh {
            let block = takeBlock(need)
            blocks.append(CachedBlock(start: end, block: block))
            cachedBytes += block.capacity
        }
        let current = blocks[blocks.count - 1]
        let blockOffset = current.block.count
        precondition(current.start + blockOffset == end, "blocks and log are inconsistent")
        let segment = Int(end.segment - firstSegment)
        if firstSequences[segment] == 0 { firstSequences[segment] = nextSequence }
        current.block.count = blockOffset + LogFormat.batchHeaderSize
        open = Batch(
            sequence: nextSequence, block: current.block, blockOffset: blockOffset, position: end)
        nextSequence += 1
    }

    /// Reuses old blocks, because fresh memory costs a page fault for every 4 KiB.
    private mutating func takeBlock(_ need: Int) -> Block {
        if need <= blockSizeBytes, let spare = spare.popLast() {
            spare.count = 0
            return spare
        }
        return Block(capacity: max(blockSizeBytes, need))
    }

    private mutating func closeBatch() {
        guard let batch = open else { return }
        open = nil
        batch.block.count = batch.blockOffset + batch.paddedCount
        end = batch.position + batch.paddedCount
        closed.append(batch)
    }

    /// The next write, if none is in flight and there is something to write to a segment that has
    /// been prepared.
    mutating func takeWrite() -> LogWrite? {
        if let write = underWay {
            guard write.isToRepeat else { return nil }
            underWay?.isToRepeat = false
            return write.order
        }
        guard let start = closed.first?.position ?? open?.position, start.segment <= preparedUpTo
        else { return nil }
        // Closing pads a batch, so one that must wait stays open. Otherwise each write could add as
        // much to the queue as it takes from it, and votes would come too late for their elections.
        if let last = open, last.position.segment == start.segment {
            let queuedBytes = last.position.offset + last.paddedCount - start.offset
            if closed.isEmpty || queuedBytes <= limits.batchSizeBytes { closeBatch() }
        }
        let first = closed[0]
        var pieces: [LogWrite.Piece] = []
        var byteCount = 0
        var recordBytes = 0
        var taken = 0
        for batch in closed {
            let isNext = batch.position == first.position + byteCount
            guard isNext, byteCount + batch.paddedCount <= limits.batchSizeBytes || taken == 0
            else { break }
            seal(batch, writeSequence: first.sequence)
            let range = batch.blockOffset..<(batch.blockOffset + batch.paddedCount)
            if let last = pieces.last, last.block === batch.block {
                pieces[pieces.count - 1].range = last.range.lowerBound..<range.upperBound
            } else {
                pieces.append(.init(block: batch.block, range: range))
            }
            byteCount += batch.paddedCount
            recordBytes += batch.byteCount - LogFormat.batchHeaderSize
            taken += 1
        }
        let order = LogWrite(
            id: nextWriteID, segment: first.position.segment, offset: first.position.offset,
            pieces: pieces)
        nextWriteID += 1
        underWay = Write(
            id: order.id, lastSequence: closed[taken - 1].sequence, start: first.position,
            end: first.position + byteCount, recordBytes: recordBytes, order: order)
        closed.removeFirst(taken)
        return order
    }

    /// Makes `takeWrite` return a write again that found no space. This is safe because nothing was
    /// synced, so nobody relies on the write yet. False if the write isn't in flight.
    mutating func repeatWrite(_ id: LogWrite.ID) -> Bool {
        guard let write = underWay, write.id == id, !write.isToRepeat else { return false }
        underWay?.isToRepeat = true
        return true
    }

    private func seal(_ batch: Batch, writeSequence: UInt64) {
        let header = BatchHeader(
            recordCount: batch.recordCount, byteCount: UInt64(batch.byteCount),
            sequence: batch.sequence, writeSequence: writeSequence, prepared: preparedUpTo,
            bootEpoch: bootEpoch)
        let base = batch.block.base + batch.blockOffset
        let nonce = nonce(of: batch.position.segment)
        header.encode(to: base, nonce: nonce, offset: batch.position.offset)
        SectorSums.seal(
            base, byteCount: batch.byteCount, nonce: nonce, offset: batch.position.offset)
    }

    /// A write and its sync succeeded. False if the write isn't in flight.
    mutating func written(_ id: LogWrite.ID) -> Bool {
        guard let write = underWay, write.id == id else { return false }
        underWay = nil
        completed = write.lastSequence
        promised = min(completed, lastOfGroups)
        durableEnd = write.end
        waitingBytes -= write.recordBytes
        return true
    }

    // MARK: Segments

    private func nonce(of segment: UInt64) -> UInt64 { nonces[Int(segment - firstSegment)] }
    private func size(of segment: UInt64) -> Int { sizes[Int(segment - firstSegment)] }

    /// Chosen before the segment is prepared, so that records for it can already be sealed.
    private mutating func chooseNonce(of segment: UInt64) {
        while nonces.count <= Int(segment - firstSegment) {
            nonces.append(dice.next())
            sizes.append(limits.segmentSizeBytes)
            firstSequences.append(0)
        }
    }

    /// The next segment to prepare. One segment is always kept ready after the one being filled.
    ///
    /// - `isGrowing`: probes whether the disk has space again. The segment reuses no file, and is
    ///   prepared even if the next one is ready.
    /// - `mayMark`: allows an extra segment that records the format which `mark` has set.
    mutating func takePreparation(
        isGrowing: Bool = false, mayMark: Bool = false
    ) -> SegmentPreparation? {
        // One at a time, so that a crash can't leave a gap.
        guard askedUpTo == preparedUpTo else { return nil }
        let isAhead = isSegmentAhead
        let isMarking = mayMark && folderFormat < wantedFormat
        guard !isAhead || isMarking || isGrowing && !hasSpareSegment else {
            return nil
        }
        askedUpTo += 1
        askedFormat = wantedFormat
        chooseNonce(of: askedUpTo)
        var preparation = SegmentPreparation.make(
            number: askedUpTo, nonce: nonce(of: askedUpTo), sizeBytes: limits.segmentSizeBytes,
            node: identity.node, store: identity.store, clusterID: identity.clusterID,
            format: askedFormat)
        preparation.recycles = isGrowing ? nil : recyclable.popLast()
        isLastRecycled = preparation.recycles != nil
        preparation.isUrgent = end.segment > preparedUpTo || isMarking
        return preparation
    }

    mutating func segmentPrepared(_ number: UInt64) {
        guard number == preparedUpTo + 1, number <= askedUpTo else { return }
        preparedUpTo = number
        folderFormat = askedFormat
    }

    /// Makes programs that don't read this format refuse the folder, by preparing a segment with
    /// it. `folderFormat` says when that is durable.
    mutating func mark(_ format: FormatVersion) { wantedFormat = max(wantedFormat, format) }

    /// The segment couldn't be prepared. `takePreparation` will request it again.
    mutating func preparationFailed(_ number: UInt64) {
        if number == askedUpTo, number > preparedUpTo { askedUpTo = number - 1 }
    }

    /// The next write has to wait until its segment is prepared.
    var isWaitingForSegment: Bool {
        guard underWay == nil, let first = closed.first?.position ?? open?.position else {
            return false
        }
        return first.segment > preparedUpTo
    }

    /// The segment after the one being filled is prepared.
    var isSegmentAhead: Bool { preparedUpTo > end.segment }
    /// The log has as many segments ahead as a probe for space gives it, so it doesn't probe.
    var hasSpareSegment: Bool { preparedUpTo > end.segment + 1 }
    /// A segment can be prepared without taking more disk space.
    var canRecycle: Bool { !recyclable.isEmpty }
    /// A write waits to be repeated.
    var isWriteToRepeat: Bool { underWay?.isToRepeat ?? false }

    /// The size of the newest segment, or the configured size if that is smaller. They differ if
    /// the setting was raised since.
    var preparedSegmentSizeBytes: Int {
        guard preparedUpTo >= firstSegment else { return limits.segmentSizeBytes }
        return min(size(of: preparedUpTo), limits.segmentSizeBytes)
    }

    /// How many more bytes the prepared segments can take, after everything collected so far.
    var roomBytes: Int {
        let start = open.map { $0.position + $0.paddedCount } ?? end
        guard start.segment <= preparedUpTo else { return 0 }
        return (start.segment...preparedUpTo).reduce(-start.offset) { $0 + size(of: $1) }
    }

    // MARK: Freeing segments

    /// The number of segments with records that count.
    var usedSegments: Int { Int(end.segment - firstSegment) + 1 }

    var status: LogStatus {
        var status = LogStatus()
        status.segmentCount = usedSegments
        let prepared = sizes.prefix(Int(preparedUpTo - firstSegment) + 1)
        status.sizeBytes =
            prepared.reduce(0, +) + recyclable.count * limits.segmentSizeBytes
        return status
    }

    /// Whether everything in a segment is durable and nobody is reading from it.
    func isAtRest(_ segment: UInt64) -> Bool {
        segment < durableEnd.segment && !readBack.isReading(segment)
    }

    /// Appends the record that says that the log begins with `segment`, and returns its batch. The
    /// record counts once it is durable.
    mutating func appendStart(_ segment: UInt64) -> UInt64 {
        // A segment may hold nothing but the remains of a torn write.
        let sequence = firstSequences[Int(segment - firstSegment)...].first { $0 > 0 }
        let header = RecordHeader(
            kind: .logStart, payloadCount: 0, group: GroupID(0), index: LogIndex(segment),
            term: Term(sequence ?? nextSequence), count: 0)
        return append(header) { _ in }.batch
    }

    /// Frees older segments. They must not be needed, and the new start must be durably recorded.
    mutating func release(before segment: UInt64) {
        precondition(segment <= durableEnd.segment, "releases a segment that is being written")
        while firstSegment < segment {
            let isUsable = sizes[0] == limits.segmentSizeBytes
            if isUsable, recyclable.count < SharedLog.recyclableLimit {
                recyclable.append(firstSegment)
            } else {
                removable.append(firstSegment)
            }
            nonces.removeFirst()
            sizes.removeFirst()
            firstSequences.removeFirst()
            firstSegment += 1
        }
        readBack.forget(before: segment)
        let dropped = blocks.firstIndex { $0.start.segment >= segment } ?? 0
        for index in 0..<dropped { retireBlock(at: index) }
        blocks.removeFirst(dropped)
    }

    /// Segments whose files should be removed.
    mutating func takeRemovals() -> [UInt64] {
        guard !removable.isEmpty else { return [] }
        defer { removable = [] }
        return removable
    }

    // MARK: Reading

    /// The payload of a record, if it is in memory. Valid until the next `trim`.
    /// Inlined, because a call would copy the whole log.
    @inline(__always)
    func payload(at position: LogPosition, count: Int) -> UnsafeRawBufferPointer? {
        let start = position + LogFormat.recordHeaderSize
        if let bytes = cached(at: start, count: count) { return bytes }
        return readBack.payload(
            at: position, count: count, nonce: nonce(of: position.segment))
    }

    @inline(__always)
    private func cached(at start: LogPosition, count: Int) -> UnsafeRawBufferPointer? {
        guard let first = blocks.first, start >= first.start else { return nil }
        // Nearly all entries are read from the newest block.
        var low = blocks[blocks.count - 1].start <= start ? blocks.count - 1 : 0
        var high = blocks.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if blocks[middle].start <= start { low = middle } else { high = middle }
        }
        let candidate = blocks[low]
        let offset = start - candidate.start
        guard offset + count <= candidate.block.count else { return nil }
        return UnsafeRawBufferPointer(start: candidate.block.base + offset, count: count)
    }

    /// Requests a record that isn't in memory, and reads ahead. Nil if it is already being read.
    mutating func requestRead(at position: LogPosition, count: Int) -> LogRead? {
        let whole = LogFormat.recordHeaderSize + count
        // Bytes that aren't durable yet would be read in their old state and look damaged.
        let isLast = position.segment == durableEnd.segment
        let end = isLast ? durableEnd.offset : size(of: position.segment)
        guard position.offset + whole <= end else { return nil }
        return readBack.request(at: position, count: whole, most: end - position.offset)
    }

    /// Whether a record was read back but isn't what was written there.
    func isDamaged(at position: LogPosition, count: Int) -> Bool {
        cached(at: position + LogFormat.recordHeaderSize, count: count) == nil
            && readBack.holds(position, count: LogFormat.recordHeaderSize + count)
            && payload(at: position, count: count) == nil
    }

    /// False if the file ended before the requested bytes.
    mutating func wasRead(_ id: LogRead.ID, _ bytes: UnsafeRawBufferPointer) -> Bool {
        readBack.wasRead(id, bytes)
    }

    /// Drops the oldest cached blocks that exceed the budget, but never one that isn't durable yet.
    mutating func trim() {
        if cachedBytes > limits.cacheSizeBytes { trim(to: limits.cacheSizeBytes) }
    }

    /// Frees as much cached memory as possible. Returns whether that was more than one block.
    mutating func releaseCache() -> Bool {
        let before = cachedBytes
        trim(to: 0)
        spare = []
        readBack.releaseWindows()
        return before - cachedBytes > blockSizeBytes
    }

    /// Takes a block out of the cache's count, and keeps it for reuse if possible.
    private mutating func retireBlock(at index: Int) {
        cachedBytes -= blocks[index].block.capacity
        if blocks[index].block.capacity == blockSizeBytes, spare.count < SharedLog.spareLimit,
            isKnownUniquelyReferenced(&blocks[index].block)
        {
            spare.append(blocks[index].block)
        }
    }

    /// Drops the oldest blocks, and keeps a few for reuse. Spares the blocks that aren't durable.
    private mutating func trim(to budgetBytes: Int) {
        let waiting = underWay?.start ?? closed.first?.position ?? open?.position
        var dropped = 0
        while cachedBytes > budgetBytes, dropped < blocks.count - 1 {
            if let waiting, blocks[dropped + 1].start > waiting { break }
            retireBlock(at: dropped)
            dropped += 1
        }
        if dropped > 0 { blocks.removeFirst(dropped) }
    }
}

extension SegmentPreparation {
    static func make(
        number: UInt64, nonce: UInt64, sizeBytes: Int, node: NodeID, store: UInt64,
        clusterID: String, format: FormatVersion = .newest
    ) -> SegmentPreparation {
        let header = SegmentHeader(
            number: number, nonce: nonce, sizeBytes: UInt64(sizeBytes), node: node, store: store,
            clusterID: clusterID, format: format)
        return SegmentPreparation(number: number, sizeBytes: sizeBytes, header: header.encoded())
    }
}
