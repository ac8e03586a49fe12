import KraftServer

/// Memory for the commands of a client that sends a whole pipeline before it reads an answer. Its answers wait for it, and
/// its commands for the answers. If nobody read on, each side would wait for the other forever.
struct PipelineRoom {
    /// A client that has read nothing for so long is probably still sending.
    static let stallNanoseconds: UInt64 = 20_000_000
    /// If there is no more room for it, it gets an error after so long.
    private static let refusalNanoseconds: UInt64 = 2_000_000_000
    private static let stepBytes = 1 << 20

    enum Verdict { case read, wait, refuse }

    private(set) var byteCount = 0

    /// What to do about a client whose waiting commands fill the room.
    ///
    /// - `stalled`: for how many nanoseconds it has read none of its answers.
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
