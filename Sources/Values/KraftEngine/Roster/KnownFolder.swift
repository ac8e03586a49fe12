import RaftCore

/// A node and the store id of its data folder. Peers exchange these pairs, so that even a peer that
/// has never met the node refuses another folder under the node's id.
struct KnownFolder: Hashable {
    var node: NodeID
    var store: UInt64

    static func readAll(
        from reader: inout ByteReader
    ) throws(ByteReader.Malformed) -> [KnownFolder] {
        let count = Int(try reader.read(UInt16.self))
        guard count <= RosterEntry.countLimit else { throw ByteReader.Malformed() }
        var folders: [KnownFolder] = []
        for _ in 0..<count {
            folders.append(
                KnownFolder(node: NodeID(try reader.read(UInt32.self)), store: try reader.read()))
        }
        return folders
    }

    static func writeAll(_ folders: [KnownFolder], into writer: inout ByteWriter) {
        let folders = folders.prefix(RosterEntry.countLimit)
        writer.write(UInt16(folders.count))
        for folder in folders {
            writer.write(folder.node.rawValue)
            writer.write(folder.store)
        }
    }
}
