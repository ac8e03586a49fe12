import KraftRouting

/// The keys that one call with a key may use. No border can ever part them, so what the call does is the
/// same with one group and with any number.
///
/// They are the call's partition. Without a partition key, they are the keys at the position of the call's
/// own: that key, those with its `{tag}`, or those with its key function's value. The same holds in a
/// partition that was divided before it was declared, until its keys are joined.
package struct KeyScope {
    package static var guide: String { "See docs/guides/choosing-keys.md" }

    package let key: [UInt8]
    package let partitionKey: PartitionKey
    /// Nil unless a partition key is declared.
    package let partition: KeyPartition?
    /// Tells the positions of keys. Nil if the call may use its whole partition.
    private let positions: KeyPart?

    /// - Parameter owned: The keys of the call's group.
    package init(of key: [UInt8], under partitionKey: PartitionKey, in owned: KeyPart) {
        self.key = key
        self.partitionKey = partitionKey
        partition = partitionKey.isDeclared ? partitionKey.partition(of: key) : nil
        positions = partition.map { partitionKey.isWhole($0, in: owned) } == true ? nil : owned
    }

    package var isOnePosition: Bool { positions != nil }

    package func contains(_ other: UnsafeRawBufferPointer) -> Bool {
        guard partition?.contains(other) != false else { return false }
        guard let positions, !key.elementsEqual(other) else { return true }
        return positions.canLookUpKeys && positions.placement != .key
            && positions.position(ofKey: other) == key.withUnsafeBytes(positions.position(ofKey:))
    }

    package func covers(_ range: KeyInterval) -> Bool {
        guard partition?.covers(range) != false else { return false }
        guard let placement = positions?.placement, !range.isEmpty else { return true }
        // All keys of a range have one position only if they all have one tag.
        return Array(range.commonPrefix).withUnsafeBytes { prefix in
            let isHashed: Bool = placement != .key && !placement.isFunction
            return (range.isOneKey || isHashed && placement.hashing.hasTag(prefix))
                && contains(prefix)
        }
    }

    // MARK: Messages

    /// Refuses a call that has left its position, but no declared partition.
    ///
    /// - Parameter use: What the call does, such as `counts all records`.
    /// - Parameter range: The keys that it has asked for.
    package func refusal(of use: String, reaching range: KeyInterval) -> String {
        let call: String = "a call with the key \(KeyAudit.quoted(key)) \(use)"
        guard let partition else {
            return "\(call), but its machine declares no partition key: "
                + "\(declaration(reaching: Array(range.commonPrefix))). \(KeyScope.guide)"
        }
        let remedy: String =
            partitionKey.isWholeKeyspace
            ? "merge its groups into one with cluster.merge"
            : "join its keys with cluster.merge, or with cluster.isolate(prefix: \(partition), in:)"
        return "\(call), but several groups own keys of the partition \(partition): \(remedy). "
            + "\(KeyScope.guide)#declaring-a-partition-key-later"
    }

    /// The line with the smallest number of components under which the call's key and a prefix are together.
    private func declaration(reaching prefix: [UInt8]) -> String {
        let sharedCount: Int = zip(key, prefix).prefix { $0 == $1 }.count { _ in true }
        // A key such as "ada" is in the partition "ada/" once it is spelled with the separator.
        let candidates: ArraySlice<UInt8> = prefix.prefix(
            sharedCount == key.count ? sharedCount + 1 : sharedCount)
        let index: Int? = candidates.firstIndex { "/:|.#-_".utf8.contains($0) }
        guard positions?.placement.isFunction == false, let index else {
            return
                "add `static let partitionKey = PartitionKey.wholeKeyspace`, or use a transaction or readAll"
        }
        let separator = String(decoding: [prefix[index]], as: UTF8.self)
        return
            "add `static let partitionKey = PartitionKey.\(PartitionKey.components(1, separator: separator))`"
            + (index < key.count
                ? "" : ", and give the call the key \(KeyAudit.quoted(prefix[...index]))")
    }
}
