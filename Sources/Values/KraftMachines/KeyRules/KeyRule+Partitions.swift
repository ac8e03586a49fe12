import KraftRouting

/// The rule for a machine that declares a `PartitionKey`: a call with a key uses only that key's partition.
/// The verdict depends neither on the group's borders nor on earlier calls. It is part of the format.
extension KeyRule {
    package static var guide: String { "See docs/guides/choosing-keys.md" }

    /// Names the lowest foreign key or range, so that the order of the program's loops doesn't show.
    ///
    /// - Parameter footprint: Must be compact.
    func verdict(on footprint: Footprint, in partition: KeyPartition) -> Verdict {
        let foreignKey: [UInt8]? = footprint.keys.first { !partition.contains($0.key) }?.key
        let foreignRange: KeyInterval? = footprint.ranges.filter { !partition.covers($0) }.min {
            $0.start == $1.start ? $0.endsBefore($1) : precedes($0.start, $1.start)
        }
        guard let use = foreignKey.map(words) ?? foreignRange.map({ words($0, partition) }) else {
            return .allowed(nil)
        }
        return .refused("a call in the partition \(partition) \(use). \(KeyRule.guide)")
    }

    private func words(for key: [UInt8]) -> String {
        "uses the key \(KeyAudit.quoted(key)) of the partition \(partitionKey.partition(of: key)): "
            + "give both keys one partition key, or a command each in a transaction"
    }

    private func words(_ range: KeyInterval, _ own: KeyPartition) -> String {
        guard range != .all else { return "replaces or divides all records of its group" }
        let start: String = KeyAudit.quoted(range.start)
        let walked: String =
            range == KeyInterval(prefix: range.start)
            ? "the prefix \(start)"
            : "the range from \(start)" + (range.end.map { " to \(KeyAudit.quoted($0))" } ?? "")
        // The range leaves the partition at one of its ends.
        let outside: [UInt8] = own.contains(range.start) ? range.end ?? [] : range.start
        let isLonger: Bool = range.start == own.key && !own.isPrefix
        let others: String =
            isLonger
            ? "the partitions of longer keys"
            : "the partition \(partitionKey.partition(of: outside))"
        return
            "walks \(walked), which reaches into \(others): the partition key is \(partitionKey), "
            + "so walk a prefix that lies in one such partition, or use readAll"
    }

    /// `advance` sees its whole group. It may look for a key of another group only if `nextDeadline` does too.
    func verdict(onAdvance footprint: Footprint, in owned: KeyPart) -> Verdict {
        for (key, use) in footprint.keys
        where (use.contains(.stored) || !use.contains(.probed)) && !owned.contains(key) {
            return .refused(
                "advance uses the key \(KeyAudit.quoted(key)), which another group owns: "
                    + "let it treat each partition by itself")
        }
        return .allowed(nil)
    }
}

extension KeyPartition {
    package var interval: KeyInterval { KeyInterval(start: key, end: end) }

    package func covers(_ range: KeyInterval) -> Bool {
        range.isEmpty || contains(range.start) && !interval.endsBefore(range)
    }

    /// The keys that a walk of this range visits; nil if it names keys of other partitions.
    /// An open range ends with the partition. It may begin at any prefix of the partition key.
    func keys(walkedIn range: KeyInterval) -> KeyInterval? {
        guard range.end == nil else { return covers(range) ? range : nil }
        if key.starts(with: range.start) { return interval }
        // A cursor that follows the last key of a partition of one key is the partition's end.
        return contains(range.start) || !isPrefix && range.start == end
            ? KeyInterval(start: range.start, end: end) : nil
    }
}

extension KeyInterval {
    fileprivate func endsBefore(_ other: KeyInterval) -> Bool {
        guard let end else { return false }
        return other.end.map { end.lexicographicallyPrecedes($0) } ?? true
    }
}
