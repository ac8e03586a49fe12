import KraftMachines

/// A snapshot of a `QueueShard`, the state machine of task queues. It is a copy-on-write copy of
/// the state, and is written in pieces of about 256 KiB.
///
/// The bytes are a sequence of records, each of which begins with its kind. A queue's jobs and
/// idempotency keys follow the queue's header record. No record spans two pieces.
public struct QueueSnapshot: StateSnapshot {
    fileprivate enum Kind: UInt8 {
        case head = 1
        case job, key
        /// `part` marks a state that was split off for a transaction. The records of its parcels,
        /// the jobs that arrive or leave in the transaction, follow.
        case part, arriving, leaving
        /// Like `arriving`, and the time of the wall clocks follows.
        case arrivingAhead
    }

    private static let pieceSizeBytes = 256 << 10

    /// The queues that remain to be written.
    private var queues: Pages<String, Queue>
    private var parcels: Pages<String, Parcel>?
    /// The queue whose header has been written, and its next job and key.
    private var current: (queue: Queue, job: UInt64, key: JobKey?)?

    fileprivate init(_ shard: QueueShard) { (queues, parcels) = (shard.queues, shard.parcels) }

    public mutating func writePiece(into writer: inout ByteWriter) -> Bool {
        let (start, end) = (writer.count, writer.count + QueueSnapshot.pieceSizeBytes)
        if let parcels = parcels.take() { write(parcels, into: &writer) }
        while writer.count < end {
            if current != nil {
                writeContents(into: &writer, upTo: end)
            } else if let (name, queue) = queues.first {
                queues.remove(name)
                writer.write(Kind.head.rawValue)
                queue.head.encode(into: &writer)
                current = (queue, 0, nil)
            } else {
                break
            }
        }
        return writer.count > start
    }

    /// Writes the current queue's jobs and then its keys. If the piece fills up, `current`
    /// remembers where to continue.
    private mutating func writeContents(into writer: inout ByteWriter, upTo end: Int) {
        guard let (queue, nextJob, nextKey) = current else { return }
        for (id, job) in queue.table.jobs.entries(from: nextJob) {
            guard writer.count < end else {
                current = (queue, id, nil)
                return
            }
            writer.write(Kind.job.rawValue)
            Delivery(id: id, job: job).encode(into: &writer)
        }
        for (key, use) in queue.keys.uses.entries(from: nextKey) {
            guard writer.count < end else {
                current = (queue, .max, key)
                return
            }
            writer.write(Kind.key.rawValue)
            for number in [key.high, key.low, use.job, use.end] { writer.write(number) }
        }
        current = nil
    }

    private func write(_ parcels: Pages<String, Parcel>, into writer: inout ByteWriter) {
        writer.write(Kind.part.rawValue)
        for (key, parcel) in parcels.entries() {
            switch parcel {
            case .arriving(let name, let jobs, let time, let wall):
                writer.write((wall == nil ? Kind.arriving : .arrivingAhead).rawValue)
                for text in [key, name] { writer.writeString(text) }
                writer.write(list: jobs)
                writer.write(time)
                if let wall { writer.write(wall) }
            case .leaving(let name, let delivery):
                writer.write(Kind.leaving.rawValue)
                for text in [key, name] { writer.writeString(text) }
                delivery.encode(into: &writer)
            }
        }
    }
}

extension QueueShard {
    public func snapshot() -> QueueSnapshot { QueueSnapshot(self) }

    public mutating func restore(from pieces: inout SnapshotPieces) throws {
        self = QueueShard()
        var queue: Queue?
        while let piece = try pieces.next() {
            var reader = ByteReader(piece)
            while reader.remaining > 0 { try readRecord(&reader, &queue) }
        }
        if let queue { insert(queue) }
    }

    /// Reads one record. A queue is inserted only when all its jobs and keys have been read.
    ///
    /// - `queue`: the queue whose header was read last.
    private mutating func readRecord(_ reader: inout ByteReader, _ queue: inout Queue?)
        throws(ByteReader.Malformed)
    {
        func require(_ holds: Bool) throws(ByteReader.Malformed) {
            guard holds else { throw ByteReader.Malformed() }
        }
        switch QueueSnapshot.Kind(rawValue: try reader.read()) {
        case .head?:
            if let whole = queue { insert(whole) }
            let head = try Queue.Head(from: &reader)
            try require(
                queues[head.name] == nil && head.settings.isSound && head.firstID <= head.nextID)
            try require(head.extras?.isSound != false)
            queue = Queue(head)
        case .job?:
            let delivery = try Delivery(from: &reader)
            try require(queue != nil && queue?.table.jobs[delivery.id] == nil)
            queue?.table.insert(delivery.job, as: delivery.id)
        case .key?:
            try require(queue != nil)
            let key = JobKey(high: try reader.read(), low: try reader.read())
            queue?.keys.add(key, (try reader.read(), try reader.read()))
        case .part?: parcels = Pages()
        case let kind?:
            let (key, name) = (try reader.readString(limit: 256), try reader.readString(limit: 256))
            let parcel: Parcel =
                kind != .leaving
                ? .arriving(
                    queue: name, try reader.readList(), at: try reader.read(),
                    wall: kind == .arrivingAhead ? try reader.read(UInt64.self) : nil)
                : .leaving(queue: name, try Delivery(from: &reader))
            try require(parcels != nil && parcels?[key] == nil)
            parcels?.insert(parcel, for: key)
        case nil: throw ByteReader.Malformed()
        }
    }
}
