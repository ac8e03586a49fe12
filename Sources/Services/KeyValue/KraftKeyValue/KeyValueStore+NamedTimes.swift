import KraftMachines
import RaftCore

/// The store's time on the group's clock, and how far that is ahead of the wall clocks.
struct StoreClock {
    var time: GroupTime
    var leadMilliseconds: UInt64
}

/// A key expires after a duration or at a named time. The record says which, because the two differ
/// when the wall clocks are set: a duration keeps its length, and a named time follows the clocks.
extension KeyValueStore {
    /// Marks a time in `Expiry.at` as the end of a duration, which another key hands on.
    /// The bits are arbitrary, so that no program's time for "never" has them.
    package static var carriedFlag: UInt64 { 0x6B5D << 48 }

    @inline(__always)
    var clock: StoreClock { StoreClock(time: time, leadMilliseconds: clockLeadMilliseconds) }

    func expiry(named time: GroupTime) -> RecordTable.Expiry {
        let unmarked: UInt64 = time.milliseconds ^ KeyValueStore.carriedFlag
        guard unmarked >= RecordTable.Expiry.limit else {
            let end = GroupTime(milliseconds: unmarked)
            return RecordTable.Expiry(end + .milliseconds(clockLeadMilliseconds))
        }
        guard keepsNamedTimes else { return oldExpiry(named: time) }
        return RecordTable.Expiry(time, isNamed: true)
    }

    package func expiresAtNamedTime(_ key: UnsafeRawBufferPointer) -> Bool {
        guard hasNamedTimes, let location = table.find(key, hash: table.hash(of: key)) else {
            return false
        }
        return table.expiry(at: location).isNamed
    }

    package static func namesTime(command bytes: UnsafeRawBufferPointer) -> Bool {
        if bytes.first == EditView.mark {
            var reader = ByteReader(UnsafeRawBufferPointer(rebasing: bytes.dropFirst()))
            while reader.remaining > 0, let edit = try? EditView(from: &reader) {
                if case .at = edit.expiry { return true }
            }
            return false
        }
        if let view = CommandView(bytes) ?? GuardedCommand.view(bytes)?.1 {
            return if case .at = view.expiry { true } else { false }
        }
        guard PlainSetsCommand(bytes) == nil, FinishCommand(bytes) == nil,
            let share = TransactionCommand(bytes)?.share
        else { return false }
        return share.steps.contains { $0.command.withUnsafeBytes(namesTime) }
    }
}
