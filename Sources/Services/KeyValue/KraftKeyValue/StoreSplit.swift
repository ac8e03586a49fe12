import KraftMachines
import KraftRouting

extension KeyValueStore: SplittableStateMachine {
    /// How many keys `middle` looks at.
    private static let sampleLimit = 4_096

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

    public var stateSize: StateSize? { StateSize(keyCount: keyCount, byteCount: contentSizeBytes) }

    /// The median of a sample of keys, each of which counts as much as its record is large.
    public func middle(of part: KeyPart) -> [UInt8]? {
        let sample = sample(of: part)
        guard let first = sample.first?.position else { return nil }
        let total = sample.reduce(0) { $0 + $1.byteCount }
        var before = 0
        for (position, byteCount) in sample {
            // Something must stay before the border.
            if position != first, before * 2 >= total { return position }
            before += byteCount
        }
        return sample.last { $0.position != first }?.position
    }

    public func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        let sample = sample(of: part)
        // Each key of the sample stands for several.
        let weight = max(1, table.recordCount / KeyValueStore.sampleLimit)
        var borders: [[UInt8]] = []
        var count = 0
        for (place, one) in sample.enumerated() {
            if count >= byteCount, sample[place - 1].position != one.position {
                borders.append(one.position)
                count = 0
            }
            count += one.byteCount * weight
        }
        return borders
    }

    /// Positions of some keys with the sizes of their records, ascending.
    private func sample(of part: KeyPart) -> [(position: [UInt8], byteCount: Int)] {
        var sample: [(position: [UInt8], byteCount: Int)] = []
        table.sample(KeyValueStore.sampleLimit) { key, byteCount in
            let position = part.placement.position(of: key)
            if part.contains(position: position) { sample.append((position, byteCount)) }
        }
        return sample.sorted { $0.position.lexicographicallyPrecedes($1.position) }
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
                value: value, version: version, expiry: RecordTable.Expiry(expiry + span).time)
        }
    }
}
