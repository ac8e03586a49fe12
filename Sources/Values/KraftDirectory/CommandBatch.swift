import KraftBase

/// Several commands in one entry of the directory's log. Each is applied or refused by
/// itself, and the entry's reply is that of the last.
package struct CommandBatch: BinaryCodable {
    /// No `DirectoryCommand` or `TablePiece` begins with this byte.
    private static let tag: UInt8 = 130
    /// An entry is applied in one turn of the loop.
    private static let commandLimit: Int = 256

    var commands: [DirectoryCommand] = []

    /// The entries for these commands, in their order. Only an entry of one command exceeds `sizeBytes`.
    package static func entries(of commands: [DirectoryCommand], sizeBytes: Int) -> [[UInt8]] {
        var entries: [[UInt8]] = []
        for (index, command) in commands.enumerated() {
            let bytes: [UInt8] = command.entry
            if index.isMultiple(of: commandLimit)
                || entries[entries.count - 1].count + bytes.count > sizeBytes
            {
                entries.append([tag])
            }
            entries[entries.count - 1] += bytes
        }
        return entries
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(CommandBatch.tag)
        for command in commands { command.encode(into: &writer) }
    }

    package init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        guard try reader.read(UInt8.self) == CommandBatch.tag else { throw ByteReader.Malformed() }
        while reader.remaining > 0 { commands.append(try DirectoryCommand(from: &reader)) }
    }
}
