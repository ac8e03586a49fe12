/// A state machine that keeps the locks of transactions itself and reads its own encoded queries, like the key-value
/// store. See `KraftMultiRaft.adoptKeyspace`.
public protocol LockingStateMachine: StateMachine, Sendable {
    /// The whole reply to a command that had no effect, because a transaction has locked one of its keys.
    static var lockedReply: [UInt8] { get }

    /// Answers a query. May rearrange the machine's memory, but must not change its state.
    ///
    /// - `lastLock`: locks that were taken by later entries don't matter.
    mutating func answer(
        encoded query: UnsafeRawBufferPointer, at now: GroupTime, lastLock: LogIndex
    ) -> EncodedAnswer

    /// The keys whose locks would refuse a command, each once. Then it can wait in line for them. Nil, as by default,
    /// if they aren't known.
    static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]?
}

extension LockingStateMachine {
    public static func keys(ofEncoded command: UnsafeRawBufferPointer) -> [KeyBytes]? { nil }
}

public enum EncodedAnswer: Sendable {
    case bytes([UInt8])
    /// A transaction that may already be committed hasn't reached a key yet. The query is asked again soon, with this
    /// as its `lastLock`.
    case locked(upTo: LogIndex)
    case failed(KraftError)
    /// See `KeyedStateMachine.patience(for:)`. The machine is asked again when it has changed.
    case waiting(Duration)
    /// See `StateMachine.isSlow`. This runs on a worker, and what it returns on the loop.
    case slow(@Sendable () -> @Sendable () -> EncodedAnswer)
}

/// A query that looks at a `LockingStateMachine` itself if the replica is on this node, so that nothing is encoded.
open class MachineRead<Machine: LockingStateMachine>: GroupCall, @unchecked Sendable {
    /// If it returns true, the call succeeds with an empty reply. Otherwise its `encodedQuery` is answered.
    open func read(_ machine: borrowing Machine, at now: GroupTime) -> Bool { false }
}

/// How a node serves the groups of one keyspace. Subclasses know the type of its state machine.
///
/// `@unchecked Sendable`: nothing in it changes.
class HostedKeyspace: @unchecked Sendable {
    typealias Visit = (MachineBox, (any TransactionalState) -> Void) -> Void

    let table: KeyspaceTable
    /// The adapter that its groups are on.
    let place: Int
    let boxType: ObjectIdentifier
    let backups: BackupService
    /// Set for a keyspace whose groups begin when it is first used.
    let dormancy: Dormancy?

    init(_ table: KeyspaceTable, place: Int, boxType: MachineBox.Type, dormancy: Dormancy? = nil) {
        self.dormancy = dormancy
        (self.table, self.place, self.boxType) = (table, place, ObjectIdentifier(boxType))
        backups = BackupService(
            contains: { table.contains($0) }, firstPart: { table.firstPart(of: $0) })
    }

    /// Whether the program has opened its groups itself.
    final var isAdopted: Bool { table.division == nil }

    final func holds(_ box: MachineBox) -> Bool { ObjectIdentifier(type(of: box)) == boxType }

    /// The key of a command from another node or a client; nil if it can't be decoded.
    func key(ofCommand bytes: [UInt8]) -> [UInt8]? { nil }
    /// The keys whose locks would refuse a command, each once; nil if they aren't known.
    func keys(of command: [UInt8]) -> [KeyBytes]? {
        key(ofCommand: command).flatMap { KeyBytes($0) }.map { [$0] }
    }
    /// Also nil if the query is about all keys.
    func key(ofQuery bytes: [UInt8]) -> [UInt8]? { nil }

    /// The box must be one that it `holds`.
    func answer(_ call: GroupCall, from box: MachineBox, at now: GroupTime) -> EncodedAnswer {
        preconditionFailure("abstract")
    }

    /// Calls `body` unless the machine has no transactions.
    func withTransactions(in box: MachineBox, _ body: (any TransactionalState) -> Void) {}
}

final class KeyedKeyspace<Machine: KeyedStateMachine & Sendable>: HostedKeyspace,
    @unchecked Sendable
{
    private typealias Held = TransactionalMachine<Machine>
    private typealias Box = TypedMachineBox<Held>

    init(_ table: KeyspaceTable, place: Int, _ dormancy: Dormancy?) {
        super.init(table, place: place, boxType: Box.self, dormancy: dormancy)
    }

    override func key(ofCommand bytes: [UInt8]) -> [UInt8]? {
        ByteReader.value(Machine.Command.self, of: bytes, as: .command).map { Machine.key(of: $0) }
    }

    override func key(ofQuery bytes: [UInt8]) -> [UInt8]? {
        ByteReader.value(Machine.Query.self, of: bytes, as: .command).flatMap {
            Machine.key(of: $0)
        }
    }

    override func answer(_ call: GroupCall, from box: MachineBox, at now: GroupTime)
        -> EncodedAnswer
    {
        let typed = call as? KeyspaceRead<Machine>
        // Its task was cancelled.
        if let typed, !typed.isAwaited { return .bytes([]) }
        let own =
            typed?.query
            ?? (try? call.encodedQuery()).flatMap {
                ByteReader.value(Machine.Query.self, of: $0, as: .command)
            }
        guard let own else { return .failed(KraftError(.badRequest, "the query can't be decoded")) }
        // A checked cast would look the type up by name.
        let box = unsafeDowncast(box, to: Box.self)
        var query = Held.Query(own)
        query.lastLock = call.attempt.lastLock
        guard box.worker == nil else {
            return .slow { [query, mayWait = call.attempt.mayWait] in
                if mayWait, let span = box.withMachine({ $0.machine.patience(for: own) }) {
                    return { .waiting(span) }
                }
                return Self.finishLater(box.withMachine { $0.answer(query, at: now) }, query, typed)
            }
        }
        if call.attempt.mayWait, let span = box.withMachine({ $0.machine.patience(for: own) }) {
            return .waiting(span)
        }
        guard Machine.needsWorker(own) else {
            return Self.finish(box.withMachine { $0.answer(query, at: now) }, to: query, typed)
        }
        return .slow { [machine = box.frozen, query] in
            Self.finishLater(machine.answer(query, at: now), query, typed)
        }
    }

    /// Returns what is left for the loop.
    private static func finishLater(
        _ answer: Held.Answer, _ query: Held.Query, _ typed: KeyspaceRead<Machine>?
    ) -> @Sendable () -> EncodedAnswer {
        guard let typed else {
            let encoded = finish(answer, to: query, nil)
            return { encoded }
        }
        // Its task may read the call once it is cancelled.
        return { typed.isAwaited ? finish(answer, to: query, typed) : .bytes([]) }
    }

    private static func finish(
        _ answer: Held.Answer, to query: Held.Query, _ typed: KeyspaceRead<Machine>?
    ) -> EncodedAnswer {
        switch answer {
        case .locked(let lock):
            var query = query
            query.waits(for: lock)
            return .locked(upTo: query.lastLock)
        case .own(let answer):
            typed?.answer = answer
            guard typed == nil else { return .bytes([]) }
            return ByteWriter.bytes(of: answer).map { .bytes($0) }
                ?? .failed(KraftError(.badRequest, "the answer can't be encoded"))
        }
    }

    override func withTransactions(in box: MachineBox, _ body: (any TransactionalState) -> Void) {
        unsafeDowncast(box, to: Box.self).withMachine { if !$0.transactions.isEmpty { body($0) } }
    }
}

final class AdoptedKeyspace<Machine: LockingStateMachine>: HostedKeyspace, @unchecked Sendable {
    private typealias Box = TypedMachineBox<Machine>

    /// Looked up once, because each sweep needs it for each group.
    private let visit = (Machine.self as? any (TransactionalState & LockingStateMachine).Type)?
        .visit

    init(_ table: KeyspaceTable) { super.init(table, place: 0, boxType: Box.self) }

    override func keys(of command: [UInt8]) -> [KeyBytes]? {
        command.withUnsafeBytes { Machine.keys(ofEncoded: $0) }
    }

    override func answer(_ call: GroupCall, from box: MachineBox, at now: GroupTime)
        -> EncodedAnswer
    {
        let box = unsafeDowncast(box, to: Box.self)
        if box.worker == nil, let direct = call as? MachineRead<Machine>,
            box.withMachine({ direct.read($0, at: now) })
        {
            return .bytes([])
        }
        do throws(KraftError) {
            let (query, lastLock) = (try call.encodedQuery(), call.attempt.lastLock)
            guard box.worker != nil else { return Self.answer(query, box, now, lastLock) }
            return .slow {
                let answer = Self.answer(query, box, now, lastLock)
                return { answer }
            }
        } catch {
            return .failed(error)
        }
    }

    @inline(__always)
    private static func answer(
        _ query: [UInt8], _ box: Box, _ now: GroupTime, _ lastLock: LogIndex
    ) -> EncodedAnswer {
        query.withUnsafeBytes { query in
            box.withArrangeable { $0.answer(encoded: query, at: now, lastLock: lastLock) }
        }
    }

    override func withTransactions(in box: MachineBox, _ body: (any TransactionalState) -> Void) {
        visit?(box, body)
    }
}

extension TransactionalState where Self: LockingStateMachine {
    fileprivate static var visit: HostedKeyspace.Visit {
        { box, body in
            unsafeDowncast(box, to: TypedMachineBox<Self>.self).withMachine {
                if !$0.transactions.isEmpty { body($0) }
            }
        }
    }
}
