import KraftRouting

/// Saves, splits and merges the group's state together with the machine's, so that locks move with their keys.
///
/// Each change here ends with `storage.refresh`, because the next expiry depends on which keys and locks there are.
extension TransactionalMachine {
    /// A cheap digest is computed on the loop. That of a class must be too, because no other thread can read an
    /// object while the loop changes it.
    package static var isDigestCheap: Bool { Machine.isDigestCheap || Machine.traits.isObject }

    /// Only the locks and decisions count. Replicas of different releases compare digests, so that must stay.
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
        // A lock has what its commit will write. The commit can't fail any more, so that must be readable.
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
        let part: KeyPart = withKeyFunction(part)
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
        // The storage may just have taken migrations, which change the type of the values.
        state.absorb(part.state, valueKind: storage.valueKind(at: state.program.step))
        storage.refresh(&machine, &state)
    }

    /// Before a merge, the side whose clock is behind shifts its deadlines to the other's clock.
    package mutating func postpone(by span: Duration, within owned: KeyPart?) {
        storage.postpone(by: span, within: owned.map(withKeyFunction), in: &machine, &state)
        storage.refresh(&machine, &state)
    }

    package var stateSize: StateSize? { machine.stateSize }

    /// A key at which to split. It divides no partition, and there is none while keys are linked.
    package func middle(of part: KeyPart) -> [UInt8]? {
        guard linkedKeys == nil, !state.declaration.isWholeKeyspace else { return nil }
        let middle: [UInt8]? = machine.middle(of: forSampling(part))
        return middle.flatMap { state.declaration.borders(near: [$0], in: part).first }
    }

    package func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        let borders: [[UInt8]] = machine.borders(in: forSampling(part), every: byteCount)
        return state.declaration.borders(near: borders, in: part)
    }

    private func forSampling(_ part: KeyPart) -> KeyPart {
        withKeyFunction(part).with(partitionKey: state.declaration)
    }

    /// A part comes from the log. If the program has its own function for placing keys, the part needs that
    /// function to tell which keys it has.
    private func withKeyFunction(_ part: KeyPart) -> KeyPart { part.with(.of(Machine.self)) }
}

/// The group's state is stored in the machine's checkpoints, in front of the bytes that the engine puts there.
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
