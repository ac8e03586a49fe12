import KraftCalls
import KraftTestKit

/// The state machine of the keyspaces in a `PlanRun`: the commands in one part of a keyspace, each of
/// which stands for much data.
struct ClusterMachine: SplittableStateMachine, LockingStateMachine, BinaryCodable {
    /// A command of the log stands for so much data.
    private static let commandSize = StateSize(keyCount: 500, byteCount: 128)
    static let lockedReply: [UInt8] = [0]

    private(set) var log = AuditLog()

    init(_ log: AuditLog = AuditLog()) { self.log = log }

    init(from reader: inout ByteReader) throws(ByteReader.Malformed) {
        log = try AuditLog(from: &reader)
    }

    func encode(into writer: inout ByteWriter) { log.encode(into: &writer) }

    mutating func apply(_ command: AuditLog.Command, at context: ApplyContext) -> AuditLog.Reply {
        log.apply(command, at: context)
    }

    func answer(_ id: UInt64) -> Bool { log.answer(.contains(id)) == .contains(true) }

    func answer(encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex)
        -> EncodedAnswer
    {
        .failed(KraftError(.notImplemented, "the clients read the replicas directly"))
    }

    func digest() -> UInt64 { log.digest() }

    mutating func split(off part: KeyPart) -> ClusterMachine {
        ClusterMachine(log.split(off: part))
    }
    mutating func absorb(_ part: ClusterMachine) { log.absorb(part.log) }

    var stateSize: StateSize? {
        let (count, each) = (log.ids.count, ClusterMachine.commandSize)
        return StateSize(keyCount: count * each.keyCount, byteCount: count * each.byteCount)
    }

    func middle(of part: KeyPart) -> [UInt8]? {
        let keys = keys(in: part)
        return keys.count > 1 ? keys[keys.count / 2] : nil
    }

    func borders(in part: KeyPart, every byteCount: Int) -> [[UInt8]] {
        let step = max(1, byteCount / ClusterMachine.commandSize.byteCount)
        return keys(in: part).enumerated().filter { ($0.offset + 1) % step == 0 }.map(\.element)
    }

    /// Ascending.
    private func keys(in part: KeyPart) -> [[UInt8]] {
        log.ids.sorted().map(AuditLog.key(of:)).filter { part.contains($0) }
    }
}
