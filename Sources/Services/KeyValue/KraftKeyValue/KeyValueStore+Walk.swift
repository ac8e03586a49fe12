import KraftMachines

// Visits all keys in small steps, in an order that differs between replicas.

extension KeyValueStore {
    /// Positions of keys are valid as long as this doesn't change.
    package var keyLayout: UInt32 { table.layout }

    /// The number of positions. Some may be empty.
    package var keyPositionCount: UInt32 { UInt32(table.recordCount) }

    /// A number that changes whenever a key is removed. While it stays the same, a key that has no value
    /// never had one in between. Not the same on all replicas.
    package var removalMark: UInt64 { UInt64(table.layout) << 32 | UInt64(table.removalCount) }

    /// Calls `body` with the keys from a position on, until it returns false. Returns the position
    /// at which to continue; nil after the last key. A key keeps its position as long as it has a
    /// value.
    package func walkKeys(
        from position: UInt32, _ body: (UnsafeRawBufferPointer) -> Bool
    ) -> UInt32? {
        table.walk(from: position, at: time) { body($0.key) }
    }
}
