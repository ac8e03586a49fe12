/// Whether the loop may begin a write that could make it wait. Times are nanoseconds.
///
/// A write that must not wait is refused whenever the file's time of change is to be updated, which is most of the time. That
/// update waits only for a disk that is slow. So the loop risks it right after the disk has been quick.
package struct DiskTrust {
    private static let quickWrite: UInt64 = 5_000_000
    private static let span: UInt64 = 2_000_000
    private static let longBeginning: UInt64 = 1_000_000
    /// The loop waits for at most one part in so many of its time.
    private static let waitShare: UInt64 = 20

    private var trustedUntil: UInt64 = 0
    private var waryUntil: UInt64 = 0

    package init() {}

    package func allowsWaiting(at now: UInt64) -> Bool { now >= waryUntil && now < trustedUntil }

    package mutating func noteDurable(begunAt start: UInt64, now: UInt64) {
        trustedUntil = now < start + DiskTrust.quickWrite ? now + DiskTrust.span : 0
    }

    /// The call that begins a write has returned.
    package mutating func noteBegun(calledAt start: UInt64, now: UInt64) {
        guard now > start + DiskTrust.longBeginning else { return }
        waryUntil = now + (now - start) * DiskTrust.waitShare
    }
}
