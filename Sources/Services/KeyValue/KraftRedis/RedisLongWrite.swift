import KraftBase
import KraftKeyValue

/// Turns a write of many thousands of keys into a transaction, in steps between which the node serves
/// others. Nothing is sent before the transaction is whole. The reader keeps the command meanwhile.
final class RedisLongWrite {
    private static let stepKeyCount: Int = 8_192

    private let command: RedisCommand
    private var call: RedisRun.Call = RedisRun.Call(group: 0, transaction: Transaction())
    private var nextArgument: Int = 1

    /// Nil unless the reader's command is such a write, and valid.
    init?(_ command: RedisCommand, _ reader: borrowing RedisReader) {
        guard reader.count > RedisRun.quickArgumentLimit,
            [.mset, .msetnx, .del, .unlink].contains(command),
            (reader.count - 1).isMultiple(of: command.keys.step),
            RedisRun.weight(command, reader) > RedisRun.entryLimitBytes,
            case .success = RedisRun.group(command, reader, { _ in 0 })
        else { return nil }
        self.command = command
        call.transaction?.allowsBulk = true
    }

    /// Takes one step. The last one puts the transaction into the empty `run`, and returns true.
    func advance(_ reader: borrowing RedisReader, _ run: inout RedisRun) -> Bool {
        for _ in 0..<RedisLongWrite.stepKeyCount where nextArgument < reader.count {
            let index: Int = nextArgument
            reader.withArgument(index) { key in
                guard command.keys.step == 2 else { return call.edits.add(.delete, key: key) }
                reader.withArgument(index + 1) { call.edits.add(.set, key: key, value: $0) }
            }
            call.endStep(on: reader[index])
            nextArgument += command.keys.step
        }
        guard nextArgument == reader.count else { return false }
        let count: Int = command.keyCount(among: reader.count)
        switch command {
        case .mset: run.begin(.transaction, .allSet(count))
        case .msetnx:
            call.requireMissingKeys()
            run.begin(.transaction, .allAdded(count))
        default: run.begin(.transaction, .count(count))
        }
        run.addCall(of: 0) { $0 = call }
        run.hasWrites = true
        return true
    }
}
