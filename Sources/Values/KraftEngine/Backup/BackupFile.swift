import KraftRouting
import RaftCore

/// One file of a backup, loaded into memory. The file is a snapshot of one group: the engine's own
/// state of the group (key ranges, sessions, clock) and the state machine. `BackupContents` reads
/// files this way to redistribute their keys.
struct BackupFile<Machine: StateMachine> {
    let name: SnapshotName
    let state: EngineState
    var machine: Machine

    /// Reads and checks all of a file.
    ///
    /// - Parameter machine: An empty state machine, which is restored from the file.
    /// - Parameter next: Returns the file's next bytes, and none at its end.
    init(into machine: Machine, _ next: @escaping () throws -> [UInt8]) throws {
        var scan = SnapshotScan()
        var waiting: ArraySlice<[UInt8]> = []
        // A piece must stay where it is until the machine asks for the next one.
        let buffer = UnsafeMutableRawBufferPointer.allocate(
            byteCount: SnapshotEncoder.pieceSizeLimitBytes, alignment: 16)
        defer { buffer.deallocate() }
        var pieces = SnapshotPieces {
            while waiting.isEmpty {
                let part = try next()
                guard !part.isEmpty else { return nil }
                waiting = []
                try part.withUnsafeBytes { bytes in
                    try scan.receive(bytes) { found in
                        if case .piece(let piece) = found { waiting.append(Array(piece)) }
                    }
                }
            }
            let piece = waiting.removeFirst()
            piece.withUnsafeBytes { buffer.copyMemory(from: $0) }
            return UnsafeRawBufferPointer(rebasing: buffer[..<piece.count])
        }
        var machine = machine
        try machine.restore(from: &pieces)
        // Read to the end even if the machine didn't, so that the whole file is checked.
        while try pieces.next() != nil {}
        guard scan.isWhole, let name = scan.name else {
            throw KraftError(.storage, "it ends too early")
        }
        self.name = name
        self.machine = machine
        state = try scan.state()
    }
}

extension EngineState {
    /// An upper bound on the versions of the group's keys at a log position. A version is a log
    /// index plus an offset.
    func lastVersion(at position: EntryPosition) -> UInt64 {
        position.index.rawValue + max(keyRange?.descriptor.versionBase ?? 0, rules.versionBase)
    }
}

extension SnapshotScan {
    /// No key in the snapshot has a higher version. Nil until the first piece has arrived.
    package var lastVersion: LogIndex? {
        guard let name, let state = try? state() else { return nil }
        return LogIndex(state.lastVersion(at: name.position))
    }
}
