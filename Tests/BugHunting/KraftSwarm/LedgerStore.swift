import KraftEngine
import KraftKeyValue
import KraftRouting

/// A store whose commands are those of transactions.
struct LedgerStore: PostponableStateMachine, Sendable {
    var store = KeyValueStore()

    mutating func apply(
        _ command: TransactionCommand, at context: ApplyContext
    ) -> TransactionReply {
        store.apply(command, at: context)
    }

    var nextDeadline: GroupTime? { store.nextDeadline }
    mutating func advance(at context: ApplyContext) { store.advance(at: context) }
    func answer(_ query: KeyValueStore.Query) -> KeyValueStore.Answer { store.answer(query) }
    func digest() -> UInt64 { store.digest() }
    func snapshot() -> StoreSnapshot { store.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try store.restore(from: &pieces)
    }

    mutating func split(off part: KeyPart) -> LedgerStore {
        LedgerStore(store: store.split(off: part))
    }
    mutating func absorb(_ part: LedgerStore) { store.absorb(part.store) }
    mutating func postpone(by span: Duration) { store.postpone(by: span) }
}

extension LedgerStore: StagedMachine {
    static func command(_ command: TransactionCommand) -> TransactionCommand { command }
    static func reply(_ reply: TransactionReply) -> TransactionReply? { reply }
    var latestTime: GroupTime { store.latestTime }

    func leftovers(limit: Int) -> [TransactionLeftover] {
        store.leftovers(at: .never, olderThan: .zero, limit: limit)
    }
}
