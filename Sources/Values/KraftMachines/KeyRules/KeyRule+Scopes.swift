import KraftRouting

/// The rule that a call with a key uses only its `KeyScope`. The verdict depends neither on earlier calls
/// nor on the borders between partitions. It is part of the format.
///
/// A refusal names the lowest foreign key or range, so that the order of the program's loops doesn't show.
extension KeyRule {
    /// - Parameter footprint: Must be compact.
    func verdict(on footprint: Footprint, in scope: KeyScope) -> Verdict {
        let reason: String? =
            scope.partition.flatMap { refusal(of: footprint, leaving: $0) }
            ?? (scope.isOnePosition ? refusal(of: footprint, leavingPosition: scope) : nil)
        return reason.map { .refused($0) } ?? .allowed(nil)
    }

    private func refusal(of footprint: Footprint, leavingPosition scope: KeyScope) -> String? {
        if let key = footprint.keys.first(where: { !$0.key.withUnsafeBytes(scope.contains) })?.key {
            return scope.refusal(
                of: "uses the key \(KeyAudit.quoted(key))", reaching: KeyInterval(key: key))
        }
        if let range = footprint.lowestRange(where: { !scope.covers($0) }) {
            return scope.refusal(of: "walks \(range.words)", reaching: range)
        }
        return footprint.hasCounted
            ? scope.refusal(of: "counts or walks all records", reaching: .all) : nil
    }

    private func refusal(of footprint: Footprint, leaving partition: KeyPartition) -> String? {
        let foreignKey: [UInt8]? = footprint.keys.first { !partition.contains($0.key) }?.key
        let foreignRange: KeyInterval? = footprint.lowestRange { !partition.covers($0) }
        var use: String? = foreignKey.map(words) ?? foreignRange.map { words($0, partition) }
        // The count of one record is never what a program means.
        if use == nil, footprint.hasCounted, partitionKey == .wholeKey, level >= .positions {
            use =
                "counts or walks all records, but under the partition key wholeKey it sees only one: "
                + "keep a count in a record and use a transaction, or use readAll"
        }
        return use.map { "a call in the partition \(partition) \($0). \(KeyScope.guide)" }
    }

    private func words(for key: [UInt8]) -> String {
        "uses the key \(KeyAudit.quoted(key)) of the partition \(partitionKey.partition(of: key)): "
            + "give both keys one partition key, or a command each in a transaction"
    }

    private func words(_ range: KeyInterval, _ own: KeyPartition) -> String {
        guard range != .all else { return "replaces or divides all records of its group" }
        // The range leaves the partition at one of its ends.
        let outside: [UInt8] = own.contains(range.start) ? range.end ?? [] : range.start
        let isLonger: Bool = range.start == own.key && !own.isPrefix
        let others: String =
            isLonger
            ? "the partitions of longer keys"
            : "the partition \(partitionKey.partition(of: outside))"
        return
            "walks \(range.words), which reaches into \(others): the partition key is \(partitionKey), "
            + "so walk a prefix that lies in one such partition, or use readAll"
    }

    /// `advance` sees its whole group. It may look for a key of another group only if `nextDeadline` does too.
    func verdict(onAdvance footprint: Footprint, in owned: KeyPart) -> Verdict {
        for (key, use) in footprint.keys
        where (use.contains(.stored) || !use.contains(.probed)) && !owned.contains(key) {
            // Old entries may have left a stray record, which `advance` must be able to delete.
            let isStray: Bool = !use.contains(.stored) && !use.isDisjoint(with: [.found, .deleted])
            if isStray, level >= .positions { continue }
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

extension Footprint {
    fileprivate func lowestRange(where isChosen: (KeyInterval) -> Bool) -> KeyInterval? {
        ranges.filter(isChosen).min {
            $0.start == $1.start ? $0.endsBefore($1) : precedes($0.start, $1.start)
        }
    }
}

extension KeyInterval {
    /// The range as a message names it.
    package var words: String {
        let first: String = KeyAudit.quoted(start)
        guard self != KeyInterval(prefix: start) else { return "the prefix \(first)" }
        return "the range from \(first)" + (end.map { " to \(KeyAudit.quoted($0))" } ?? "")
    }

    fileprivate func endsBefore(_ other: KeyInterval) -> Bool {
        guard let end else { return false }
        return other.end.map { end.lexicographicallyPrecedes($0) } ?? true
    }
}
