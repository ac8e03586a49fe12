/// The compact ("brief") encoding in which a node forwards a command to another node.
/// It has nothing to do with brief sessions. `KeyspacePort` sends and receives it.
/// Commands are the most frequent requests, and `Codable` would cost more than executing them.
///
/// Little-endian: 1 for a transaction's command and 0 for another (1 byte), the timeout in
/// milliseconds, the session, the number in it and the epoch (8 each), the group's name (a blob),
/// and the command.
extension KeyspaceRequest {
    /// Encodes the request if it is a command. Otherwise writes nothing, and returns false.
    package func writeBrief(to writer: inout ByteWriter) -> Bool {
        switch work {
        case .propose(let command, let session, let sequence, let epoch),
            .transact(let command, let session, let sequence, let epoch):
            if case .transact = work { writer.write(UInt8(1)) } else { writer.write(UInt8(0)) }
            writer.write(timeoutMilliseconds)
            writer.write(session)
            writer.write(sequence)
            writer.write(epoch)
            writer.writeString(group)
            writer.write(raw: command)
            return true
        default: return false
        }
    }

    package init(brief reader: inout ByteReader) throws(ByteReader.Malformed) {
        let isOfTransaction = try reader.readFlag()
        timeoutMilliseconds = try reader.read()
        let (session, sequence): (UInt64, UInt64) = (try reader.read(), try reader.read())
        let epoch = try reader.read(UInt64.self)
        group = try reader.readString(limit: GroupName.lengthLimit)
        let command = [UInt8](try reader.read(count: reader.remaining))
        work =
            isOfTransaction
            ? .transact(command: command, session: session, sequence: sequence, epoch: epoch)
            : .propose(command: command, session: session, sequence: sequence, epoch: epoch)
    }
}
