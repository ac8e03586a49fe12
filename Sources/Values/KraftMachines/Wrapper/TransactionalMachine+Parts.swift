import KraftRouting

/// Saves, splits and merges the group's state together with the machine's, so that locks move with their keys.
extension TransactionalMachine {
    /// True for a class, because another thread can't read an object while the loop changes it.
    package static var isDigestCheap: Bool { Machine.isDigestCheap || Machine.traits.isObject }

    package func digest() -> UInt64 {
        guard !transactions.isEmpty else { return machine.digest() }
        var hash = StableHash(seed: machine.digest())
        hash.combine(transactions)
        return hash.value
    }

    package func snapshot() -> HeadedSnapshot<Machine.Snapshot> {
        HeadedSnapshot(state.isEmpty ? nil : state.header, before: machine.snapshot())
    }

    package mutating func restore(from pieces: inout SnapshotPieces) throws {
        try state.restore(pieces.readHeader(), of: Machine.self, valueKind: storage.valueKind)
        try machine.restore(from: &pieces)
        defer { storage.refresh(&machine, &state) }
        let effects = transactions.locks.map(\.effect).filter { $0 != .none }
        guard effects.isEmpty || storage.canCommit(effects, in: &machine) else {
            throw ByteReader.Malformed()
        }
    }

    package static func transactions(atStartOf pieces: inout SnapshotPieces) throws
        -> TransactionTable
    {
        try KeyedGroupState.transactions(inHeader: pieces.readHeader())
    }

    package mutating func split(off part: KeyPart) -> TransactionalMachine {
        let part: KeyPart = part.with(.of(Machine.self))
        let taken: Machine = machine.split(off: part)
        var other: TransactionalMachine = self
        other.machine = taken
        other.state = state.split(off: part)
        storage.refresh(&machine, &state)
        storage.refresh(&other.machine, &other.state)
        return other
    }

    package mutating func absorb(_ part: TransactionalMachine) {
        storage.absorb(part.machine, part.state, into: &machine, &state)
        state.absorb(part.state, valueKind: storage.valueKind(at: state.program.step))
        storage.refresh(&machine, &state)
    }

    package mutating func postpone(by span: Duration, within owned: KeyPart?) {
        storage.postpone(by: span, within: owned?.with(.of(Machine.self)), in: &machine, &state)
        storage.refresh(&machine, &state)
    }

    package var stateSize: StateSize? { machine.stateSize }

    package func middle(of part: KeyPart) -> [UInt8]? {
        guard let links else { return machine.middle(of: part.with(.of(Machine.self))) }
        return links.middle(of: borders(in: part, every: 1), in: part)
    }

    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        machine.borders(in: part.with(.of(Machine.self)), every: byteCount)
    }
}

/// The group's state is stored in the machine's checkpoints, in front of the engine's state.
extension TransactionalMachine: DiskStateMachine where Machine: DiskStateMachine {
    package mutating func open(in folder: String) throws -> DiskCheckpoint? {
        guard let found = try machine.open(in: folder) else { return nil }
        return try found.bytes.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            let header = Array(try reader.readBlob())
            try state.restore(header, of: Machine.self, valueKind: storage.valueKind)
            return DiskCheckpoint(index: found.index, bytes: Array(bytes.suffix(reader.remaining)))
        }
    }

    package mutating func persist(_ checkpoint: DiskCheckpoint) throws {
        var writer = ByteWriter()
        writer.writeBlob(state.header)
        writer.write(raw: checkpoint.bytes)
        try machine.persist(DiskCheckpoint(index: checkpoint.index, bytes: writer.bytes))
    }

    package mutating func close() { machine.close() }
    package var failure: (any Error)? { machine.failure }
}
