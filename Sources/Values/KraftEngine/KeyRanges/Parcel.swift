import RaftCore

/// The data of a part (a set of keys) that moves from one group, the giver, to another, the
/// receiver. It is packed when the giver stops serving those keys.
///
/// The giver keeps the parcel in its replicated state until the receiver has accepted or declined
/// it. The parcel travels in pieces through the receiver's log, and is unpacked when all have
/// arrived. See `Engine+HandOvers`.
struct Parcel {
    /// The giver's clock.
    var time: GroupTime
    /// All of the giver's sessions, because a command may be retried after its key has moved.
    var sessions: SessionTable?
    /// What the giver's state machine packed: see `PartExchange`.
    var content: [UInt8]

    /// Receivers refuse larger parcels. Parts should be far smaller, because nobody serves their
    /// keys in transit, but a single key can't be divided.
    static let sizeLimitBytes = 2 << 30

    static func pack(
        _ content: UnsafeRawBufferPointer, _ sessions: SessionTable?, _ time: GroupTime
    ) -> [UInt8] {
        var writer = ByteWriter(capacity: content.count + 64)
        writer.write(time.milliseconds)
        writer.write(UInt8(sessions == nil ? 0 : 1))
        sessions?.encode(into: &writer)
        writer.write(raw: content)
        return writer.bytes
    }

    /// Writes packed bytes of any length into a snapshot. Every chunk but the last is full.
    ///
    /// Even a part that is too large for any receiver must fit. Committing the entry that takes the
    /// part back may need a follower that first needs a snapshot.
    static func encode(
        _ bytes: [UInt8], chunkSizeBytes: Int = Int(UInt32.max), into writer: inout ByteWriter
    ) {
        for start in stride(from: 0, through: bytes.count, by: chunkSizeBytes) {
            writer.writeBlob(bytes[start...].prefix(chunkSizeBytes))
        }
    }

    /// Reads what `encode` has written.
    static func decode(
        from reader: inout ByteReader, chunkSizeBytes: Int = Int(UInt32.max)
    ) throws(ByteReader.Malformed) -> [UInt8] {
        var bytes: [UInt8] = []
        while true {
            let chunk = try reader.readBlob(limit: chunkSizeBytes)
            bytes.append(contentsOf: chunk)
            if chunk.count < chunkSizeBytes { return bytes }
        }
    }

    /// Nil for bytes that `pack` could not have written. Doesn't check the content.
    init?(_ bytes: consuming [UInt8]) {
        var rest: [UInt8] = consume bytes
        let parcel = try? rest.withUnsafeBytes { bytes throws(ByteReader.Malformed) in
            var reader = ByteReader(bytes)
            let time = GroupTime(milliseconds: try reader.readNumber())
            let sessions = try reader.readFlag() ? try SessionTable(from: &reader) : nil
            return (time, sessions, reader.remaining)
        }
        guard let parcel else { return nil }
        // In place, because the page faults of a copy take several times as long.
        rest.removeFirst(rest.count - parcel.2)
        (time, sessions, content) = (parcel.0, parcel.1, rest)
    }
}
