import KraftMachines
import RaftCore

// Eviction deletes the least used keys when memory is short. `Evictor` asks a group's leader for
// the command, and proposes it.
//
// The command is, little-endian: the byte 14, then for each key its version (8 bytes), its length
// (2 bytes) and its bytes. The reply is the number of keys that were removed (4 bytes).

/// Only the leader knows which keys were used. So it names its victims, and all replicas remove the
/// same ones.
extension KeyValueStore {
    static let evictionMark: UInt8 = 14
    /// The most victims in one command. Other groups wait while victims are picked and removed.
    private static let victimLimit = 4_096
    private static let victimSizeLimitBytes = 256 << 10

    /// Notes that a key was read. This changes neither the content nor the digest.
    package mutating func noteUse(of key: UnsafeRawBufferPointer) {
        if let location = table.find(key, hash: table.hash(of: key)) { table.noteUse(at: location) }
    }

    /// Returns a command that evicts about `perMille` thousandths of the content, choosing the
    /// least used keys. It spares keys that clients use as locks, and keys that transactions have
    /// locked. Empty if no victim was found. This changes neither the content nor the digest.
    package mutating func eviction(perMille: Int) -> [UInt8] {
        var writer = ByteWriter()
        writer.write(KeyValueStore.evictionMark)
        var (count, wantedBytes) = (0, contentSizeBytes / 1_000 * perMille + 1)
        let transactions = transactions
        table.findUnused(among: 16 * KeyValueStore.victimLimit) { record in
            guard !record.expiry.isLock, transactions.lock(on: record.key) == nil else {
                return true
            }
            writer.write(record.version.rawValue)
            writer.write(UInt16(record.keyCount))
            writer.write(raw: record.key)
            (count, wantedBytes) = (count + 1, wantedBytes - record.bytes.count)
            return wantedBytes > 0 && count < KeyValueStore.victimLimit
                && writer.count < KeyValueStore.victimSizeLimitBytes
        }
        return count == 0 ? [] : writer.bytes
    }

    /// Calls `body` with each victim's key and version. Stops and returns false if the command is
    /// malformed.
    @discardableResult
    static func forEachVictim(
        in command: UnsafeRawBufferPointer, _ body: (UnsafeRawBufferPointer, LogIndex) -> Void
    ) -> Bool {
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
        repeat {
            guard let version = try? reader.read(UInt64.self),
                let count = try? reader.read(UInt16.self),
                let key = try? reader.read(count: Int(count))
            else { return false }
            body(key, LogIndex(version))
        } while reader.remaining > 0
        return true
    }

    /// Removes the victims, except those that were written or locked since they were picked.
    /// Returns how many it removed; nil for a malformed command.
    mutating func evict(_ command: UnsafeRawBufferPointer) -> UInt32? {
        guard KeyValueStore.forEachVictim(in: command, { _, _ in }) else { return nil }
        var count: UInt32 = 0
        KeyValueStore.forEachVictim(in: command) { key, version in
            guard let location = table.find(key, hash: table.hash(of: key)),
                table.version(at: location) == version, !table.expiry(at: location).isLock,
                lock(on: key) == nil
            else { return }
            table.remove(at: location)
            count += 1
        }
        return count
    }

    // MARK: When the memory is full

    /// Whether a command may need more memory. A full node refuses only such commands.
    public static func addsData(_ command: Command) -> Bool {
        switch command {
        case .put, .append, .increment: true
        case .delete, .expire: false
        }
    }

    public static func addsData(encoded command: UnsafeRawBufferPointer) -> Bool {
        if command.first == evictionMark { return false }
        if command.first == EditView.mark {
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: command.dropFirst()))
            while reader.remaining > 0, let edit = try? EditView(from: &reader) {
                switch edit.operation {
                case .set, .append, .increment, .overwrite, .addFraction: return true
                case .delete, .expire, .removeAll, .read, .readExpiry: continue
                }
            }
            return false
        }
        if let view = CommandView(command) ?? GuardedCommand.view(command)?.1 {
            return view.operation != .delete && view.operation != .expire
        }
        if let claim = ClaimCommand(command) { return claim.addsData }
        return TransactionCommand(command)?.addsData { addsData(encoded: $0) } ?? true
    }
}
