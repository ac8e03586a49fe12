import KraftMachines

/// Speeds up `apply` and reads. In a large table, most of a lookup's time goes to CPU cache misses. So the
/// store loads the records of the next few commands together, which lets their misses overlap.
extension KeyValueStore {
    /// How many keys are prefetched together. Their records fit into the first-level cache.
    private static var prefetchKeyCount: Int { 32 }
    /// Further keys of one command would push the first ones out of the cache before they are used.
    private static var prefetchKeyLimit: Int { 1_024 }

    /// Brings the records of the next few keys into the processor's cache.
    ///
    /// - Parameter next: Returns a key, or nil after the last one.
    package func prefetch(keys next: () -> UnsafeRawBufferPointer?) {
        let capacity: Int = KeyValueStore.prefetchKeyCount
        withUnsafeTemporaryAllocation(of: RecordTable.Hash.self, capacity: capacity) { hashes in
            var count: Int = 0
            while count < capacity, let key = next() {
                hashes.initializeElement(at: count, to: table.hash(of: key))
                count += 1
            }
            table.prefetch(UnsafeBufferPointer(rebasing: hashes[..<count]))
        }
    }

    /// Brings the records of a transaction's keys into the processor's cache, if they are many.
    func prefetch(_ keys: some Collection<Key>) {
        guard keys.count > KeyValueStore.prefetchKeyCount else { return }
        keys.map { $0.bytes.withUnsafeBytes(table.hash) }.withUnsafeBufferPointer(table.prefetch)
    }

    /// Brings the records that the next commands concern into the processor's cache. Covers at
    /// least one command, and returns the position of the first command that it hasn't covered.
    /// Malformed commands are skipped.
    func prefetch(_ batch: CommittedBatch, from start: Int) -> Int {
        let (capacity, limit) = (KeyValueStore.prefetchKeyCount, KeyValueStore.prefetchKeyLimit)
        return withUnsafeTemporaryAllocation(of: RecordTable.Hash.self, capacity: capacity) {
            hashes in
            var (position, keyCount, count) = (start, 0, 0)
            func add(_ key: UnsafeRawBufferPointer) {
                if count == capacity {
                    table.prefetch(UnsafeBufferPointer(hashes))
                    count = 0
                }
                hashes.initializeElement(at: count, to: table.hash(of: key))
                (keyCount, count) = (keyCount + 1, count + 1)
            }
            while position < batch.count, keyCount < capacity {
                let bytes = batch.entries[position].bytes
                position += 1
                guard bytes.first == EditView.mark else {
                    if let command = CommandView(bytes) { add(command.key) }
                    continue
                }
                var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
                while reader.remaining > 0, keyCount < limit,
                    let edit = try? EditView(from: &reader)
                { add(edit.key) }
            }
            // The misses of a single key can't overlap.
            if count > 1 { table.prefetch(UnsafeBufferPointer(rebasing: hashes[..<count])) }
            return position
        }
    }
}
