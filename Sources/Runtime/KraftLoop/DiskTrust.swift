/// Decides whether `KernelWriter` may submit a log write in a mode that could block the event loop.
/// Times are nanoseconds.
///
/// The kernel refuses a non-blocking write whenever the file's modification time needs an update,
/// which is most of the time. That update blocks only on a slow disk. So the loop takes the risk
/// right after the disk has been fast, and stops for a while if it was blocked. A write that the
/// kernel refuses goes to the thread pool.
package struct DiskTrust {
    /// A write that is durable within this time shows that the disk is fast.
    private static let quickWriteLimit: UInt64 = 5_000_000
    /// How long after such a write the loop takes the risk.
    private static let trustDuration: UInt64 = 2_000_000
    /// A submission that takes longer than this has blocked the loop.
    private static let slowSubmitLimit: UInt64 = 1_000_000
    /// The loop may be blocked for at most `1 / waitShare` of its time.
    private static let waitShare: UInt64 = 20

    private var trustedUntil: UInt64 = 0
    private var distrustedUntil: UInt64 = 0

    package init() {}

    package func allowsWaiting(at now: UInt64) -> Bool {
        now >= distrustedUntil && now < trustedUntil
    }

    /// Records that a write has become durable. A slow write ends the trust at once.
    package mutating func noteDurable(begunAt start: UInt64, now: UInt64) {
        trustedUntil = now < start + DiskTrust.quickWriteLimit ? now + DiskTrust.trustDuration : 0
    }

    /// Records how long the system call that submits a write has taken.
    package mutating func noteBegun(calledAt start: UInt64, now: UInt64) {
        guard now > start + DiskTrust.slowSubmitLimit else { return }
        distrustedUntil = now + (now - start) * DiskTrust.waitShare
    }
}
