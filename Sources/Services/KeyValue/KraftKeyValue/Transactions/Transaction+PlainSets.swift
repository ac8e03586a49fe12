import KraftMachines
import RaftCore

extension Transaction {
    /// A fast path of `KeyValueStore.attempt` for `MSET` and pipelined `SET`s, whose result doesn't depend
    /// on the store. Nil unless each step is one `set` without flags or expiry.
    func resultOfPlainSets(at index: LogIndex) -> TransactionResult? {
        guard allowsBulk else { return nil }
        var changes: [TransactionResult.Change] = []
        changes.reserveCapacity(steps.count)
        var totalBytes: Int = 0
        for step in steps {
            totalBytes += step.command.count
            guard totalBytes <= Transaction.valueLimitBytes, let value = step.plainlySetValue else {
                return nil
            }
            changes.append(
                .init(key: step.key, effect: .record(value: value, version: index, expiry: nil)))
        }
        // The sort is stable, so a key's last value wins.
        var distinct: [TransactionResult.Change] = []
        distinct.reserveCapacity(changes.count)
        for position in changes.indices.sorted(by: {
            precedes(steps[$0].key.bytes, steps[$1].key.bytes)
        }) {
            if distinct.last?.key == changes[position].key { distinct.removeLast() }
            distinct.append(changes[position])
        }
        return TransactionResult(changes: distinct, replies: EditReply.allDone(count: steps.count))
    }
}

extension Transaction.Step {
    fileprivate var plainlySetValue: [UInt8]? {
        command.withUnsafeBytes { EditView(plainSet: $0).map { [UInt8]($0.value) } }
    }
}

extension EditView {
    /// Nil unless the command is one `set` without flags or expiry.
    init?(plainSet command: UnsafeRawBufferPointer) {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        guard command.first == EditView.mark, let edit = try? EditView(from: &reader),
            reader.remaining == 0, edit.operation == .set, edit.flags.isEmpty,
            case .never = edit.expiry, edit.value.count <= KeyValueStore.valueSizeLimitBytes
        else { return nil }
        self = edit
    }
}

extension EditReply {
    static func allDone(count: Int) -> [[UInt8]] {
        var done = ByteWriter()
        EditReply.done.write(to: &done)
        return Array(repeating: done.bytes, count: count)
    }
}
