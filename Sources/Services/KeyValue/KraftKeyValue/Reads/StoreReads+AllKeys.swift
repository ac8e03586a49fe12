import KraftBase
import RaftCore

/// The reads that visit a store's keys.
extension StoreReads {
    /// How much effort a step of a walk spends on matching keys.
    package static let effortLimit = 1 << 20
    private static let stepSizeBytes = 1 << 20
    /// A walk's position comes with this many bits of the table's layout. Another replica's layout
    /// differs in them, except in one of 65,536 cases.
    package static let layoutBits: UInt64 = 16
    package static let layoutMask: UInt32 = 1 << layoutBits - 1

    /// Executes a step of a walk on a group's store. Replies with the layout, the next position
    /// (0 at the end), the number of visited keys, the number of matching keys, and those keys.
    static func replyWithStep(
        to request: UnsafeRawBufferPointer, from store: borrowing KeyValueStore,
        _ replies: inout ByteWriter
    ) throws(ByteReader.Malformed) {
        var reader = ByteReader(request)
        let layout = try reader.read(UInt32.self)
        let position = try reader.read(UInt32.self)
        let wanted = try reader.read(UInt32.self)
        let pattern = GlobPattern(try reader.read(count: reader.remaining))
        let ownLayout = store.keyLayout & layoutMask
        var (seen, matching, effort) = (0, 0, 0)
        var found = ByteWriter()
        let next = store.walkKeys(from: layout == ownLayout ? position : 0) { key in
            seen += 1
            if pattern.matches(key, effort: &effort) {
                matching += 1
                EditReply.value(key).write(to: &found)
            }
            return seen < wanted && effort < effortLimit && found.count < stepSizeBytes
        }
        for number in [Int(ownLayout), Int(next ?? 0), seen, matching] {
            EditReply.number(Int64(number)).write(to: &replies)
        }
        replies.write(raw: found.bytes)
    }

    /// Replies with the number of keys, and with the first key from a table position that is
    /// derived from `random`.
    static func replyWithSomeKey(
        near random: UnsafeRawBufferPointer, from store: borrowing KeyValueStore,
        _ replies: inout ByteWriter
    ) {
        var reader = ByteReader(random)
        let number = (try? reader.read(UInt64.self)) ?? 0
        let database = try? reader.read(UInt8.self)
        let count = store.keyCount(inDatabase: database)
        EditReply.number(Int64(count)).write(to: &replies)
        var isFound = false
        let start = UInt32(StateEncoder.mix(number) % UInt64(max(1, store.keyPositionCount)))
        for start in [start, 0] where !isFound && count > 0 {
            _ = store.walkKeys(from: start) { key in
                let own = database == nil ? 0 : KeyDatabase.number(of: key)
                guard own == database ?? 0 else { return true }
                let name = key.dropFirst(KeyDatabase.prefix(of: own).count)
                EditReply.value(UnsafeRawBufferPointer(rebasing: name)).write(to: &replies)
                isFound = true
                return false
            }
        }
        if !isFound { EditReply.none.write(to: &replies) }
    }
}
