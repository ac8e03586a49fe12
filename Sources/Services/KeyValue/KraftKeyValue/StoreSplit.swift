import KraftMachines
import KraftRouting

extension KeyValueStore: SplittableStateMachine {
    /// Each key is looked at, which takes some tens of nanoseconds. Only those that leave cost more.
    public mutating func split(off part: KeyPart) -> KeyValueStore {
        var other = KeyValueStore(tableSeed: table.seed)
        other.time = time
        guard !part.isEmpty else { return other }
        other.table = table.split(off: part)
        if !transactions.isEmpty { other.transactions = transactions.split(off: part) }
        return other
    }

    public mutating func absorb(_ part: KeyValueStore) {
        time = max(time, part.time)
        table.absorb(part.table)
        if !part.transactions.isEmpty { transactions.absorb(part.transactions) }
    }

    public var stateSize: StateSize? {
        var size = StateSize(keyCount: keyCount, byteCount: contentSizeBytes)
        size.knownMemoryBytes = table.memoryBytes + transactions.sizeBytes
        return size
    }

    /// The median of a sample of keys, each of which counts as much as its record is large.
    public func middle(of part: KeyPart) -> [UInt8]? { sample(of: part).middle }

    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        sample(of: part).borders(every: byteCount)
    }

    private func sample(of part: KeyPart) -> KeySample {
        // Each key of the sample stands for several.
        let weight = max(1, table.recordCount / KeySample.limit)
        return KeySample(of: part) { add in table.sample(KeySample.limit) { add($0, $1 * weight) } }
    }
}

extension KeyValueStore: PostponableStateMachine {
    /// Versions stay the same.
    public mutating func postpone(by span: Duration) {
        time = time + span
        table.postpone(by: span)
        transactions.postpone(by: span) { effect in
            guard case .record(let value, let version, let expiry?) = effect else { return effect }
            return .record(
                value: value, version: version,
                expiry: RecordTable.Expiry(stored: expiry).postponed(by: span).stored)
        }
    }
}
