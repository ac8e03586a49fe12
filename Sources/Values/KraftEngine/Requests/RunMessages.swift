import KraftRouting
import RaftCore

/// The messages that forward and answer a run of commands. See `Engine+Runs`.
extension NodeMessage {
    /// Commands for one group. The command at position `n` has the number `request + n`.
    struct ForwardedRun {
        var request: UInt64
        var group: GroupID
        var timeout: Nanoseconds
        /// Nil for session commands, each of which contains its own.
        var route: UInt64?
        var commands: RunItems
        static let headerSize: Int = 1 + 24 + RunItems.headerSize
    }

    /// The replies to commands of a run that have consecutive numbers and indexes.
    struct RunOutcome {
        /// That of the first command, as is `index`.
        var request: UInt64
        var index: LogIndex
        var replies: RunItems
        static let headerSize: Int = 1 + 16 + RunItems.headerSize
    }

    /// One byte string for each command, still in the frame.
    struct RunItems {
        let count: Int
        /// Exactly `count` strings, each after its length in 4 bytes.
        let bytes: UnsafeRawBufferPointer
        static let headerSize: Int = 1 + 4

        @inline(__always)
        func visit(_ body: (_ position: Int, _ item: Range<Int>) -> Void) {
            var end: Int = 0
            for position in 0..<count {
                let start: Int = end + 4
                end = start + EntryRun.payloadCount(bytes, at: end)
                body(position, start..<end)
            }
        }
    }
}

extension NodeMessage.RunItems {
    /// - Parameter request: The number of the first command. The others must be of the same run.
    @inline(__always)
    fileprivate init(
        from reader: inout ByteReader, request: UInt64, isSound: (UnsafeRawBufferPointer) -> Bool
    ) throws(ByteReader.Malformed) {
        let count = Int(try reader.read(UInt8.self))
        let bytes: UnsafeRawBufferPointer = try reader.readBlob()
        guard count > 0, count <= ForwardedProposals.room(from: request) else {
            throw ByteReader.Malformed()
        }
        var items = ByteReader(bytes)
        for _ in 0..<count {
            guard isSound(try items.readBlob()) else { throw ByteReader.Malformed() }
        }
        guard items.remaining == 0 else { throw ByteReader.Malformed() }
        self.init(count: count, bytes: bytes)
    }
}

extension NodeMessage.ForwardedRun {
    /// Reads what follows the tag.
    init(from reader: inout ByteReader, isPlain: Bool) throws(ByteReader.Malformed) {
        let request: UInt64 = try reader.read()
        self.init(
            request: request, group: GroupID(try reader.read()),
            timeout: Nanoseconds(try reader.read()),
            route: isPlain ? try reader.read(UInt64.self) : nil,
            commands: try NodeMessage.RunItems(from: &reader, request: request) {
                isPlain || SessionEntry.isSound(.sessionCommand, $0)
            })
    }
}

extension NodeMessage.RunOutcome {
    /// Reads what follows the tag.
    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        let request: UInt64 = try reader.read()
        self.init(
            request: request, index: LogIndex(try reader.readNumber()),
            replies: try NodeMessage.RunItems(from: &reader, request: request) { _ in true })
    }
}
