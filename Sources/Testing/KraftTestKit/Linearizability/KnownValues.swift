/// A key's value at each version, as far as the answers of a history tell. `KeyValueModel` uses
/// these values to prune the search for a linearization.
///
/// A read gives a version's value directly. For an append, the value follows from later reads: if
/// nothing can have replaced the value in between, the later value begins with the earlier one, and
/// the answer to the append tells how long that was.
///
/// These values are the same in every possible order, so a search can abandon an order at the first
/// write that leaves another value.
///
/// A version is a log index. An operation is *heard* if its client got an answer, and *unheard* if
/// its outcome is unknown.
struct KnownValues {
    typealias Operation = KeyValueModel.Operation
    typealias Answer = KeyValueModel.Answer

    private struct Append {
        var piece: [UInt8]
        /// The length of the whole value afterwards.
        var length: Int?
    }

    private(set) var values: [UInt64: [UInt8]] = [:]
    private let unheard: [Operation]

    /// - `taken`: the log indexes that belong to other keys.
    init(
        _ heard: [(operation: Operation, answer: Answer)], _ unheard: [Operation],
        _ taken: TakenIndexes
    ) {
        self.unheard = unheard
        var appends: [UInt64: Append] = [:]
        var written: Set<UInt64> = []
        var named: Set<UInt64> = []
        for (operation, answer) in heard {
            guard let version = answer.version, version > 0 else {
                // A write at an unknown index could be anywhere in between.
                if answer.isWrite { return }
                continue
            }
            named.insert(version)
            if answer.isWrite { written.insert(version) }
            switch (operation, answer) {
            case (_, .value(let value, _)): values[version] = value
            case (.append(let piece), .appended(let length, _)):
                appends[version] = Append(piece: piece, length: length)
            default: break
            }
        }
        guard !appends.isEmpty else { return }
        let order = named.sorted()
        // Go backwards, so that each value that is derived can reveal the one before it.
        for (earlier, version) in zip(order, order.dropFirst()).reversed() {
            guard values[earlier] == nil, let append = appends[earlier],
                let value = values[version]
            else { continue }
            let room = taken.freeCount(after: earlier, before: version)
            if !written.contains(version) {
                // This version comes from an unheard write.
                values[earlier] = start(of: value, after: append, writes: room + 1)
            } else if let next = appends[version], value.hasSuffix(next.piece) {
                let before = Array(value.dropLast(next.piece.count))
                values[earlier] = start(of: before, after: append, writes: room)
            }
        }
    }

    /// The value after an append that was followed by at most `writes` unheard writes and then had
    /// this value; nil if that can't be determined.
    private func start(of value: [UInt8], after append: Append, writes: UInt64) -> [UInt8]? {
        if writes == 0 { return value }
        guard let length = append.length, length <= value.count,
            !canBeMade(value, byWrites: writes)
        else { return nil }
        return Array(value.prefix(length))
    }

    /// Whether at most `limit` unheard writes alone may have made this value, whatever was there
    /// before.
    private func canBeMade(_ value: [UInt8], byWrites limit: UInt64) -> Bool {
        // The fewest writes that lead to each length.
        var fewest = [UInt64?](repeating: nil, count: value.count + 1)
        var pieces: [[UInt8]] = []
        for operation in unheard {
            switch operation {
            case .put(let start, _): if value.starts(with: start) { fewest[start.count] = 1 }
            case .delete: fewest[0] = 1
            case .append(let piece): if !piece.isEmpty { pieces.append(piece) }
            case .increment:
                // The result may have been any number.
                if value.first.map(KeyValueModel.isNumeric) ?? false { return true }
            case .get: break
            }
        }
        for length in value.indices {
            guard let writes = fewest[length], writes < limit else { continue }
            for piece in pieces where value[length...].starts(with: piece) {
                let end = length + piece.count
                fewest[end] = min(fewest[end] ?? .max, writes + 1)
            }
        }
        return (fewest[value.count] ?? .max) <= limit
    }
}

extension [UInt8] {
    fileprivate func hasSuffix(_ end: [UInt8]) -> Bool {
        count >= end.count && self[(count - end.count)...] == end[...]
    }
}
