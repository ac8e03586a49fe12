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

    /// The bytes are those that release 0.4.0 wrote. Each character stands for one byte.
    @Test func `the commands of format 4 leave a state with the bytes of format 4`() throws {
        func bytes(_ text: String) -> [UInt8] { text.unicodeScalars.map { UInt8($0.value) } }
        let creation = """
            \u{BF}fcreate\u{BF}b_0\u{BF}dnamedgridfnumber\u{0}gvectors\u{9F}\u{BF}\u{2}`dsize\
            \u{2}hdistancefEuclidilinkCount\u{10}kbuildEffort\u{18}d\u{FF}\u{FF}jshardCount\u{2}\
            fvoters\u{9F}\u{FF}gindexes\u{9F}\u{FF}\u{FF}\u{FF}\u{FF}
            """
        let indexing = """
            \u{BF}eindex\u{BF}b_0dgriddpathfparitydtypegkeyword\u{FF}\u{FF}
            """
        let state = """
            \u{BF}gversion\u{2}jlastNumber\u{1}kcollections\u{9F}\u{BF}dnamedgridfnumber\u{1}gve\
            ctors\u{9F}\u{BF}\u{3}`dsize\u{2}hdistancefEuclidilinkCount\u{10}kbuildEffort\u{18}d\
            \u{FF}\u{FF}jshardCount\u{2}fvoters\u{9F}\u{FF}gindexes\u{9F}\u{BF}dpathfparitydtype\
            gkeyword\u{FF}\u{FF}\u{FF}\u{FF}\u{FF}
            """
        var catalog = Catalog()
        for (index, entry) in zip(UInt64(1)..., [creation, indexing]) {
            let command = ByteReader.value(Catalog.Command.self, of: bytes(entry), as: .command)
            _ = catalog.apply(try #require(command), at: ApplyContext(index: LogIndex(index)))
        }
        #expect(ByteWriter.bytes(of: catalog.state) == bytes(state), "an old catalog differs")
    }
}
