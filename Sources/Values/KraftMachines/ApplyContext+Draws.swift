import CKraftThread
import RaftCore

/// Ids and random numbers that are the same on all replicas.
///
/// Each number is a hash of the group's name, the entry, the run within that entry, and a count of the numbers
/// that the run has drawn. Programs store the results, so their calculation must never change.
extension ApplyContext {
    /// Returns a new id, in the form of a random UUID's `uuidString`. Use it in place of `UUID()`.
    ///
    /// Each call returns another id, also for the commands of one transaction and in other groups. All replicas
    /// get the same ids, provided that they make their calls in the same order. An id is no secret, because
    /// anybody can calculate it: make a password or a token in the caller, and put it into the command.
    ///
    /// The ids begin anew whenever another context is asked. So don't take turns between two contexts: in a
    /// batch of your own, make all ids of a command before those of the next.
    public func makeID() -> String {
        // These bits say that the UUID is of version 4.
        let high: UInt64 = draw() & ~0xF000 | 0x4000
        let low: UInt64 = draw() >> 2 | 1 << 63
        let digits: String = String(UInt128(high) << 64 | UInt128(low), radix: 16, uppercase: true)
        var id: [UInt8] = Array(repeating: UInt8(ascii: "0"), count: 32 - digits.utf8.count)
        id += digits.utf8
        for position in [20, 16, 12, 8] { id.insert(UInt8(ascii: "-"), at: position) }
        return String(decoding: id, as: UTF8.self)
    }

    /// Returns a random number that is the same on all replicas. Like an id, it is no secret.
    ///
    /// - Parameter range: The numbers to choose from.
    public func random(in range: ClosedRange<Int>) -> Int { draw(from: range) }

    /// Returns a random number that is the same on all replicas. Like an id, it is no secret.
    ///
    /// - Parameter range: The numbers to choose from. It must not be empty.
    public func random(in range: Range<Int>) -> Int { draw(from: ClosedRange(range)) }

    private func draw(from range: ClosedRange<Int>) -> Int {
        let count: UInt64 = UInt64(truncatingIfNeeded: range.upperBound &- range.lowerBound) &+ 1
        var product: (high: UInt64, low: UInt64)
        // Lemire's method. The standard library's may change with the version of Swift.
        repeat {
            let number: UInt64 = draw()
            guard count != 0 else { return Int(truncatingIfNeeded: number) }
            product = number.multipliedFullWidth(by: count)
        } while product.low < (0 &- count) % count
        return range.lowerBound &+ Int(truncatingIfNeeded: product.high)
    }

    // MARK: Runs

    /// The context for one of several runs of the program's code in this entry. Its numbers begin anew.
    ///
    /// - Parameter run: Tells the run from the entry's others. A command of a transaction has its position in the share.
    package func beginning(run: UInt64) -> ApplyContext {
        Draws.restart()
        var context: ApplyContext = self
        context.run = run
        return context
    }

    /// The context for `advance`, which may precede the entry's command.
    package func beginningAdvance() -> ApplyContext { beginning(run: .max) }

    private func draw() -> UInt64 {
        let words: (UInt64, UInt64, UInt64, UInt64) = (
            origin.littleEndian, index.rawValue.littleEndian, time.milliseconds.littleEndian,
            run.littleEndian
        )
        return withUnsafeBytes(of: words) {
            StableHash.xxh3($0, seed: Draws.count(in: StableHash.xxh3($0, seed: 0)))
        }
    }
}

/// Counts the numbers that this thread has drawn. A context is a constant, so it can't do that itself.
@usableFromInline
enum Draws {
    /// Must precede each run that may have the same context as this thread's last: that of another replica
    /// in this process, or the same command once more.
    @usableFromInline
    static func restart() { kraft_thread_draws().pointee.in_run = 0 }

    /// Rises with each number.
    static var total: UInt64 { kraft_thread_draws().pointee.total }

    /// Counts a number, and returns how many the run has drawn before.
    fileprivate static func count(in run: UInt64) -> UInt64 {
        let draws: UnsafeMutablePointer<kraft_draws> = kraft_thread_draws()
        let count: UInt64 = draws.pointee.run == run ? draws.pointee.in_run : 0
        draws.pointee = kraft_draws(run: run, in_run: count + 1, total: draws.pointee.total &+ 1)
        return count
    }
}
