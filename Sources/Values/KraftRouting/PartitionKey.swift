/// Says which keys of a keyspace belong together. Keys with the same partition key form a *partition*.
///
/// A call with a key sees the records of that key's partition, and no others. A partition is never
/// divided among groups. So a program that is right with one group is right with any number.
///
/// ```swift
/// // "acme/" owns "acme/account" and "acme/issue/7".
/// let partitionKey = PartitionKey.components(1, separator: "/")
/// ```
///
/// A keyspace without a declaration can be given one later. A declaration never changes.
/// See docs/guides/choosing-keys.md.
public struct PartitionKey: Hashable, Sendable {
    /// The declaration as it is stored, in `codeWidth` bits. The lowest byte has the number of components.
    /// The separator's bytes follow, and a set bit ends them. It is 0 if nothing is declared.
    package let code: UInt64

    package static var codeWidth: Int { 41 }
    private static var countLimit: Int { 255 }
    private static var separatorLimitBytes: Int { 4 }

    private init(unchecked code: UInt64) { self.code = code }

    /// Nil unless this is the code of a valid declaration.
    package init?(code: UInt64) {
        self.init(unchecked: code)
        guard !isWholeKeyspace else { return }
        let hasSeparator: Bool = separatorSizeBytes > 0
        guard code >> PartitionKey.codeWidth == 0, code >> (8 + 8 * separatorSizeBytes) == 1,
            hasSeparator == (componentCount > 0)
        else { return nil }
    }

    /// Each key is a partition by itself.
    public static var wholeKey: PartitionKey { PartitionKey(unchecked: 1 << 8) }

    /// All keys are one partition, so a call may use any of them. The keyspace needs to have one group,
    /// and that is never split.
    public static var wholeKeyspace: PartitionKey { PartitionKey(unchecked: 1 << 8 | 2) }

    /// The partition key is a key's beginning, up to and with its `count`th separator. A key with fewer
    /// separators is a partition by itself, so `acme` isn't in the partition `acme/`.
    ///
    /// - Parameter count: From 1 to 255.
    /// - Parameter separator: From 1 to 4 bytes of UTF-8.
    public static func components(_ count: Int, separator: String) -> PartitionKey {
        guard (1...countLimit).contains(count),
            (1...separatorLimitBytes).contains(separator.utf8.count)
        else { return invalid }
        let bytes: UInt64 = separator.utf8.reversed().reduce(1) { $0 << 8 | UInt64($1) }
        return PartitionKey(unchecked: bytes << 8 | UInt64(count))
    }

    /// What a machine has unless it declares a partition key.
    @inlinable package static var undeclared: PartitionKey { PartitionKey() }

    @usableFromInline init() { code = 0 }

    /// A constant can't throw, so the keyspace's opening refuses this value.
    private static var invalid: PartitionKey { PartitionKey(unchecked: 1 << 8 | 1) }

    package var isDeclared: Bool { code != 0 }
    package var isWholeKeyspace: Bool { self == .wholeKeyspace }

    /// Whether a keyspace that was created without a declaration can have this one, with its keys where they are.
    package func canBeDeclared(inPlaceOn placement: KeyPart.Placement) -> Bool {
        isWholeKeyspace || self == .wholeKey || isDeclared && placement == .key
    }

    /// Why no keyspace can have this declaration; nil if one can.
    package var fault: String? {
        guard self == .invalid else { return nil }
        return "a partition key has 1 to \(PartitionKey.countLimit) components, and a separator of "
            + "1 to \(PartitionKey.separatorLimitBytes) bytes"
    }

    /// Empty unless components are declared.
    package var separator: [UInt8] { (0..<separatorSizeBytes).map(separatorByte) }

    private var componentCount: Int { Int(code & 0xFF) }
    private var separatorSizeBytes: Int { max(0, (55 - code.leadingZeroBitCount) / 8) }
    private func separatorByte(_ index: Int) -> UInt8 {
        UInt8(truncatingIfNeeded: code &>> (8 &+ 8 &* index))
    }

    // MARK: Keys

    /// The length of the prefix that all keys of this key's partition have. Nil if the key is a
    /// partition by itself. Separators are found from the left, and don't overlap.
    @inline(__always)
    package func prefixLength(of key: UnsafeRawBufferPointer) -> Int? {
        let size: Int = separatorSizeBytes
        guard size > 0 else { return isWholeKeyspace ? 0 : nil }
        let first: UInt8 = separatorByte(0)
        var missing: Int = componentCount
        var index: Int = 0
        while index &+ size <= key.count {
            guard key[index] == first,
                size == 1 || (1..<size).allSatisfy({ key[index &+ $0] == separatorByte($0) })
            else {
                index &+= 1
                continue
            }
            index &+= size
            missing &-= 1
            if missing == 0 { return index }
        }
        return nil
    }

    /// The bytes of the key's partition key.
    @inline(__always)
    package func bytes(in key: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: key.baseAddress, count: prefixLength(of: key) ?? key.count)
    }

    package func partition(of key: UnsafeRawBufferPointer) -> KeyPartition {
        KeyPartition(key: Array(bytes(in: key)), isPrefix: prefixLength(of: key) != nil)
    }

    package func partition(of key: [UInt8]) -> KeyPartition {
        key.withUnsafeBytes { partition(of: $0) }
    }

    // MARK: Borders

    /// Why no group may own exactly these keys; nil unless one of their borders lies inside a partition.
    package func rejection(to part: KeyPart) -> String? {
        guard separatorSizeBytes > 0, part.placement == .key else { return nil }
        return part.borders.first(where: isInsidePartition).map(rejection)
    }

    /// Why a group must not give these of its keys away; nil unless that divides a partition which is whole.
    /// A declaration in place may have found a partition divided, and moves must be able to join it.
    package func rejection(toTaking part: KeyPart, from owned: KeyPart) -> String? {
        if isWholeKeyspace {
            guard owned.hasAllKeys, part != owned else { return nil }
            return "the keyspace is one partition, which is never divided"
        }
        guard separatorSizeBytes > 0, part.placement == .key else { return nil }
        return part.borders.first { isInsidePartition($0) && isWhole(partition(of: $0), in: owned) }
            .map(rejection)
    }

    private func rejection(toBorder border: [UInt8]) -> String {
        let partition: KeyPartition = partition(of: border)
        return "the border \(KeyOrder.describe(border)) lies inside the partition \(partition), "
            + "which is never divided: put the border at \(partition)"
    }

    private func isInsidePartition(_ border: [UInt8]) -> Bool {
        border.withUnsafeBytes { prefixLength(of: $0) ?? $0.count } < border.count
    }

    /// Whether a group with these keys may have only a part of some partition.
    package func isDivided(by owned: KeyPart) -> Bool {
        guard isDeclared, self != .wholeKey, owned.placement.partitionKey != self else {
            return false
        }
        guard owned.placement == .key, !isWholeKeyspace else { return !owned.hasAllKeys }
        return owned.borders.contains(where: isInsidePartition)
    }

    /// Whether no border of a group with these keys lies inside the partition.
    package func isWhole(_ partition: KeyPartition, in owned: KeyPart) -> Bool {
        guard partition.isPrefix, isDivided(by: owned) else { return true }
        return owned.placement == .key && !isWholeKeyspace
            && !owned.borders.contains { $0 != partition.key && partition.contains($0) }
    }

    /// The borders between partitions that are at or just before these ascending positions of a part.
    package func borders(near positions: [[UInt8]], in part: KeyPart) -> [[UInt8]] {
        guard !isWholeKeyspace else { return part.hasAllKeys ? [] : positions }
        guard isDeclared, part.placement == .key else { return positions }
        var borders: [[UInt8]] = []
        for position in positions {
            let border: [UInt8] = partition(of: position).key
            if border != borders.last ?? part.borders.first, part.contains(position: border) {
                borders.append(border)
            }
        }
        return borders
    }
}

extension KeyPart {
    fileprivate var hasAllKeys: Bool { borders.count == 1 && self == KeyPart(allOf: placement) }
}

extension PartitionKey: CustomStringConvertible {
    /// The declaration as a program spells it, or `none`.
    public var description: String {
        guard isDeclared else { return "none" }
        guard separatorSizeBytes > 0 else { return isWholeKeyspace ? "wholeKeyspace" : "wholeKey" }
        let bytes: [UInt8] = (0..<separatorSizeBytes).map(separatorByte)
        let separator = String(decoding: bytes, as: UTF8.self)
        return "components(\(componentCount), separator: \(separator.debugDescription))"
    }
}

/// The keys that have one partition key. They are one interval in the order of their bytes.
package struct KeyPartition: Hashable, Sendable, CustomStringConvertible {
    /// The partition key, which is also the first key.
    package let key: [UInt8]
    /// Whether the partition has all keys that begin with `key`. If not, it has only `key`.
    package let isPrefix: Bool

    /// The first key after the partition; nil if there is none.
    package var end: [UInt8]? { isPrefix ? KeyOrder.successor(ofPrefix: key) : key + [0] }

    package func contains(_ other: some Collection<UInt8>) -> Bool {
        isPrefix ? other.starts(with: key) : other.elementsEqual(key)
    }

    /// The partition key in quotes.
    package var description: String {
        guard !key.isEmpty || !isPrefix else { return "of all keys" }
        return String(validating: key, as: UTF8.self).map {
            String($0.prefix(100)).debugDescription
        }
            ?? KeyOrder.describe(key)
    }
}
