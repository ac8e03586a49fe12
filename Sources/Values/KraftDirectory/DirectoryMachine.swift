import KraftMachines

/// Lets the group `kraft.directory` replicate the cluster's metadata like any other state machine.
/// The rules for commands are in `Directory.apply(_:)`, and use neither the log index nor the time.
extension Directory: StateMachine {
    package static var typeName: String { "kraft.directory" }

    package mutating func apply(
        _ command: DirectoryCommand, at context: ApplyContext
    ) -> DirectoryReply { apply(unbatched: command) }

    /// Accepts commands, batches of them, the steps of deletions, horizons, and the pieces of a lost directory's table.
    package static func canDecode(_ command: UnsafeRawBufferPointer) -> Bool {
        TablePiece(entry: command) != nil
            || DirectoryCommand(entry: command) != nil || CommandBatch(entry: command) != nil
            || DeletionCommand(entry: command) != nil || TableHorizon(entry: command) != nil
    }

    /// Applies the entries that `canDecode` accepts.
    package mutating func apply(_ batch: KraftMachines.CommittedBatch, replies: inout ReplyBuffer) {
        for (_, bytes) in batch {
            if let piece = TablePiece(entry: bytes) {
                replies.append(apply(piece, bytes.dropFirst()))
            } else if let command = DirectoryCommand(entry: bytes) {
                replies.append(apply(unbatched: command))
            } else if let batch = CommandBatch(entry: bytes) {
                replies.append(
                    batch.commands.reduce(DirectoryReply.done(at: table.version)) { apply($1) })
            } else if let command = DeletionCommand(entry: bytes) {
                replies.append(apply(deletion: command))
            } else if let horizon = TableHorizon(entry: bytes) {
                replies.append(apply(horizon: horizon))
            } else {
                return replies.stop()
            }
        }
    }

    /// Returns the whole directory. The copy is cheap, because it shares the original's pages.
    package func answer(_ query: Void) -> Directory { self }
}

extension Directory: BuiltInStateMachine {}

extension BinaryCodable {
    var entry: [UInt8] {
        var writer = ByteWriter()
        encode(into: &writer)
        return writer.bytes
    }

    /// Nil unless the bytes are exactly one value.
    init?(entry: UnsafeRawBufferPointer) {
        var reader = ByteReader(entry)
        guard let value = try? Self(from: &reader), reader.remaining == 0 else { return nil }
        self = value
    }
}
