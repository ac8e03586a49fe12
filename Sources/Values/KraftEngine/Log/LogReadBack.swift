import RaftCore

/// A small cache for parts of the write-ahead log that were read back from disk.
///
/// `SharedLog` keeps only its newest bytes in memory. Slow followers and state machines that replay
/// the log need older entries. `request` makes a read for the driver, and `wasRead` stores the
/// result as a *window*. Each read goes beyond the requested record, because the following records
/// are usually needed next. The oldest window is replaced first.
struct LogReadBack {
    private struct Window {
        var start: LogPosition
        var block: Block
        var count: Int { block.count }
    }

    private struct Request {
        var id: LogRead.ID
        var start: LogPosition
        /// The bytes that were asked for, and the number actually read, including read-ahead.
        var needed: Int
        var count: Int
    }

    static let windowSizeBytes = 256 << 10
    static let windowLimit = 16
    static let requestLimit = 8

    private var windows: [Window] = []
    private var requests: [Request] = []
    private var nextID: LogRead.ID = 1

    /// The payload of the record at `position`, if a window holds all of it, undamaged.
    func payload(
        at position: LogPosition, count: Int, nonce: UInt64
    ) -> UnsafeRawBufferPointer? {
        guard let window = window(position, count: LogFormat.recordHeaderSize + count) else {
            return nil
        }
        let start = position - window.start
        guard
            let record = RecordHeader.decode(
                window.block.bytes, at: start, nonce: nonce, offset: position.offset),
            record.header.kind == .entries || record.header.kind == .rewritten,
            record.payload.count == count
        else { return nil }
        return record.payload
    }

    func holds(_ position: LogPosition, count: Int) -> Bool {
        window(position, count: count) != nil
    }

    /// Whether bytes of a segment are being read.
    func isReading(_ segment: UInt64) -> Bool {
        requests.contains { $0.start.segment == segment }
    }

    /// Frees all windows, unless a read is in flight. Entries that are needed later are read again.
    mutating func releaseWindows() { if requests.isEmpty { windows = [] } }

    /// Drops the windows of segments before this one.
    mutating func forget(before segment: UInt64) {
        windows.removeAll { $0.start.segment < segment }
    }

    private func window(_ position: LogPosition, count: Int) -> Window? {
        windows.last { window in
            window.start <= position && position.segment == window.start.segment
                && position - window.start + count <= window.count
        }
    }

    /// Requests `count` bytes and reads ahead, up to `most`. Nil if they are already being read, or
    /// if too many reads are in flight. Callers ask again later.
    mutating func request(
        at position: LogPosition, count: Int, most: Int
    ) -> LogRead? {
        let isUnderWay = requests.contains {
            $0.start <= position && position.segment == $0.start.segment
                && position - $0.start + count <= $0.count
        }
        guard !isUnderWay, requests.count < LogReadBack.requestLimit else { return nil }
        let size = min(max(count, LogReadBack.windowSizeBytes), most)
        let request = Request(id: nextID, start: position, needed: count, count: size)
        nextID += 1
        requests.append(request)
        return LogRead(
            id: request.id, segment: position.segment, offset: position.offset, count: size)
    }

    /// False if fewer bytes arrived than were asked for.
    mutating func wasRead(_ id: LogRead.ID, _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let index = requests.firstIndex(where: { $0.id == id }) else { return true }
        let request = requests.remove(at: index)
        guard bytes.count >= request.needed else { return false }
        let count = min(bytes.count, request.count)
        // The oldest window's block is reused. Aligned blocks that are allocated and freed between
        // the allocations of a growing state would fragment the heap.
        let oldest = windows.count == LogReadBack.windowLimit ? windows.removeFirst().block : nil
        let block =
            oldest.flatMap { $0.capacity >= count ? $0 : nil } ?? Block(capacity: max(1, count))
        block.load { target in
            target.copyMemory(from: UnsafeRawBufferPointer(rebasing: bytes[..<count]))
            return count
        }
        windows.append(Window(start: request.start, block: block))
        return true
    }
}
