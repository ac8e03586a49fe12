import KraftMachines
import KraftRouting

/// Lets a store's group be split and merged, and move keys to another group. A `KeyPart` is a set
/// of key ranges or hash ranges. Claims and the locks of transactions move with their keys.
extension KeyValueStore: SplittableStateMachine {
    /// Removes the keys in `part`, and returns them as a store of their own. This checks every key,
    /// which takes some tens of nanoseconds each. Only the keys that leave cost more.
    public mutating func split(off part: KeyPart) -> KeyValueStore {
        var other = KeyValueStore(tableSeed: table.seed)
        (other.time, other.isSealed) = (time, isSealed)
        other.clockLeadMilliseconds = clockLeadMilliseconds
        guard !part.isEmpty else { return other }
        other.table = table.split(off: part)
        other.claims = claims.removeAll(where: part.contains)
        other.inheritFlushHolds(of: self)
        if !transactions.isEmpty { other.transactions = transactions.split(off: part) }
        return other
    }

    /// Adds the keys of another store, which must have no key in common with this one.
    public mutating func absorb(_ part: KeyValueStore) {
        (time, isSealed) = (max(time, part.time), isSealed || part.isSealed)
        // Until the next batch tells the lead, the greater one lets no named time come early.
        if part.hasNamedTimes {
            let own: UInt64 = hasNamedTimes ? clockLeadMilliseconds : 0
            clockLeadMilliseconds = max(own, part.clockLeadMilliseconds)
        }
        table.absorb(part.table)
        claims.absorb(part.claims)
        inheritFlushHolds(of: part)
        if !part.transactions.isEmpty { transactions.absorb(part.transactions) }
    }

    public var stateSize: StateSize? {
        var size = StateSize(keyCount: keyCount, byteCount: contentSizeBytes)
        size.knownMemoryBytes =
            table.memoryBytes + unpacked.sizeBytes + packed.sizeBytes + claims.sizeBytes
        return size
    }

    /// Where to split `part` in half: the median of a sample of keys, weighted by the size of their
    /// records.
    public func middle(of part: KeyPart) -> [UInt8]? { sample(of: part).middle }

    /// Where to cut `part` into pieces of about `byteCount` bytes, estimated from a sample of keys.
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
    /// Shifts the store's clock and all times to live, because the group's clock jumps ahead. Each key
    /// keeps its version, and its remaining time to live or its named time.
    public mutating func postpone(by span: Duration) {
        time = time + span
        if hasNamedTimes { clockLeadMilliseconds += (GroupTime.zero + span).milliseconds }
        table.postpone(by: span)
        for index in flushHolds.indices where flushHolds[index].isCleared {
            flushHolds[index].deadline = flushHolds[index].deadline + span
        }
        transactions.postpone(by: span) { effect in
            guard case .record(let value, let version, let expiry?) = effect else { return effect }
            return .record(
                value: value, version: version,
                expiry: RecordTable.Expiry(stored: expiry).postponed(by: span).stored)
        }
    }
}
