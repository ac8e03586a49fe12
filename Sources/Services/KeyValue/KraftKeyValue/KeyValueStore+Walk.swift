import KraftMachines

// Visits all keys in small steps, for Redis's `SCAN`, `KEYS` and `RANDOMKEY`. A key's position is
// the number of its record in the table, so the order differs between replicas.

extension KeyValueStore {
    /// Identifies the current numbering. A position is valid only while this stays the same.
    package var keyLayout: UInt32 { table.layout }

    /// The number of positions. Some may be empty.
    package var keyPositionCount: UInt32 { UInt32(table.recordCount) }

    /// A number that changes whenever a key is removed. If a key is missing in two reads with the
    /// same number, it was missing all the time between them. Not the same on all replicas.
    package var removalMark: UInt64 { UInt64(table.layout) << 32 | UInt64(table.removalCount) }

    /// Calls `body` with the keys from a position on, until it returns false. Returns the position
    /// at which to continue; nil after the last key. A key keeps its position as long as it has a
    /// value.
    package func walkKeys(
        from position: UInt32, _ body: (UnsafeRawBufferPointer) -> Bool
    ) -> UInt32? {
        table.walk(from: position, at: clock) { body($0.key) }
    }
}
