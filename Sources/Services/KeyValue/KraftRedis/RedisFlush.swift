import KraftBase
import KraftKeyValue

/// A `FLUSHDB` or `FLUSHALL` that takes effect in several groups at one moment: see `FlushHold`. Each
/// round is one run, with a call to each group.
final class RedisFlush {
    private static let tooLate: String = "TRYAGAIN the flush took too long"

    /// What follows once the holds are released.
    private enum Ending {
        case success
        case failure(String)
        /// Keys have moved before any were removed, so the flush begins again.
        case restart
    }

    private var id: UInt64
    /// Nil for all databases.
    private let database: Int?
    /// Nil in the first round, which only reads. So a lost group or a stuck lock fails the flush before
    /// it holds up other clients.
    private(set) var step: FlushHold.Step?
    /// The groups of the last round.
    private var groups: RedisGroups
    /// A later removal might find that some holds have expired. Nil before the holds are taken.
    private var removalDeadline: GroupTime?
    /// Whether some group may have removed its keys.
    private var hasRemoved: Bool = false
    private var restartCount: Int = 0
    private var ending: Ending = .success

    init(id: UInt64, database: Int?, _ groups: RedisGroups) {
        self.id = id
        self.database = database
        self.groups = groups
    }

    var isRemoving: Bool { step == .clear }

    /// Adds the next round to the run, which must be empty.
    func begin(_ run: inout RedisRun, in current: RedisGroups?, at now: GroupTime) {
        if step == .acquire, removalDeadline == nil {
            removalDeadline = now + FlushHold.timeLimit * 2 / 3
        }
        if isRemoving, current?.mark != groups.mark { followKeys() }
        if step != .release, now > removalDeadline ?? .never { fail(RedisFlush.tooLate) }
        groups = current ?? groups
        run.begin(step == nil ? .reads : .writes, nil)
        for group in groups.numbers {
            run.addCall(of: group) { call in
                if let step {
                    call.edits = step.command(id: id, database: database)
                } else {
                    call.read(.keyCount, UnsafeRawBufferPointer(start: nil, count: 0))
                }
            }
        }
    }

    /// Ends a round, and empties the run. Returns true if it has written the answer.
    func finish(_ run: inout RedisRun, _ out: inout RedisWriter) -> Bool {
        defer { run.removeAll() }
        if isRemoving,
            run.calls.contains(where: { RedisFlush.error(of: $0) == nil || $0.isOutcomeUnknown })
        {
            hasRemoved = true
        }
        let error: String? = run.calls.filter { !$0.hasMoved }.compactMap(RedisFlush.error).first
        if run.hasMoved, error == nil || step == .release,
            restartCount < RedisServerStream.restartLimit
        {
            followKeys()
            return false
        }
        switch (step, error ?? (run.hasMoved ? RedisServerStream.movingKeys : nil)) {
        case (.release, _): return end(ending, &out)
        case (nil, let error?): return end(.failure(error), &out)
        case (_, let error?): fail(error)
        case (nil, nil): step = .acquire
        case (.acquire, nil): step = .clear
        case (_, nil): release(then: .success)
        }
        return false
    }

    /// Chooses the next step after keys have moved. The first and the last round are just repeated.
    private func followKeys() {
        restartCount += 1
        guard step != nil, step != .release else { return }
        if restartCount > RedisServerStream.restartLimit {
            fail(RedisServerStream.movingKeys)
        } else if hasRemoved {
            step = .acquire
        } else {
            // A merge may take long, and other clients shouldn't wait for it.
            release(then: .restart)
        }
    }

    private func fail(_ error: String) {
        release(then: .failure(hasRemoved ? RedisRun.partialFlush(error) : error))
    }

    private func release(then next: Ending) {
        step = .release
        ending = next
    }

    private func end(_ ending: Ending, _ out: inout RedisWriter) -> Bool {
        switch ending {
        case .success: out.simple("OK")
        case .failure(let error): out.error(error)
        case .restart:
            // A late release must not end the next holds.
            id &+= 1
            step = nil
            removalDeadline = nil
            return false
        }
        return true
    }

    private static func error(of call: RedisRun.Call) -> String? {
        call.error
            ?? call.replies.bytes.withUnsafeBytes { bytes in
                var reader = ByteReader(bytes)
                let isLate: Bool = ((try? EditReply(from: &reader)) ?? .none) == EditReply.none
                return isLate ? tooLate : nil
            }
    }
}
