/// Looks into the machine of a group with a partition key, for messages about its partitions.
extension MachineBox {
    /// Nil if the interval has no key, or the machine declares no partition key.
    package func firstKey(in interval: KeyInterval) -> [UInt8]? {
        guard traits.partitionKey.isDeclared, traits.hasFeed else { return nil }
        var first: [UInt8]?
        _ = visitRecords(in: interval) { key, _, _ in
            first = Array(key)
            return false
        }
        return first
    }

    /// The partition that has the data of a group without a `middle`. Nil if the group is empty, or the machine
    /// declares no partition key.
    package var mainPartition: KeyPartition? {
        guard traits.partitionKey.isDeclared else { return nil }
        // The first key may be one of a few that the sample has missed.
        let key: [UInt8]? =
            audited?.keys(every: 1).last ?? firstKey(in: KeyInterval(start: [], end: nil))
        return key.map { traits.partitionKey.partition(of: $0) }
    }
}
