import KraftServer

/// Extra input memory for a Redis client that sends a whole pipeline before it reads any answer.
///
/// The server executes no more commands until the client reads, and the client doesn't read until
/// it has sent everything. If the server also stopped receiving, the two would deadlock.
struct PipelineRoom {
    /// A client that has read nothing for so long is probably still sending.
    static let stallNanoseconds: UInt64 = 20_000_000
    /// A client that has stalled for this long gets an error if there is no more memory for it.
    private static let refusalNanoseconds: UInt64 = 2_000_000_000
    private static let stepBytes = 1 << 20

    enum Verdict { case read, wait, refuse }

    /// The bytes taken from the port's budget, which `release` gives back.
    private(set) var byteCount = 0

    /// Decides whether to keep receiving from a client whose pending commands fill its memory.
    ///
    /// - `stalled`: for how many nanoseconds the client has read none of its answers.
    mutating func grow(stalled: UInt64, _ memory: inout BodyBudget) -> Verdict {
        guard stalled >= PipelineRoom.stallNanoseconds else { return .wait }
        guard byteCount < memory.limitBytes / 2, memory.take(PipelineRoom.stepBytes) else {
            return stalled >= PipelineRoom.refusalNanoseconds ? .refuse : .wait
        }
        byteCount += PipelineRoom.stepBytes
        return .read
    }

    mutating func release(_ memory: inout BodyBudget) {
        memory.give(byteCount)
        byteCount = 0
    }
}
