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

    @Test func `aliases beyond the limit are refused, and those within it can still be renamed`() {
        var catalog = Catalog()
        _ = create("c", in: &catalog, at: 1)
        func aliases(after changes: [Catalog.AliasChange]) -> [String] {
            _ = catalog.apply(.aliases(changes), at: ApplyContext(index: LogIndex(2)))
            return catalog.state.collections[0].aliases ?? []
        }
        let all = aliases(after: (0..<Catalog.aliasLimit).map { .create("\($0)", collection: "c") })
        #expect(all.count == Catalog.aliasLimit)
        #expect(aliases(after: [.create("more", collection: "c")]) == all)
        #expect(aliases(after: [.rename("0", to: "z")]) == Array(all.dropFirst()) + ["z"])
    }

    @Test func `the commands of format 4 leave a state with the bytes of format 4`() {
        struct Field: Codable { var path = "n", type = "integer" }
        struct Vector: Codable {
            var name = "", size = 2, distance = VectorDistance.dot, linkCount = 16,
                buildEffort = 100
        }
        struct Spec: Codable {
            var name = "c", number: UInt64 = 1, vectors = [Vector()], shardCount = 1
            var voters: [UInt32] = [], indexes = [Field()]
        }
        struct State: Codable, BinaryCodable {
            var version: UInt64 = 2, lastNumber: UInt64 = 1, collections = [Spec()]
        }
        var catalog = Catalog()
        _ = create("c", in: &catalog, at: 1)
        _ = catalog.apply(
            .index("c", path: "n", type: "integer"), at: ApplyContext(index: LogIndex(2)))
        var (ours, released) = (ByteWriter(), ByteWriter())
        catalog.state.encode(into: &ours)
        State().encode(into: &released)
        #expect(ours.bytes == released.bytes)
    }
}
