import KraftMachines
import RaftCore
import Testing

@testable import KraftVectorMachine

@Suite struct CatalogTests {
    /// Where the indexes of a group are after a recovery.
    private let recovered: UInt64 = 1_800_000_000_000 << 10

    private func create(_ name: String, in catalog: inout Catalog, at index: UInt64) -> UInt64? {
        let spec = CollectionSpec(name, vectors: [VectorSpec("", size: 2, .dot)])
        let reply = catalog.apply(.create(spec), at: ApplyContext(index: LogIndex(index)))
        guard case .done(let created) = reply else { return nil }
        return created.number
    }

    @Test func `a recovered catalog neither reuses nor deletes the number of a lost collection`()
        throws
    {
        var original = Catalog()
        let first = create("kept", in: &original, at: 5_000_000)
        var survivor = original
        let lost = create("lost", in: &original, at: 9_000_000)
        #expect(first == 1 && lost == 2)
        #expect(original.state.skipped == nil)

        let later = create("later", in: &survivor, at: recovered)
        let next = create("next", in: &survivor, at: recovered + 9)
        #expect(later == recovered)
        #expect(next == recovered + 1)

        var writer = ByteWriter()
        survivor.state.encode(into: &writer)
        let state = try writer.bytes.withUnsafeBytes { bytes -> Catalog.State in
            var reader = ByteReader(bytes)
            return try Catalog.State(from: &reader)
        }
        let numbers: [UInt64] = [1, 2, recovered, recovered + 1, recovered + 2]
        let issued = numbers.map(state.hasIssued)
        #expect(issued == [true, false, true, true, false])
    }
}
