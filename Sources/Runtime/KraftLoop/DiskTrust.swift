/// Decides whether the loop may begin a write that could block it. Times are nanoseconds.
///
/// The kernel refuses a non-blocking write whenever the file's modification time needs an update,
/// which is most of the time. That update blocks only on a slow disk. So the loop takes the risk
/// right after the disk has been fast.
package struct DiskTrust {
    private static let quickWriteLimit: UInt64 = 5_000_000
    private static let trustDuration: UInt64 = 2_000_000
    private static let slowSubmitLimit: UInt64 = 1_000_000
    /// The loop may be blocked for at most `1 / waitShare` of its time.
    private static let waitShare: UInt64 = 20

    private var trustedUntil: UInt64 = 0
    private var distrustedUntil: UInt64 = 0

    package init() {}

    package func allowsWaiting(at now: UInt64) -> Bool {
        now >= distrustedUntil && now < trustedUntil
    }

    package mutating func noteDurable(begunAt start: UInt64, now: UInt64) {
        trustedUntil = now < start + DiskTrust.quickWriteLimit ? now + DiskTrust.trustDuration : 0
    }

    /// The call that begins a write has returned.
    package mutating func noteBegun(calledAt start: UInt64, now: UInt64) {
        guard now > start + DiskTrust.slowSubmitLimit else { return }
        distrustedUntil = now + (now - start) * DiskTrust.waitShare
    }
}
