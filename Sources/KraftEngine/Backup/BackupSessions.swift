/// The sessions of several groups' backups, united. A group that gets keys of any of them needs all,
/// so that no retry takes effect again.
package struct BackupSessions {
    private var table = SessionTable()

    package init() {}

    /// Whether no session is open.
    package var isEmpty: Bool { table.count == 0 }

    /// Adds the sessions of a snapshot that has been read up to its pieces.
    package mutating func add(_ scan: SnapshotScan) throws(SnapshotDecoder.Damage) {
        guard let sessions = try scan.state().sessions else { return }
        table.unite(with: sessions, at: .zero)
    }

    /// The engine state of such a snapshot, with these sessions instead of its own.
    package func engineState(of scan: SnapshotScan) throws(SnapshotDecoder.Damage) -> [UInt8] {
        var state = try scan.state()
        state.sessions = table
        var writer = ByteWriter()
        state.encode(into: &writer)
        return writer.bytes
    }
}
