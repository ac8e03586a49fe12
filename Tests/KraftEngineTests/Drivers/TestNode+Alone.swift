import KraftRouting
import KraftTestKit
import RaftCore

@testable import KraftEngine

/// A node outside any network, on a `LogMemory`.
extension TestNode {
    /// A node without peers that is the only voter of its groups, and has run for a second.
    convenience init(
        groups: Int, memory: LogMemory = LogMemory(), limits: EngineConfiguration.LogLimits,
        life: UInt64 = 1, firstGroups: Set<GroupName> = [],
        apply: ((ApplyWork, inout ReplyBuffer) -> Void)? = nil
    ) throws {
        var configuration = EngineConfiguration(node: 1, clusterID: "lone", peers: [])
        configuration.firstGroups = firstGroups
        configuration.log = limits
        configuration.limits.commandSizeBytes = limits.segmentSizeBytes / 4
        try self.init(configuration, disk: memory, boot: life, seed: life << 32)
        self.apply = apply
        for number in 0..<groups { addMachine(try open("g\(number)", voters: [1])) }
        try endTurn()
        try run(.seconds(1))
    }

    /// Lets everything happen that happens within `span`.
    func run(_ span: Nanoseconds) throws {
        let end = now + span
        try settle()
        while engine.nextWakeUp <= end {
            now = max(now, engine.nextWakeUp)
            try step(.tick)
            try settle()
        }
        now = end
    }

    /// Runs the disk until nothing is under way.
    func settle() throws { while !steps.isEmpty { try perform(0) } }

    func withEngine<Value>(_ body: (inout Engine) throws -> Value) throws -> Value {
        let value = try body(&engine)
        try endTurn()
        try settle()
        return value
    }

    /// Calls `body` between any two changes of the disk.
    func watchDisk(_ body: @escaping (LogMemory) throws -> Void) {
        onStep = { [unowned self] in
            if $0 != .tellWrite, $0 != .tellSegment { try body(memory) }
        }
    }

    @discardableResult
    func propose(_ id: UInt64, to number: Int, padding: Int = 0) throws -> RequestToken {
        let token = token()
        try propose(
            .init(id: id, padding: padding), to: slots[number], token: token,
            timeout: .seconds(100))
        return token
    }

    /// As a snapshot would: the log up to what is applied is given up.
    func compact(_ number: Int) throws {
        let slot = slots[number]
        let index = engine.groups[slot].appliedIndex
        guard index > engine.groups[slot].raft.log.base.index,
            let term = engine.groups[slot].raft.log.term(at: index)
        else { return }
        engine.groups[slot].raft.compact(
            upTo: index, snapshot: EntryPosition(index: index, term: term))
        engine.groups[slot].index.drop(upTo: index)
        engine.groups[slot].isSnapshotWanted = false
        engine.groups[slot].snapshot = SnapshotReference(
            name: SnapshotName(
                group: engine.groups[slot].id, position: engine.groups[slot].raft.log.base,
                nonce: 1), byteCount: 1)
        engine.writeCheckpoint(of: slot, isReset: false)
        try endTurn()
    }

    func isDone(_ token: RequestToken) -> Bool {
        if case .done? = outcomes[token] { true } else { false }
    }

    func refusal(of token: RequestToken) -> Completion.Refusal? {
        if case .refused(let refusal, _)? = outcomes[token] { refusal } else { nil }
    }

    func isWanted(_ number: Int) -> Bool { engine.groups[slots[number]].isSnapshotWanted }
    var rare: RareBranches { engine.rare }
    func ids(_ number: Int) -> [UInt64] { ids(slots[number]) }
    func last(_ number: Int) -> LogIndex {
        engine.groups[slots[number]].raft.log.lastIndex
    }
}
