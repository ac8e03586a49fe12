import KraftRouting

/// Shows a call with a key only its partition, so that what it does can't depend on which other records
/// its group has. `KeyRule` refuses the call afterwards if it has asked for those.
extension FootprintRecorder {
    /// Nil unless the code that runs is a call with a key, and its machine declares a partition key.
    package var partition: KeyPartition? {
        hasPartition ? ownKey.map(partitionKey.partition(of:)) : nil
    }

    @inline(__always)
    var hasPartition: Bool { partitionKey.isDeclared && ownKey != nil }

    /// Notes a key that isn't the call's own, and returns whether the call may see its record.
    @inline(never)
    mutating func noteOther(_ key: UnsafeRawBufferPointer, _ use: Footprint.Use) -> Bool {
        let isInside: Bool = isInPartition(key)
        hasUsedPartition = true
        if !isInside || notesPartition { update { $0.note(key, use) } }
        return isInside || !hasPartition
    }

    @inline(__always)
    private func isInPartition(_ key: UnsafeRawBufferPointer) -> Bool {
        guard let ownKey, let length = partitionKey.prefixLength(of: ownKey), length <= key.count
        else { return false }
        return isSame(
            UnsafeRawBufferPointer(start: ownKey.baseAddress, count: length),
            UnsafeRawBufferPointer(start: key.baseAddress, count: length))
    }

    /// Notes a range that the program has asked for, and returns the keys of it that the call sees.
    mutating func noteWalk(of range: KeyInterval) -> KeyInterval {
        guard let partition else {
            note(range)
            return range
        }
        guard let walked = partition.keys(walkedIn: range) else {
            note(range)
            return KeyInterval(start: partition.key, end: partition.key)
        }
        hasUsedPartition = true
        if notesPartition { note(walked) }
        if range.end == nil, partitionKey == .wholeKey { _ = noteCount() }
        return walked
    }

    /// Notes that the run depends on all records that it sees. Returns their keys, unless it sees all.
    mutating func noteCount() -> KeyInterval? {
        let seen: KeyInterval? = partition?.interval
        hasUsedPartition = true
        if seen == nil || notesPartition || partitionKey == .wholeKey {
            update { $0.noteCount(of: seen ?? .all) }
        }
        return seen
    }

    /// Notes a record that was reached by an index.
    mutating func noteVisit(to key: UnsafeRawBufferPointer) {
        guard hasPartition else { return update { $0.noteVisit(to: key, within: .all) } }
        guard isInPartition(key) else { return note(key, .found) }
        guard notesPartition else { return }
        update { [partitionKey] in
            $0.noteVisit(to: key, within: partitionKey.partition(of: key).interval)
        }
    }
}

extension KeyedStateMachine {
    /// Calls `longPollTimeout(for:)`, which sees the same partition as the query's answer.
    @inline(__always)
    package func waitTime(for query: Query) -> Duration? {
        Self.partitionKey.isDeclared ? waitTimeInPartition(for: query) : longPollTimeout(for: query)
    }

    @inline(never)
    private func waitTimeInPartition(for query: Query) -> Duration? {
        guard let key = Self.key(of: query) else { return longPollTimeout(for: query) }
        var footprint: Footprint?
        return key.withUnsafeBytes {
            FootprintRecorder.record(besides: $0, under: Self.partitionKey, into: &footprint) {
                longPollTimeout(for: query)
            }
        }
    }
}
