import KraftRouting
import RaftCore

/// Deletes a tenant's keys, without a command of the program.
extension TransactionalMachine {
    /// How many keys one entry deletes. Part of the format.
    private static var discardLimit: Int { 500 }

    /// Deletes the first keys of an interval, unless a transaction needs them. The decisions of
    /// transactions stay, because other groups may ask for them.
    ///
    /// - Returns: Whether no key is left.
    mutating func discard(_ interval: KeyInterval) -> Bool {
        guard let whole = KeyPart(.key, from: interval.start, to: interval.end),
            !program.holds.overlaps(KeySet([interval])),
            transactions.lock(from: interval.start, before: interval.end, upTo: LogIndex(.max))
                == nil
        else { return false }
        var keys: [[UInt8]] = []
        func collect(_ key: UnsafeRawBufferPointer) -> Bool {
            guard interval.contains(key) else { return false }
            keys.append(Array(key))
            return keys.count < Self.discardLimit
        }
        if let relational {
            relational.visitKeys(in: interval, collect)
            relational.discard(keys)
        } else {
            if let storage = support.storage(of: machine) {
                storage.tree.visit(from: storage.tree.location(of: interval.start)) {
                    collect($0.key)
                }
            }
            dropFromMachine(keys.count < Self.discardLimit ? whole : KeyPart(only: keys))
        }
        return keys.count < Self.discardLimit
    }
}
