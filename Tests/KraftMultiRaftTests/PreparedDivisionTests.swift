import Dispatch
import KraftKeyValue
import KraftMultiRaft
import Synchronization
import Testing

/// A store that seems large, and whose divisions each wait for the test.
private struct GatedStore: SplittableStateMachine, BuiltInStateMachine {
    static let dividesAsCopy = true
    static let gate = DispatchSemaphore(value: 0)
    static let begunCount = Atomic(0)
    static let passedCount = Atomic(0)

    var store = KeyValueStore()

    private func wait() {
        GatedStore.begunCount.add(1, ordering: .sequentiallyConsistent)
        guard GatedStore.gate.wait(timeout: .now() + 30) == .success else { return }
        GatedStore.passedCount.add(1, ordering: .sequentiallyConsistent)
    }

    mutating func split(off part: KeyPart) -> GatedStore {
        if !part.isEmpty { wait() }
        return GatedStore(store: store.split(off: part))
    }

    mutating func absorb(_ part: GatedStore) {
        wait()
        store.absorb(part.store)
    }

    var stateSize: StateSize? { StateSize(keyCount: 100_000, byteCount: 100) }
    mutating func apply(_ command: KeyValueStore.Command, at context: ApplyContext)
        -> KeyValueStore.Reply
    {
        store.apply(command, at: context)
    }
    func answer(_ query: Bool) -> Int { store.keyCount }
    func digest() -> UInt64 { store.digest() }
    func snapshot() -> StoreSnapshot { store.snapshot() }
    mutating func restore(from pieces: inout SnapshotPieces) throws {
        try store.restore(from: &pieces)
    }
}

@Suite struct PreparedDivisionTests {
    @Test func `other groups go on while a large store is split and merged, each step once`()
        async throws
    {
        try await TestCluster.with(nodes: 1) { cluster in
            let node = try await cluster.start(1) {
                $0.machines = MachineProvider { _ in GatedStore() }
            }
            let large = try await node.createGroup("a") { GatedStore() }
            let other = try await node.createGroup("other") { GatedStore() }
            for key in ["d", "x", "y"] {
                _ = try await large.propose(.put(.init(key)!, value: [1]))
            }
            try await node.own(KeyPart(allOf: .key), by: "a")

            func pass(step: Int) async throws {
                for _ in 0..<10_000
                where GatedStore.begunCount.load(ordering: .sequentiallyConsistent) < step {
                    _ = try await other.propose(.put(.init("k")!, value: [1]))
                }
                _ = try await other.propose(.put(.init("k")!, value: [2]))
                GatedStore.gate.signal()
            }
            let digest = try await node.digest(of: "a").digest
            let moves = Task {
                try await node.beginSplit("a", at: "m").finished()
                try await node.merge("a", into: "a.2").finished()
            }
            for step in 1...3 { try await pass(step: step) }
            try await moves.value
            let begunCount = GatedStore.begunCount.load(ordering: .sequentiallyConsistent)
            let passedCount = GatedStore.passedCount.load(ordering: .sequentiallyConsistent)
            #expect(begunCount == 3 && passedCount == 3)
            #expect(try await node.digest(of: "a.2").digest == digest)
        }
    }
}
