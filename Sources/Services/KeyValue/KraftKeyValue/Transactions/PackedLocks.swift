import KraftMachines
import RaftCore

/// The locks of one `PlainSetsCommand`: a copy of its bytes, and a hash table of its keys. They take two
/// allocations, however many keys there are.
struct PackedLocks: Sendable {
    /// Where a key is in `bytes`. Its value follows it. A free slot has no key.
    private struct Slot {
        var tag: UInt16 = 0
        var keyCount: UInt16 = 0
        var start: UInt32 = 0
        var valueCount: UInt32 = 0

        func set(in bytes: UnsafeRawBufferPointer) -> PlainSetsCommand.Pair {
            let middle: Int = Int(start) + Int(keyCount)
            return (
                UnsafeRawBufferPointer(rebasing: bytes[Int(start)..<middle]),
                UnsafeRawBufferPointer(rebasing: bytes[middle..<middle + Int(valueCount)])
            )
        }
    }

    let head: TransactionHead
    let index: LogIndex
    private let time: GroupTime
    private let bytes: [UInt8]
    /// Linear probing. The count is a power of two, and at least half of the slots are free.
    private var slots: [Slot]
    private(set) var count: Int = 0
    /// As `TransactionTable.sizeBytes` counts.
    private(set) var sizeBytes: Int = 0

    /// - Parameter seed: Of the hashes. All later calls need the same one.
    init(_ command: PlainSetsCommand, at index: LogIndex, _ time: GroupTime, seed: UInt64) {
        head = command.head
        self.index = index
        self.time = time
        bytes = [UInt8](command.bytes)
        let bitCount: Int = Int.bitWidth - (command.sets.count - 1).leadingZeroBitCount
        slots = Array(repeating: Slot(), count: 2 << bitCount)
        // A key's last value wins.
        for (key, value) in command.sets.reversed() {
            let hash: RecordTable.Hash = RecordTable.hash(of: key, seed: seed)
            let position: Int = position(of: key, hash)
            guard slots[position].keyCount == 0, let base = command.bytes.baseAddress,
                let start = key.baseAddress
            else { continue }
            slots[position] = Slot(
                tag: UInt16(truncatingIfNeeded: hash.rawValue), keyCount: UInt16(key.count),
                start: UInt32(start - base), valueCount: UInt32(value.count))
            count += 1
            sizeBytes += key.count + value.count
        }
    }

    /// The key's slot, or the free one that it would get.
    @inline(__always)
    private func position(of key: UnsafeRawBufferPointer, _ hash: RecordTable.Hash) -> Int {
        let mask: Int = slots.count - 1
        var position: Int = Int(hash.rawValue >> 32) & mask
        while case let slot = slots[position], slot.keyCount > 0 {
            if slot.tag == UInt16(truncatingIfNeeded: hash.rawValue),
                bytes.withUnsafeBytes({ RecordTable.areEqual(slot.set(in: $0).key, key) })
            {
                break
            }
            position = (position + 1) & mask
        }
        return position
    }

    func contains(_ key: UnsafeRawBufferPointer, _ hash: RecordTable.Hash) -> Bool {
        slots[position(of: key, hash)].keyCount > 0
    }

    func contains(where isWanted: (_ key: UnsafeRawBufferPointer) -> Bool) -> Bool {
        bytes.withUnsafeBytes { bytes in
            slots.contains { $0.keyCount > 0 && isWanted($0.set(in: bytes).key) }
        }
    }

    /// Calls `body` with the sets of these keys, and returns true. Returns false instead unless the
    /// keys are exactly the locked ones, in ascending order.
    func withSets(
        of keys: EncodedKeys, seed: UInt64, _ body: ([PlainSetsCommand.Pair]) -> Void
    ) -> Bool {
        guard keys.count == count else { return false }
        return bytes.withUnsafeBytes { bytes in
            var sets: [PlainSetsCommand.Pair] = []
            sets.reserveCapacity(count)
            for key in keys {
                let slot: Slot = slots[position(of: key, RecordTable.hash(of: key, seed: seed))]
                guard slot.keyCount > 0, sets.last.map({ precedes($0.key, key) }) ?? true else {
                    return false
                }
                sets.append(slot.set(in: bytes))
            }
            body(sets)
            return true
        }
    }

    /// In the order of their keys.
    var unpacked: [TransactionTable.Lock] {
        bytes.withUnsafeBytes { bytes in
            slots.compactMap { $0.keyCount > 0 ? $0.set(in: bytes) : nil }
                .sorted { precedes($0.key, $1.key) }
                .map { set in
                    guard let key = KeyBytes(copying: set.key) else {
                        preconditionFailure("an edit's key is valid")
                    }
                    return TransactionTable.Lock(
                        key: key, head: head, index: index, time: time,
                        effect: .record(value: [UInt8](set.value), version: index, expiry: nil))
                }
        }
    }
}
